/** These tests check schedules through the client library, on a virtual cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import type {
  IntervalOptions,
  ScheduleOptions,
} from "../../../lib/client/jobs/schedule_options.ts";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { setScheduleMethod } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { coordinatorOf, deleteTopic, jobsIn, refusalOf } from "../../broker/job_ids/job_world.ts";

const EVERY_SECOND = "* * * * * *";

Deno.test("schedules: every tick arrives once while leaders are killed", async () => {
  const world = await World.start(1);
  await world.createTopic("reports");
  const schedules = world.client.schedules("reports");
  const options = { value: { n: 1 }, headers: { a: "b" }, priority: "low", missed: "all" } as const;
  const { nextAtMs } = await world.settle(schedules.set("n", { cron: EVERY_SECOND, ...options }));
  for (let round = 0; round < 4; round += 1) {
    await world.cluster.until(
      "leaders",
      () => !!world.leaderOf("reports") && !!coordinatorOf(world, "reports"),
    );
    const { machine, served } = world.leaderOf("reports")!;
    const { endOffset } = served.machine;
    await world.cluster.until("a tick", () => served.machine.endOffset > endOffset);
    const victim = round % 2 === 0 ? coordinatorOf(world, "reports")!.machine : machine;
    victim.stop("kill");
    await world.cluster.run(1_500);
    victim.start();
    await world.cluster.run(1_000);
  }
  const { lastAtMs, problem } = (await world.settle(schedules.get("n")))!;
  assertEquals([problem, await world.settle(schedules.delete("n"))], [null, true]);
  await world.cluster.run(300);
  const jobs = await jobsIn(world, "reports");
  assert(jobs.length >= 10 && lastAtMs! >= nextAtMs! + 9_000, `${jobs.length} ticks`);
  const headersAt = (at: number) => ({
    "a": "b",
    "trilog-schedule": "n",
    "trilog-tick": String(nextAtMs! + at * 1_000),
    "trilog-priority": "low",
  });
  assertEquals(jobs, jobs.map((_, at) => ({ value: '{"n":1}', headers: headersAt(at) })));
  await world.cluster.run(2_000);
  assertEquals((await jobsIn(world, "reports")).length, jobs.length);
});

Deno.test("schedules: an unchanged one writes nothing, and invalid ones are refused", async () => {
  const world = await World.start(2);
  await world.createTopic("reports");
  const schedules = world.client.schedules("reports");
  const nightly = { cron: "0 3 * * *", zone: "Europe/Berlin" };
  const first = await world.settle(schedules.set("n", nightly));
  assertEquals([first.nextAtMs, first.lastAtMs], [Date.parse("2024-01-01T02:00Z"), null]);
  const { store } = coordinatorOf(world, "reports")!.served.replica;
  const lastIndex = store.lastIndex();
  assertEquals(await world.settle(schedules.set("n", nightly)), first);
  const refusal = (options: ScheduleOptions | IntervalOptions) =>
    refusalOf(world, schedules.set("n", options));
  assertMatch(await refusal({ cron: "0 0 31 2 *" }), /^invalid_argument: .*no time in the future/);
  assertMatch(await refusal({ cron: "0 12 * * ? *" }), /ambiguous.*write \* instead of \?/);
  assertMatch(await refusal({ cron: "0 0 */2 * 1" }), /ambiguous.*put \+ before the weekday/);
  assertMatch(await refusal({ everyMs: 999 }), /from 1 second to 366 days/);
  assertMatch(await refusal({ ...nightly, everyMs: 1_000 }), /an interval excludes/);
  assertMatch(await refusal({ cron: "daily" }), /^invalid_argument: Cannot use cron/);
  assertMatch(await refusal({ ...nightly, value: "v".repeat(4_096) }), /limit is 4,096/);
  assertMatch(await refusalOf(world, world.client.schedules("absent").list()), /^no_such_topic/);
  assertEquals([await world.settle(schedules.list()), store.lastIndex()], [[first], lastIndex]);
  assertEquals(await world.settle(schedules.get("m")), null);
  assertEquals(await world.settle(schedules.delete("m")), false);
});

Deno.test("schedules: a deletion with a lost attempt finds nothing, and spares a later schedule", async () => {
  const world = await World.start(2);
  await world.createTopic("reports");
  const { client } = world;
  const schedules = client.schedules("reports");
  await world.settle(schedules.list());
  const askLeader = client.askLeader.bind(client);
  let deliver;
  client.askLeader = (...request) => {
    if (request[1].name !== "groups.delete_schedule" || deliver) return askLeader(...request);
    deliver = () => askLeader(...request);
    return Promise.reject(new TrilogError("connection_closed", "Cannot send: it was reset"));
  };
  assertEquals(await world.settle(schedules.delete("n")), false);
  const later = await world.settle(schedules.set("n", { cron: "0 3 * * *" }));
  await world.settle(deliver());
  assertEquals(await world.settle(schedules.list()), [later]);
});

Deno.test("schedules: a recreated topic gets neither the schedules nor the ticks of the old one", async () => {
  const world = await World.start(3);
  await world.createTopic("reports");
  const schedules = world.client.schedules("reports");
  await world.settle(schedules.set("often", { cron: EVERY_SECOND }));
  await world.settle(schedules.set("rarely", { cron: "0 0 1 6 *" }));
  await deleteTopic(world, "reports");
  await world.createTopic("reports");
  assertEquals(await world.settle(schedules.list()), []);
  await world.settle(schedules.set("rarely", { cron: "0 0 1 6 *" }));
  const table = () => coordinatorOf(world, "reports")!.served.machine.schedules;
  await world.cluster.until("the old schedule is removed", () => table().size === 1);
  await world.cluster.run(2_000);
  assertEquals((await world.settle(schedules.list())).map(({ name }) => name), ["rarely"]);
  assertEquals(await jobsIn(world, "reports"), []);
});

Deno.test("schedules: a backup holds all of them, and they tick after the restore", async () => {
  const world = await World.start(4);
  await world.createTopic("reports");
  const schedules = world.client.schedules("reports");
  const often = await world.settle(
    schedules.set("often", { cron: EVERY_SECOND, value: "restored" }),
  );
  // The only tick of this schedule passes before the restore. The others need several pages.
  const endsAtMs = often.nextAtMs! + 1_000;
  const [year, month, day, hour, minute, second] = new Date(endsAtMs).toISOString().split(/\D/);
  const once = [second, minute, hour, day, month, "*", year].join(" ");
  await world.settle(schedules.set("ended", { cron: once }));
  const set = (at: number) =>
    schedules.set(`n${at}`, { cron: "0 0 1 6 *", value: "v".repeat(4_000) });
  await world.settle(Promise.all(Array.from({ length: 120 }, (_, at) => set(at))));
  await world.settle(schedules.set("a:b@c", { everyMs: 5_000 }));
  await world.settle(schedules.pause("a:b@c"));
  const file = await world.backUp({ withData: false });
  const restored = await World.start(4);
  const { brokers } = restored.cluster.deployment;
  await restored.cluster.until(
    "the tick has passed",
    () => brokers.every(({ clock }) => clock.wallMs() > endsAtMs),
  );
  await restored.settle(restored.startRestore(file).done);
  const definitionsIn = async (one: World) =>
    (await one.settle(one.client.schedules("reports").list()))
      .map((
        { name, cron, everyMs, isPaused, value },
      ) => [name, cron, everyMs, isPaused, value.length]);
  const definitions = await definitionsIn(restored);
  assertEquals([definitions.length, definitions], [123, await definitionsIn(world)]);
  await restored.cluster.run(2_000);
  assertEquals((await jobsIn(restored, "reports"))[0].value, "restored");
});

Deno.test("schedules: a pause outlasts deployments and leaders, and its ticks are skipped", async () => {
  const world = await World.start(5);
  const { schedules } = world.client.queue<{ tenant: number }>("syncs");
  const name = "tenant:7@eu";
  const definition = { everyMs: 1_500, missed: "all", data: { tenant: 7 } } as const;
  const ticks = async () =>
    (await jobsIn(world, "syncs")).map(({ headers }) => Number(headers["trilog-tick"]));
  const { nextAtMs } = await world.settle(schedules.set(name, definition));
  await world.cluster.run(4_000);
  assertEquals((await world.settle(schedules.pause(name))).nextAtMs, null);
  await world.cluster.run(500);
  const before = await ticks();
  assert(before.length >= 2 && nextAtMs! % 1_500 === 0);
  assertEquals(before, before.map((_, at) => nextAtMs! + at * 1_500));
  for (const everyMs of [1_500, 1_000]) {
    await world.settle(schedules.set(name, { ...definition, everyMs }));
  }
  const { machine } = coordinatorOf(world, "syncs")!;
  machine.stop("kill");
  machine.start();
  await world.cluster.run(6_000);
  const [{ isPaused, everyMs, data }] = await world.settle(schedules.list());
  assertEquals([isPaused, everyMs, data, await ticks()], [true, 1_000, { tenant: 7 }, before]);
  const resumed = await world.settle(schedules.resume(name));
  assert(resumed.nextAtMs! > before.at(-1)! + 6_000);
  await world.cluster.run(2_500);
  const after = (await ticks()).slice(before.length);
  assertEquals(after.slice(0, 2), [resumed.nextAtMs, resumed.nextAtMs! + 1_000]);
  assertMatch(await refusalOf(world, schedules.pause("absent")), /^no_such_schedule/);
});

Deno.test("schedules: a stored ambiguous expression can be set again", async () => {
  const world = await World.start(6);
  await world.createTopic("reports");
  const schedules = world.client.schedules("reports");
  const cron = "0 12 * * ? *";
  const definition = { ...await world.settle(schedules.set("n", { cron: "@daily" })), cron };
  const request = { topic: "reports", name: "n", definition, isRestore: true, isPaused: false };
  await world.settle(callCoordinatorOf(world.client, "reports", setScheduleMethod, request, 5_000));
  const { warning } = await world.settle(schedules.set("n", { cron, value: "new" }));
  assertMatch(warning!, /EventBridge/);
});

Deno.test("schedules: the previous level refuses only what is new", async () => {
  const world = await World.start(7, {}, SERVED_LEVEL);
  await world.createTopic("reports");
  const schedules = world.client.schedules("reports");
  await world.settle(schedules.set("n", { cron: "@daily" }));
  const calls = [
    () => schedules.set("n", { everyMs: 1_000 }),
    () => schedules.set("a:b", { cron: "@daily" }),
    () => schedules.pause("n"),
  ];
  for (const call of calls) {
    assertMatch(await refusalOf(world, call()), /^unsupported_version: .*feature level 10/);
  }
  const [{ cron, isPaused }, ...others] = await world.settle(schedules.list());
  assertEquals([cron, isPaused, others], ["@daily", false, []]);
});
