/** These tests check how priorities, retries, fresh jobs and partitions share the deliveries. */

import { assert, assertEquals } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { PRIORITIES, type WorkJob } from "../../../lib/protocol/jobs/work.ts";
import { filled, offsetsOf, TestWorker, WorkWorld } from "./work_world.ts";

/** Returns how many of the jobs have each priority, highest first. */
function sharesOf(jobs: readonly WorkJob[]): number[] {
  return PRIORITIES.map((priority) =>
    jobs.filter(({ headers }) => textOf(headers[0].value!) === priority).length
  );
}

/** Returns a scanned group with 100 jobs of each priority, of which the low ones are the oldest. */
async function withPriorities(partitions: number, ordered = false): Promise<WorkWorld> {
  const world = new WorkWorld({ ordered }, partitions);
  for (const [at, priority] of [...PRIORITIES].reverse().entries()) {
    for (let left = 100; left > 0; left -= 1) {
      world.produce(at % partitions, null, { "trilog-priority": priority });
    }
  }
  world.createGroup();
  await world.run(1_000);
  return world;
}

Deno.test("busy priorities share deliveries 16:4:1 across partitions, and a high job comes first", async () => {
  for (const partitions of [1, 3]) {
    const world = await withPriorities(partitions);
    const jobs = await new TestWorker(world, "a").run(42);
    assertEquals([sharesOf(jobs.slice(0, 1)), sharesOf(jobs)], [[1, 0, 0], [32, 8, 2]]);
    world.machine.restore(world.machine.snapshot());
    world.newLeader();
    const worker = new TestWorker(world, "b");
    const batches: WorkJob[] = [];
    while (batches.length < 63) batches.push(...await worker.take(63 - batches.length));
    assertEquals(sharesOf(batches), [48, 12, 3]);
  }
});

Deno.test("the shares also hold for large requests among interleaved priorities", async () => {
  const world = new WorkWorld();
  world.pageRecords = 15_000;
  for (let at = 0; at < 15_000; at += 1) {
    world.produce(0, null, { "trilog-priority": PRIORITIES[at % 3] });
  }
  world.createGroup();
  await world.run(1_000);
  const worker = new TestWorker(world, "a");
  const jobs: WorkJob[] = [];
  while (jobs.length < 4_200) jobs.push(...await worker.take(4_200 - jobs.length));
  assertEquals(sharesOf(jobs), [3_200, 800, 200]);
});

Deno.test("no priority starves when reads are slower than the workers", async () => {
  const world = await withPriorities(1);
  world.readMs = 300;
  const worker = new TestWorker(world, "a");
  const jobs: WorkJob[] = [];
  while (jobs.length < 63) jobs.push(...await worker.take(100));
  assert(sharesOf(jobs).every((share) => share >= 3), `${sharesOf(jobs)}`);
});

Deno.test("an unknown priority is normal, and a failed job keeps its priority", async () => {
  const world = new WorkWorld({ backoffMs: 0 });
  for (const priority of ["urgent", "high"]) {
    world.produce(0, null, { "trilog-priority": priority });
  }
  const jobs = await new TestWorker(world, "a").run(3, () => "retry");
  assertEquals(offsetsOf(jobs), [1, 1, 0]);
  assertEquals([world.table().at(0)!.priority, world.table().at(1)!.priority], ["normal", "high"]);
});

Deno.test("an ordered group ignores priorities", async () => {
  const jobs = await new TestWorker(await withPriorities(1, true), "a").run(30);
  assertEquals(sharesOf(jobs), [0, 0, 30]);
});

Deno.test("jobs that are put back starve neither fresh jobs nor each other", async () => {
  const world = filled(35);
  const jobs = await new TestWorker(world, "a").run(
    130,
    ({ offset }) => offset < 30 ? "release" : "done",
  );
  assertEquals(world.table().count("finished"), 5);
  assertEquals(new Set(offsetsOf(jobs.slice(-30))).size, 30);
});

Deno.test("a job that is always put back does not starve a retry", async () => {
  const world = filled(2, { backoffMs: 10 });
  const jobs = await new TestWorker(world, "a").run(
    40,
    ({ offset }) => offset ? "retry" : "release",
  );
  assert(jobs.some(({ offset, attempt }) => offset === 1 && attempt === 2));
});

Deno.test("a retry does not wait behind a backlog", async () => {
  const world = filled(1_000, { backoffMs: 0 });
  const jobs = await new TestWorker(world, "a").run(6, ({ offset }) => offset ? "done" : "retry");
  assertEquals(offsetsOf(jobs), [0, 0, 1, 0, 2, 0]);
});

Deno.test("due jobs are delivered in the order of their due times, not of their offsets", async () => {
  const world = new WorkWorld();
  for (const seconds of [40, 20, 30]) {
    world.produce(0, null, { "trilog-not-before": String(seconds * 1_000) });
  }
  world.createGroup();
  await world.run(50_000);
  assertEquals(offsetsOf(await new TestWorker(world, "a").run(3)), [1, 2, 0]);
});

Deno.test("no partition starves while retries and fresh jobs alternate", async () => {
  const world = filled(100, { backoffMs: 0, retries: 100 }, 2);
  for (let at = 0; at < 100; at += 1) world.produce(1);
  const jobs = await new TestWorker(world, "a").run(80, () => "retry");
  for (const partition of [0, 1]) {
    for (const isFresh of [false, true]) {
      const served = jobs.filter((job) =>
        job.partition === partition && job.attempt === 1 === isFresh
      );
      assert(served.length >= 15, `${partition} ${isFresh}: ${served.length}`);
    }
  }
});

Deno.test("jobs whose messages cannot be read hold up the other priorities only briefly", async () => {
  const world = new WorkWorld({}, 2);
  for (const [partition, priority] of ["high", "low"].entries()) {
    for (let at = 0; at < 5; at += 1) {
      world.produce(partition, null, { "trilog-priority": priority });
    }
  }
  world.createGroup();
  await world.run(1_000);
  world.unreadablePartition = 0;
  const worker = new TestWorker(world, "a");
  assertEquals(sharesOf(await worker.run(5)), [0, 0, 5]);
  world.unreadablePartition = null;
  assertEquals(sharesOf(await worker.run(5)), [5, 0, 0]);
});
