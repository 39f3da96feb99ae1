/** These tests check deliveries that are sent before their entry is committed. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import {
  CONFIRMATION_LIFETIME_MS,
  HOLD_MS,
} from "../../../lib/coordinator/jobs/dispatch/early_delivery.ts";
import {
  EXPIRES_HEADER,
  type WorkJob,
  type WorkRequest,
  type WorkSettings,
} from "../../../lib/protocol/jobs/work.ts";
import { resultOf, WorkWorld } from "./work_world.ts";

const ENTRY_MS = 50;
const POLL = { maxJobs: 1, maxWaitMs: 20_000, acceptsEarly: true };

class EarlyWorld extends WorkWorld {
  private sequence = 1;

  constructor(settings: Partial<WorkSettings> = {}) {
    super({ earlyDelivery: true, ...settings });
    this.entryMs = ENTRY_MS;
    this.createGroup();
  }

  pass(forMs: number): Promise<void> {
    return this.settle(sleep(this.clock, forMs));
  }

  poll(worker: string, more: Partial<WorkRequest> = {}) {
    const response = this.call(worker, { ...POLL, sequence: this.sequence += 1, ...more });
    response.catch(() => {});
    return response;
  }

  /** Lets a worker wait for a while, and then adds a job for it. */
  async deliver(more: Partial<WorkRequest> = {}, headers = {}, idleMs = 200) {
    const response = this.poll("first", more);
    await this.pass(idleMs);
    this.produce(0, null, headers);
    return await this.settle(response);
  }

  /** Returns a job that has started, and whose entry the next leader does not have. */
  async loseDelivery(): Promise<WorkJob> {
    const { jobs: [job], isEarly } = await this.deliver();
    assert(isEarly);
    this.newLeader();
    await this.pass(2 * ENTRY_MS);
    assert(this.table().at(0)?.state !== "leased");
    return job;
  }

  report(more: Partial<WorkRequest>) {
    return this.settle(this.call("first", { acceptsEarly: true, ...more }));
  }
}

Deno.test("a first attempt reaches its worker before its entry is committed", async () => {
  const world = new EarlyWorld();
  // The leadership stays confirmed however long the worker has waited.
  const { jobs: [job], isEarly } = await world.deliver({}, {}, 5 * CONFIRMATION_LIFETIME_MS);
  assertEquals([isEarly, job.attempt, world.table().at(0)], [true, 1, null]);
  // The report arrives while the entry is in flight.
  await world.report({ results: [resultOf(job, "retry")] });
  const { state, attempts } = world.table().at(0)!;
  assertEquals([state, attempts], ["waiting", 1]);
  const retry = await world.settle(world.poll("first"));
  assertEquals([retry.isEarly, retry.jobs[0].attempt], [false, 2]);
});

const WAITING_CASES: [string, Partial<WorkSettings>, Partial<WorkRequest>?, object?][] = [
  ["the setting is off", { earlyDelivery: false }],
  ["the group is ordered", { ordered: true }],
  ["the group has a concurrency limit", { concurrency: 5 }],
  ["the group has a rate limit", { rateLimit: 5, ratePeriodMs: 1_000 }],
  ["the group has steps", { steps: true, keepResultsMs: 60_000 }, { knowsSteps: true }],
  ["the worker would not report it", {}, { acceptsEarly: false }],
  ["it is only prefetched", {}, { immediate: 0 }],
  ["its request also reports jobs", {}, { leased: [] }],
  ["it can expire", {}, {}, { [EXPIRES_HEADER]: "9000000000000" }],
];

for (const [reason, settings, request, headers] of WAITING_CASES) {
  Deno.test(`a job waits for the commit if ${reason}`, async () => {
    const world = new EarlyWorld(settings);
    const { jobs: [job], isEarly } = await world.deliver(request, headers);
    assertEquals([isEarly, world.table().at(0)?.deliveryId], [false, job.delivery]);
  });
}

Deno.test("a leader that has lost its majority stops sending jobs early", async () => {
  const world = new EarlyWorld();
  const response = world.poll("first");
  await world.pass(200);
  world.isCutOff = true;
  world.fault = () => "lost";
  await world.pass(CONFIRMATION_LIFETIME_MS);
  world.produce(0);
  await assertRejects(() => world.settle(response));
});

Deno.test("no job goes early while a change of the settings is in flight", async () => {
  const world = new EarlyWorld();
  const response = world.poll("first");
  await world.pass(200);
  void world.leader.registration.setPaused("g", true);
  world.produce(0);
  assertEquals((await world.settle(response)).isEarly, false);
});

Deno.test("a job that its own round cancels does not start", async () => {
  const world = new EarlyWorld();
  await world.deliver();
  world.produce(0);
  await world.pass(300);
  const [sharePartition] = world.machine.sharePartitionsOf("g");
  // The request and the cancellation both arrive during this round.
  void world.leader.changeJobs(sharePartition, "finish", 0, 1);
  await world.pass(ENTRY_MS / 2);
  const response = world.poll("second", { maxWaitMs: 500 });
  void world.leader.changeJobs(sharePartition, "cancel", 1, 2);
  assertEquals((await world.settle(response)).jobs, []);
});

Deno.test("the next leader adopts a running job, and gives it to no other worker", async () => {
  const world = new EarlyWorld();
  const job = await world.loseDelivery();
  const other = world.poll("second", { maxWaitMs: 2 * HOLD_MS });
  await world.pass(HOLD_MS - 500);
  assertEquals((await world.report({ leased: [job] })).lost, []);
  assertEquals((await world.settle(other)).jobs, []);
  const { state, attempts, deliveryId } = world.table().at(0)!;
  assertEquals([state, attempts, deliveryId], ["leased", 1, job.delivery]);
});

for (const [outcome, state] of [["done", "finished"], ["reject", "dead"]] as const) {
  Deno.test(`a lost delivery keeps its outcome (${outcome}), also before the scan`, async () => {
    const world = new EarlyWorld();
    const { jobs: [job] } = await world.deliver();
    world.readMs = 300;
    world.newLeader();
    await world.report({ results: [resultOf(job, outcome)] });
    assertEquals(world.table().count(state), 1);
  });
}

Deno.test("a job is delivered after the hold if no worker reports it", async () => {
  const world = new EarlyWorld();
  const job = await world.loseDelivery();
  const { jobs: [again] } = await world.settle(world.poll("second"));
  assertEquals([again.offset, again.attempt], [0, 1]);
  assertEquals((await world.report({ leased: [job] })).lost.length, 1);
});

Deno.test("the hold lasts while a reported job cannot be read", async () => {
  const world = new EarlyWorld();
  const { jobs: [job] } = await world.deliver();
  world.unreadablePartition = 0;
  world.newLeader();
  const other = world.poll("second", { maxWaitMs: 6 * HOLD_MS });
  for (
    const untilMs = world.clock.monotonicMs() + 2 * HOLD_MS;
    world.clock.monotonicMs() < untilMs;
  ) {
    await assertRejects(() => world.report({ leased: [job] }), Error, "running jobs of group g");
  }
  world.unreadablePartition = null;
  await world.pass(HOLD_MS / 2);
  assertEquals((await world.report({ leased: [job] })).lost, []);
  assertEquals((await world.settle(other)).jobs, []);
});

Deno.test("a leader whose entry fails holds the group and adopts the job", async () => {
  const world = new EarlyWorld();
  const response = world.poll("first");
  await world.pass(200);
  world.fault = () => "lost";
  world.produce(0);
  const { jobs: [job] } = await world.settle(response);
  world.fault = () => "none";
  const results = [resultOf(job, "done")];
  await assertRejects(() => world.report({ results }));
  const other = world.poll("second", { maxWaitMs: 2 * HOLD_MS });
  await world.pass(HOLD_MS / 2);
  await world.report({ results });
  assertEquals([(await world.settle(other)).jobs, world.table().count("finished")], [[], 1]);
});

Deno.test("a pause and a deletion wait until a deposed leader has stopped", async () => {
  for (const action of ["pause", "delete"]) {
    const world = new EarlyWorld();
    world.newLeader();
    const { leader, clock } = world;
    const electedMs = clock.monotonicMs();
    if (action === "delete") {
      await assertRejects(() => world.settle(leader.delete("g")), Error, "Try again");
      await world.pass(HOLD_MS - 1_000);
    }
    await world.settle<unknown>(
      action === "pause" ? leader.registration.setPaused("g", true) : leader.delete("g"),
    );
    assert(clock.monotonicMs() - electedMs >= HOLD_MS, action);
  }
});

Deno.test("a group without the setting has no hold after a failover", async () => {
  const world = new EarlyWorld({ earlyDelivery: false });
  world.newLeader();
  world.produce(0);
  const { jobs } = await world.settle(world.poll("first", { maxWaitMs: HOLD_MS / 3 }));
  assertEquals(jobs.length, 1);
});
