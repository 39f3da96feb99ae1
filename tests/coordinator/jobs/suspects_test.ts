/** These tests check prefetched jobs, and the jobs whose leases have expired, called suspects. */

import { assert, assertEquals } from "@std/assert";
import { filled, offsetsOf, TAKE, TestWorker, type WorkWorld } from "./work_world.ts";

const LEASE_MS = 2_000;

/** Lets a worker die with `count` jobs, of which it has started `immediate`. */
async function crashWith(world: WorkWorld, count: number, immediate: number | null) {
  await new TestWorker(world, "crashed").take(count, { immediate });
  await world.run(2 * LEASE_MS);
}

function attemptsOf(world: WorkWorld, offsets: readonly number[]): number[] {
  return offsets.map((offset) => world.table().at(offset)!.attempts);
}

Deno.test("an expired lease costs an attempt only for the jobs that were to start at once", async () => {
  for (const failsOver of [false, true]) {
    const world = filled(4, { leaseMs: LEASE_MS });
    const leased = await new TestWorker(world, "crashed").take(4, { immediate: 2 });
    world.machine.restore(world.machine.snapshot());
    if (failsOver) world.newLeader();
    await world.settle(world.call("crashed", { leased }));
    await world.run(2 * LEASE_MS);
    assertEquals(attemptsOf(world, [0, 1, 2, 3]), [1, 1, 0, 0]);
    assertEquals([...world.table().list()].map(({ isSuspect }) => isSuspect), [true, true]);
    assertEquals((await world.counts()).failedAttempts, 2);
  }
});

Deno.test("a prefetched job that fails has used an attempt", async () => {
  const world = filled(1, { retries: 0 });
  const worker = new TestWorker(world, "a");
  await worker.report(await worker.take(1, { immediate: 0 }), "retry");
  assertEquals(world.table().count("dead"), 1);
});

Deno.test("a poison job gets one extra run at most, and kills no other job", async () => {
  for (const retries of [0, 2]) {
    const world = filled(21, { leaseMs: LEASE_MS, retries });
    let crashes = 0;
    let worker = new TestWorker(world, "w0");
    for (let round = 0; round < 60; round += 1) {
      const jobs = await worker.take(7, { immediate: 1 });
      const poisonAt = offsetsOf(jobs).indexOf(3);
      await worker.report(poisonAt < 0 ? jobs : jobs.slice(0, poisonAt), "done");
      if (poisonAt >= 0) worker = new TestWorker(world, `w${crashes += 1}`);
    }
    const { completed, dead } = await world.counts();
    assertEquals([completed, dead, crashes], [20, 1, retries + 2]);
  }
});

Deno.test("a suspect is alone in its response, and a worker holds one at most", async () => {
  const world = filled(3, { leaseMs: LEASE_MS });
  await crashWith(world, 3, null);
  for (const _ of [1, 2]) world.produce(0);
  const [a, b] = ["a", "b"].map((id) => new TestWorker(world, id));
  const first = await a.take(9);
  assertEquals(first.map(({ offset, isSuspect }) => [offset, isSuspect]), [[0, true]]);
  assertEquals(offsetsOf(await a.take(9)), [3, 4]);
  // The request of a worker that may not have a suspect does not hide it from other workers.
  const waiting = a.take(9, { maxWaitMs: 1_500 });
  await world.run(100);
  const startMs = world.nowMs;
  assertEquals(offsetsOf(await b.take(9)), [1]);
  assert(world.nowMs - startMs < 100);
  await a.report(first, "done");
  assertEquals(offsetsOf(await waiting), [2]);
});

Deno.test("a response with other jobs ends before a suspect, which is then next", async () => {
  const world = filled(2, { leaseMs: LEASE_MS });
  await crashWith(world, 2, null);
  for (const _ of [1, 2, 3]) world.produce(0);
  await world.counts();
  const worker = new TestWorker(world, "a");
  const responses: number[][] = [];
  for (const _ of [1, 2, 3, 4]) {
    const jobs = await worker.take(9);
    responses.push(offsetsOf(jobs));
    await worker.report(jobs, "done");
  }
  assertEquals(responses, [[0], [2], [1], [3, 4]]);
});

Deno.test("a worker that only prefetches gets no suspect, and is told at once to stop prefetching", async () => {
  const world = filled(1, { leaseMs: LEASE_MS });
  await crashWith(world, 1, null);
  const prefetch = { ...TAKE, immediate: 0, maxWaitMs: 1_000 };
  let startMs = world.nowMs;
  const { jobs, mayPrefetch } = await world.settle(world.call("a", prefetch));
  assertEquals([jobs, mayPrefetch, world.nowMs - startMs < 100], [[], false, true]);
  startMs = world.nowMs;
  await world.settle(world.call("a", { ...prefetch, sequence: 2 }));
  assert(world.nowMs - startMs >= 1_000, "a worker that ignores this does not spin");
  const next = await world.settle(world.call("a", { ...TAKE, sequence: 3, immediate: 1 }));
  assertEquals([offsetsOf(next.jobs), next.mayPrefetch], [[0], true]);
});
