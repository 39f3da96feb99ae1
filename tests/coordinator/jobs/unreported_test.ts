/** These tests check which jobs lose an attempt when their deliveries end without a report. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { markCancelled } from "../../../lib/coordinator/jobs/job_actions.ts";
import { HandlerWorld } from "./handler_world.ts";
import { ask, filled, offsetsOf, TAKE, TestWorker, type WorkWorld } from "./work_world.ts";

const LEASE_MS = 10_000;
const TIMEOUT_MS = 1_000;
/** The coordinator ends a delivery two seconds after its timeout. */
const TIMED_OUT_MS = TIMEOUT_MS + 2_200;
const LIBRARY = { isLibrary: true };

function worldOf(jobs: number, more = {}): WorkWorld {
  const world = filled(jobs, { retries: 0, leaseMs: LEASE_MS, ...more });
  world.createGroup();
  return world;
}

function statesOf(world: WorkWorld, count: number): string[] {
  return Array.from({ length: count }, (_, offset) => {
    const { state, attempts, isSuspect } = world.table().at(offset)!;
    return state === "waiting" ? `${isSuspect ? "suspect" : state} ${attempts}` : state;
  });
}

const WAYS_TO_LOSE_A_RESPONSE = {
  "a failover": async (world: WorkWorld, worker: string) => {
    await ask(world, worker, TAKE);
    world.newLeader();
  },
  "an entry with an unknown outcome": async (world: WorkWorld, worker: string) => {
    await world.counts();
    world.fault = () => "unanswered";
    await world.settle(world.call(worker, TAKE).catch(() => {}));
    world.fault = () => "none";
  },
};

for (const [name, loseResponse] of Object.entries(WAYS_TO_LOSE_A_RESPONSE)) {
  Deno.test(`after ${name}, an unclaimed job loses an attempt only if it was a suspect`, async () => {
    const world = worldOf(1);
    await loseResponse(world, "a");
    await world.run(LEASE_MS + 500);
    assertEquals([statesOf(world, 1), (await world.counts()).failedAttempts], [["suspect 0"], 0]);
    await loseResponse(world, "b");
    await world.run(LEASE_MS + 500);
    assertEquals(statesOf(world, 1), ["dead"]);
  });
}

function cancelFirstJob(world: WorkWorld): Promise<void> {
  const [{ number, table }] = world.machine.sharePartitionsOf("g");
  return world.leader.changeInRound((changes) =>
    markCancelled(number, { ...table.at(0)!, from: 0, to: 1 }, false, changes)
  );
}

/** Renews the leases of worker `a` three times for each lease, for two leases. */
async function keepAlive(world: WorkWorld, request = {}): Promise<void> {
  for (let count = 0; count < 6; count += 1) {
    await world.run(LEASE_MS / 3);
    await ask(world, "a", request);
  }
}

const WAYS_TO_CAUSE_A_RETRY = {
  ...WAYS_TO_LOSE_A_RESPONSE,
  "a closed connection": (world: WorkWorld, worker: string) => ask(world, worker, TAKE),
};

for (const [name, loseResponse] of Object.entries(WAYS_TO_CAUSE_A_RETRY)) {
  Deno.test(`after ${name}, retries omit a cancelled job, which ends after a lease`, async () => {
    const world = worldOf(2, { steps: true });
    await loseResponse(world, "a");
    // The cancellation is committed while a coordinator reads the messages for the first retry.
    world.readMs = 100;
    const first = world.call("a", TAKE);
    await world.settle(cancelFirstJob(world));
    const isCached = name === "a closed connection";
    assertEquals(offsetsOf((await world.settle(first)).jobs), isCached ? [0, 1] : [1]);
    assertEquals(offsetsOf(await ask(world, "a", TAKE)), [1]);
    assertEquals(statesOf(world, 2), ["leased", "leased"]);
    await keepAlive(world, TAKE);
    assertEquals([(await world.counts()).failedAttempts, world.table().count("leased")], [0, 1]);
    assertEquals(world.table().at(0)?.state ?? "finished", "finished");
  });
}

Deno.test("a worker's report that it never received a cancelled job ends that job at once", async () => {
  const world = worldOf(1, { steps: true });
  await ask(world, "a", TAKE);
  await world.settle(cancelFirstJob(world));
  assertEquals(await ask(world, "a", TAKE), []);
  await ask(world, "a", { ...TAKE, sequence: 2, leased: [] });
  assertEquals([world.table().count("leased"), world.table().count("waiting")], [0, 0]);
});

Deno.test("a delayed copy of a request does not end a cancelled job that is running", async () => {
  const world = worldOf(1, { steps: true });
  const leased = await ask(world, "a", TAKE);
  await world.settle(cancelFirstJob(world));
  assertEquals(await ask(world, "a", TAKE), []);
  await keepAlive(world, { leased });
  assertEquals(statesOf(world, 1), ["leased"]);
});

Deno.test("a worker's report that it never received a suspect releases it, however often", async () => {
  const world = worldOf(1);
  await ask(world, "crashed", { ...TAKE, immediate: 0 });
  await world.run(LEASE_MS + 500);
  const worker = new TestWorker(world, "a");
  for (const _ of [1, 2, 3]) {
    const jobs = await worker.take(1, { leased: [] });
    assertEquals(jobs.map(({ attempt, isSuspect }) => [attempt, isSuspect]), [[1, true]]);
  }
});

Deno.test("a timeout costs an attempt only if the job had nothing to wait for", async () => {
  const cases = [
    { request: {}, states: ["dead", "suspect 0", "suspect 0"] },
    { request: { immediate: 0 }, states: ["suspect 0", "suspect 0", "suspect 0"] },
    { request: LIBRARY, states: ["suspect 0", "suspect 0", "suspect 0"] },
  ];
  for (const { request, states } of cases) {
    const world = worldOf(3, { timeoutMs: TIMEOUT_MS });
    await new TestWorker(world, "blocked").take(3, request);
    await world.run(TIMED_OUT_MS);
    assertEquals(statesOf(world, 3), states);
  }
});

Deno.test("a job that blocks its workers dies after one more run, and the jobs behind it run first", async () => {
  const world = worldOf(7, { timeoutMs: TIMEOUT_MS });
  await new TestWorker(world, "blocked").take(7, { ...LIBRARY, immediate: 1 });
  await world.run(TIMED_OUT_MS);
  const next = new TestWorker(world, "next");
  assertEquals(offsetsOf(await next.run(6)), [6, 5, 4, 3, 2, 1]);
  assertEquals(offsetsOf(await next.take(1, LIBRARY)), [0]);
  await world.run(TIMED_OUT_MS);
  const { completed, dead, failedAttempts } = await world.counts();
  assertEquals([completed, dead, failedAttempts], [6, 1, 1]);
});

Deno.test("a worker that has lost jobs gets no more until it asks again", async () => {
  const cases = [[{ timeoutMs: TIMEOUT_MS }, TIMED_OUT_MS], [{}, LEASE_MS + 500]] as const;
  for (const [settings, silenceMs] of cases) {
    const world = worldOf(1, settings);
    await ask(world, "silent", { ...TAKE, immediate: 0 });
    const waiting = world.call("silent", { ...TAKE, sequence: 2, maxWaitMs: 5 * LEASE_MS });
    await world.run(silenceMs);
    assertEquals([(await world.settle(waiting)).jobs, statesOf(world, 1)], [[], ["suspect 0"]]);
    assertEquals(offsetsOf(await ask(world, "silent", { ...TAKE, sequence: 3 })), [0]);
  }
});

Deno.test("a worker that stops after a lost response returns the jobs of that response", async () => {
  const world = new HandlerWorld(1);
  const worker = world.worker({ retries: 0, prefetch: 0 });
  const running = await world.settle(worker.next());
  const { partitionRequest } = world.access;
  world.access.partitionRequest = async (...request) => {
    const response = await partitionRequest(...request);
    if (response.jobs.length === 0) return response;
    throw new TrilogError("outcome_unknown", "Cannot read the response: test");
  };
  void worker.next();
  await world.run(100);
  await world.settle(worker.stop());
  world.produce(0);
  await world.run(500);
  assertEquals(statesOf(world, 2), ["leased", "leased"]);
  await world.settle(running.done());
  await world.run(100);
  assertEquals(world.table().at(1).state, "waiting");
  assertEquals(world.table().at(1).attempts, 0);
});
