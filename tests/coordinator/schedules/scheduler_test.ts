/**
 * These tests check which ticks a coordinator sends. They run successive leaders against the state
 * machines of a coordinator partition and of a message partition, on virtual time.
 */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { SECOND_LEVEL } from "../../../lib/base/stored_levels.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { ClusterTime } from "../../../lib/consensus/multiraft/time/cluster_time.ts";
import { cronWarning } from "../../../lib/protocol/jobs/cron_warnings.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { encodeCommand } from "../../../lib/coordinator/commands.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { Cron } from "croner";
import { Prng } from "../../../lib/base/prng.ts";
import { CronTicks } from "../../../lib/coordinator/schedules/cron.ts";
import { Scheduler } from "../../../lib/coordinator/schedules/scheduler.ts";
import {
  MAX_TICKS_IN_FLIGHT,
  startDueTicks,
} from "../../../lib/coordinator/schedules/tick_admission.ts";
import { type CommandOf, produceResponse } from "../../../lib/partition/commands.ts";
import { MAX_SCHEDULES, type ScheduleDefinition } from "../../../lib/protocol/mod.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { Applier } from "../../partition/support.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const START_MS = Date.UTC(2027, 0, 1);

class ScheduleWorld extends VirtualClock {
  readonly machine = new GroupMachine();
  readonly partition = Object.assign(new Applier(), { level: HIGHEST_LEVEL });
  /** The minutes since the start of the ticks that the partition has appended. */
  readonly ticks: number[] = [];
  /** How far the wall clock is ahead of virtual time. */
  offsetMs = 0;
  losesProposals = false;
  isPartitionDown = false;
  leader = this.newLeader();
  private index = 0;

  override wallMs(): number {
    return START_MS + this.offsetMs + Math.floor(this.nowMs);
  }

  apply(command: Uint8Array, level = HIGHEST_LEVEL) {
    return this.machine.apply(command, { index: ++this.index, term: 1, timeMs: 0, level });
  }

  /** Starts a leader that knows only a snapshot. Earlier leaders do not notice that. */
  newLeader(): Scheduler {
    this.machine.restore(this.machine.snapshot().slice());
    const partitionRequest = async (...[, , , request]: [string, number, unknown, object]) => {
      await sleep(this, 1);
      if (this.isPartitionDown) throw new TrilogError("unavailable", "Cannot append: test");
      const nowMs = this.wallMs();
      const command = { ...request, nowMs, kind: "append_tick" } as CommandOf<"append_tick">;
      const { duplicate } = produceResponse.decode(this.partition.command(command));
      const [{ headers }] = recordsOf(command.batch);
      const tickMs = Number(textOf(headers.find(({ key }) => key === "trilog-tick")!.value!));
      if (!duplicate) this.ticks.push((tickMs - START_MS) / MINUTE_MS);
      const lastTickMs = this.partition.machine.ids.ticksOf(command.idHash).lastMs;
      return { duplicate, lastTickMs } as never;
    };
    return this.leader = new Scheduler({
      ...{ clock: this, logger: silentLogger, machine: this.machine, coordinatorPartition: 0 },
      ...{
        term: 1,
        level: () => HIGHEST_LEVEL,
        isOver: () => false,
        logTimeMs: () => this.wallMs(),
      },
      time: new ClusterTime(this),
      client: { partitionRequest },
      propose: async (command) => {
        await sleep(this, 1);
        if (this.losesProposals) throw new TrilogError("not_leader", "Cannot propose: test");
        return { response: this.apply(command) };
      },
    });
  }

  set(cron: string, more: Partial<ScheduleDefinition> = {}, name = "n", level = HIGHEST_LEVEL) {
    const definition = {
      ...{ cron, zone: "UTC", key: null, value: utf8("v"), headers: [] },
      ...{ priority: "normal", missed: "latest", everyMs: null } as const,
      ...more,
    };
    const plannedAtMs = this.wallMs();
    const nextAtMs = cron === "" ? null : new CronTicks(definition).after(plannedAtMs);
    const target = { topic: "t", partition: 0, raftGroupId: "p/1/0" };
    const fields = {
      name,
      target,
      definition,
      plannedAtMs,
      nextAtMs,
      isSameTopic: true,
      isPaused: false,
    };
    return this.apply(encodeCommand({ kind: "set_schedule", ...fields }, 1), level);
  }

  /** Lets the leader take a step every 30 seconds, the last one at the end. */
  async lead(minutes: number): Promise<void> {
    for (let step = 0; step < minutes * 2; step += 1) {
      await this.run(28_000);
      startDueTicks([this.leader]);
      await this.run(2_000);
    }
  }

  get problem(): string | null {
    return this.leader.problemOf(this.machine.schedules.get("t", "n")!);
  }
}

Deno.test("cron: fixed times tick once on the days on which daylight saving time changes", () => {
  const ticksAfter = (cron: string, from: string, count: number) => {
    const ticks = new CronTicks({ cron, zone: "Europe/Berlin" });
    let timeMs = Date.parse(from);
    return Array.from({ length: count }, () => {
      timeMs = ticks.after(timeMs)!;
      assertEquals(ticks.atOrBefore(timeMs + 999), timeMs);
      return new Date(timeMs).toISOString().slice(5, 16);
    });
  };
  assertEquals(ticksAfter("30 2 * * *", "2027-03-27T12:00Z", 2), ["03-28T01:00", "03-29T00:30"]);
  assertEquals(ticksAfter("30 2,14 * * *", "2027-10-30T22:00Z", 2), ["10-31T00:30", "10-31T13:30"]);
  assertEquals(ticksAfter("30 * * * *", "2027-10-31T00:00Z", 2), ["10-31T00:30", "10-31T01:30"]);
});

Deno.test("cron: cached ticks equal those of the library, for any order of questions", () => {
  const random = new Prng(1);
  const clockChangeMs = Date.parse("2027-10-31T01:00Z");
  for (let question = 0; question < 400; question += 1) {
    const cron = random.pick(["* * * * * *", "0 * * * *", "0 2 * * *", "0 0 0 1 1 * 2020"]);
    const zone = random.pick(["Europe/Berlin", "Asia/Kolkata"]);
    const timeMs = clockChangeMs + random.pick([-1_001, -1_000, -1, 0, 1, 999, 1_000]);
    const library = new Cron(cron, { timezone: zone, fixedTimeRule: "no-wildcard" });
    const nextSecond = new Date((Math.floor(timeMs / 1_000) + 1) * 1_000);
    const ticks = new CronTicks({ cron, zone });
    const [found, expected] = random.chance(0.5)
      ? [ticks.after(timeMs), library.nextRun(new Date(timeMs))]
      : [ticks.atOrBefore(timeMs), library.previousRuns(1, nextSecond)[0]];
    assertEquals(found, expected?.getTime() ?? null, `${cron} in ${zone} at ${timeMs}`);
  }
});

Deno.test("cron: invalid expressions and zones are refused, and control characters escaped", () => {
  for (const cron of ["", "* * *", "61 * * * *", "@reboot", "2030-01-01T00:00", "1,".repeat(200)]) {
    assertThrows(() => new CronTicks({ cron, zone: "UTC" }), TrilogError, "Cannot use cron");
  }
  for (const zone of ["", "Mars/Olympus"]) {
    assertThrows(
      () => new CronTicks({ cron: "@daily", zone }),
      TrilogError,
      "Cannot use time zone",
    );
  }
  const { message } = assertThrows(
    () => new CronTicks({ cron: "\x1b * * * *", zone: "UTC" }),
    Error,
  );
  assertEquals(message.includes("\x1b"), false);
});

Deno.test("scheduler: a crash between sending and recording adds no duplicate", async () => {
  const world = new ScheduleWorld();
  world.set("*/10 * * * *", { missed: "all" });
  world.losesProposals = true;
  await world.lead(25);
  world.losesProposals = false;
  world.newLeader();
  await world.lead(10);
  assertEquals(world.ticks, [10, 20, 30]);
  const { lastAtMs, nextAtMs } = world.machine.schedules.get("t", "n")!;
  assertEquals([lastAtMs, nextAtMs], [START_MS + 30 * MINUTE_MS, START_MS + 40 * MINUTE_MS]);
});

Deno.test("scheduler: a step sends 500 ticks of one expression, but only 100 expressions", async () => {
  const ticksPerStep = async (cronOf: (number: number) => string) => {
    const world = new ScheduleWorld();
    for (let number = 0; number < 600; number += 1) world.set(cronOf(number), {}, `n${number}`);
    await world.run(MINUTE_MS);
    const counts = [];
    for (let step = 0; step < 7; step += 1) {
      startDueTicks([world.leader]);
      await world.run(100);
      counts.push(world.ticks.splice(0).length);
    }
    return counts;
  };
  assertEquals(await ticksPerStep(() => "* * * * *"), [500, 100, 0, 0, 0, 0, 0]);
  const distinct = (number: number) => `1,${2 + number % 50} 0,${1 + number % 23} * * *`;
  assertEquals(await ticksPerStep(distinct), [100, 100, 100, 100, 100, 100, 0]);
});

/** Returns a world in which this many schedules have been due for a minute. */
async function worldWithDue(count: number): Promise<ScheduleWorld> {
  const world = new ScheduleWorld();
  for (let number = 0; number < count; number += 1) world.set("1 * * * *", {}, `n${number}`);
  await world.run(2 * MINUTE_MS);
  return world;
}

Deno.test("scheduler: the schedulers of a broker share one limit on the ticks in flight", async () => {
  const worlds = [await worldWithDue(400), await worldWithDue(400)];
  const leaders = worlds.map(({ leader }) => leader);
  for (let step = 0; step < 3; step += 1) startDueTicks(leaders);
  assertEquals(leaders[0].ticksInFlight + leaders[1].ticksInFlight, MAX_TICKS_IN_FLIGHT);
  for (let step = 0; step < 2; step += 1) {
    for (const world of worlds) await world.run(100);
    startDueTicks(leaders);
  }
  assertEquals(worlds.map(({ ticks }) => ticks.length), [400, 400]);
});

Deno.test("scheduler: a partition that is down leaves the limit to the others", async () => {
  const [broken, healthy] = [await worldWithDue(1_200), await worldWithDue(400)];
  broken.isPartitionDown = true;
  startDueTicks([broken.leader]);
  await broken.run(10_000);
  startDueTicks([broken.leader, healthy.leader]);
  assertEquals([broken.leader.ticksInFlight, healthy.leader.ticksInFlight], [1, 400]);
  const untried = broken.machine.schedules.get("t", "n1199")!;
  assertEquals(broken.leader.problemOf(untried), "Cannot append: test");
  broken.isPartitionDown = false;
  await broken.lead(2);
  assertEquals(broken.ticks.length, 1_200);
});

Deno.test("schedules: the previous level keeps its limit of 1,000", () => {
  const world = new ScheduleWorld();
  for (let at = 0; at < 1_000; at += 1) world.set("", {}, `n${at}`, SERVED_LEVEL);
  assertMatch(String(world.set("", {}, "more", SERVED_LEVEL)), /storage_full/);
  assertEquals(world.set("", {}, "more"), [0, true]);
});

Deno.test("scheduler: after an outage, the latest tick or the last 1,000 are sent", async () => {
  for (const missed of ["latest", "all"] as const) {
    const world = new ScheduleWorld();
    world.set("* * * * * *", { missed });
    await world.run(30 * MINUTE_MS);
    startDueTicks([world.newLeader()]);
    await world.run(5_000);
    const count = missed === "all" ? 1_000 : 1;
    const seconds = world.ticks.map((minutes) => Math.round(minutes * 60));
    assertEquals(seconds, Array.from({ length: count }, (_, at) => 1_801 - count + at));
  }
});

Deno.test("scheduler: a failure is reported and retried, and a new value keeps the due tick", async () => {
  const world = new ScheduleWorld();
  world.set("5 * * * *");
  world.isPartitionDown = true;
  await world.lead(10);
  assertEquals([world.ticks, world.problem], [[], "Cannot append: test"]);
  world.set("5 * * * *", { value: utf8("new") });
  world.isPartitionDown = false;
  await world.lead(1);
  assertEquals([world.ticks, world.problem], [[5], null]);
});

Deno.test("scheduler: a tick in flight does not overwrite the next tick of a new expression", async () => {
  const world = new ScheduleWorld();
  world.set("* * * * *");
  await world.run(MINUTE_MS);
  startDueTicks([world.leader]);
  await world.until("the tick", () => world.ticks.length > 0);
  world.set("7 * * * *");
  await world.lead(10);
  assertEquals(world.ticks, [1, 7]);
});

Deno.test("scheduler: a new leader of a partition that was idle for hours ticks on time", async () => {
  const world = new ScheduleWorld();
  world.set("0 3 * * *");
  await world.lead(179);
  world.newLeader();
  await world.lead(2);
  assertEquals(world.ticks, [180]);
});

/** Restarts the server with a clock that is wrong by some minutes. */
function restart(world: ScheduleWorld, errorMinutes: number): void {
  world.offsetMs = errorMinutes * MINUTE_MS;
  world.newLeader();
}

Deno.test("scheduler: after a long outage, the missed tick is sent at once", async () => {
  const world = new ScheduleWorld();
  world.set("0 3 * * *");
  await world.run(10 * HOUR_MS);
  world.newLeader();
  await world.lead(0.5);
  assertEquals(world.ticks, [180]);
});

Deno.test("scheduler: after a correction, the skipped ticks are sent, and none twice", async () => {
  const world = new ScheduleWorld();
  world.set("*/10 * * * *");
  await world.lead(11);
  restart(world, 40);
  await world.lead(20);
  assertEquals(world.ticks, [10, 50, 60, 70]);
  restart(world, -30);
  await world.lead(12);
  restart(world, 0);
  await world.lead(8);
  assertEquals(world.ticks, [10, 50, 60, 70, 40]);
  assertMatch(world.problem!, /up to 2027-01-01T01:10:00Z were already sent/);
  await world.lead(30);
  assertEquals([world.ticks, world.problem], [[10, 50, 60, 70, 40, 80], null]);
});

Deno.test("scheduler: ticks that a partition drops are not reported as sent", async () => {
  const world = new ScheduleWorld();
  world.set("*/10 * * * *", { missed: "all" });
  restart(world, 60);
  await world.lead(1);
  restart(world, 0);
  await world.lead(24);
  const schedule = world.machine.schedules.get("t", "n")!;
  assertEquals(world.ticks, [10, 20, 30, 40, 50, 60]);
  assertEquals(schedule.lastAtMs, START_MS + HOUR_MS);
  assertEquals(world.leader.overdueMs(schedule), 15 * MINUTE_MS);
});

Deno.test("cron: expressions that other schedulers read differently are recognised", () => {
  const warned = (cron: string) => cronWarning(cron)?.match(/Vixie|EventBridge/)?.[0] ?? null;
  for (const cron of ["0 0 */2 * 1", "0 0 1 * */2", "0 0 0 */2 * MON", " 0 0 0 */2 * 1 2030"]) {
    assertEquals(warned(cron), "Vixie", cron);
  }
  for (const cron of ["0 12 * * ? *", "0 12 ? * 2 *"]) assertEquals(warned(cron), "EventBridge");
  const plain = ["@daily", "0 0 */2 * *", "0 0 1,15 * 1", "0 0 */2 * +1", "0 0 12 * * ?"];
  for (const cron of [...plain, "0 0 12 ? * MON", "0 0 12 */2 * ?"]) {
    assertEquals(warned(cron), null, cron);
  }
  const next = (cron: string) => new CronTicks({ cron, zone: "UTC" }).after(START_MS)! - START_MS;
  assertEquals([next("0 0 */2 * 1"), next("0 0 */2 * +1")], [48 * HOUR_MS, 240 * HOUR_MS]);
  assertEquals(next("0 12 * * ? *"), 12 * MINUTE_MS);
});

Deno.test("schedules: the table has a limit, recognises retried deletions, and needs level 3", () => {
  const world = new ScheduleWorld();
  const empty = world.machine.snapshot().slice();
  assertEquals(world.set("@daily", {}, "n", SECOND_LEVEL), false);
  assertEquals(world.machine.snapshot(), empty);
  for (let at = 0; at < MAX_SCHEDULES; at += 1) world.set("", {}, `n${at}`);
  assertMatch(String(world.set("@daily")), /storage_full/);
  assertEquals(world.set("@daily", {}, "n0"), [0, true]);
  const remove = (requestId: string) =>
    world.apply(encodeCommand({ kind: "delete_schedule", topic: "t", name: "n0", requestId }, 1));
  assertEquals([remove("a"), remove("b")], [[0, true], [0, false]]);
  world.set("@daily", {}, "n0");
  const checksum = world.machine.checksum();
  world.newLeader();
  assertEquals([remove("a"), world.machine.checksum()], [[0, true], checksum]);
});
