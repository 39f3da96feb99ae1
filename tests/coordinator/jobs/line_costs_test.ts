/** These tests count what the coordinator of a group with the setting `perKey` reads and keeps. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { FairWorld, keysOf } from "./fair_world.ts";
import { TestWorker } from "./work_world.ts";

const BATCH_JOBS = 100;

/** A world that counts the jobs of the batches that its reads of ranges touch, as a broker reads them. */
class CountingWorld extends FairWorld {
  touchedJobs = 0;

  async readRanges(partition, ranges) {
    const fetched = await super["readRanges"](partition, ranges);
    const batches = new Set(fetched.records.map(({ offset }) => Math.floor(offset / BATCH_JOBS)));
    this.touchedJobs += batches.size * BATCH_JOBS;
    return fetched;
  }

  /** Scans the jobs, and then begins to count. */
  async scanned(count: number, keyOf: (offset: number) => string, headersOf = (_) => ({})) {
    // Checking every job after every round would take most of the time.
    this.afterRound = () => {};
    this.pageRecords = count;
    for (let offset = 0; offset < count; offset += 1) {
      this.add(keyOf(offset), 1, 0, headersOf(offset));
    }
    await this.run(1_000);
    assertEquals(this.table().next, count);
    this.reads = this.rangeRecords = this.touchedJobs = 0;
    return this;
  }

  async drain(count: number, maxJobs = 500): Promise<void> {
    const worker = new TestWorker(this, "w");
    for (let left = count; left > 0;) {
      const jobs = await worker.take(maxJobs, { maxWaitMs: 20_000 });
      assert(jobs.length > 0, "a job is never delivered");
      left -= jobs.length;
      await worker.report(jobs, "done");
    }
  }
}

Deno.test("the jobs of many keys are read once, and share the batches in which they lie", async () => {
  const [jobs, keys] = [20_000, 1_000];
  const layouts = [
    { keyOf: (offset) => `k${offset % keys}`, maxPasses: 1.1 },
    // One turn of the keys touches every batch, so a read for each turn would make 20 passes.
    { keyOf: (offset) => `k${Math.floor(offset / (jobs / keys))}`, maxPasses: 4 },
  ];
  for (const { keyOf, maxPasses } of layouts) {
    const world = await new CountingWorld().scanned(jobs, keyOf);
    Object.assign(world.limits, { windowBytes: 512 * 1024 });
    await world.drain(jobs);
    assert(world.rangeRecords <= 1.05 * jobs, `${world.rangeRecords} messages were read`);
    assert(world.touchedJobs <= maxPasses * jobs, `${world.touchedJobs / jobs} passes`);
  }
});

Deno.test("a key whose jobs run quickly gets a large part of each read", async () => {
  const keyOf = (offset) => offset < 4_000 ? `k${offset % 200}` : "fast";
  const world = await new CountingWorld({ concurrency: 1 }).scanned(4_500, keyOf);
  Object.assign(world.limits, { windowBytes: 100_000, maxWindowBytes: 100_000 });
  const slow = new TestWorker(world, "slow");
  const held = await slow.take(201);
  await slow.report(held.filter((job) => keysOf([job]) === "fast"), "done");
  await world.drain(499);
  assert(world.reads <= 12, `${world.reads} reads`);
});

Deno.test("delayed jobs take no memory, and share their reads when they become due", async () => {
  const random = new Prng(1);
  const headersOf = () => ({ "trilog-not-before": String(30_000 + random.below(40_000)) });
  const world = await new CountingWorld().scanned(1_000, (offset) => `k${offset % 50}`, headersOf);
  assertEquals(world.groupKeys.bytes, 0);
  await world.run(25_000);
  await world.drain(1_000);
  assert(world.reads <= 16, `${world.reads} reads`);
});

Deno.test("another key's job behind a scanned backlog needs no read of that backlog", async () => {
  const world = await new CountingWorld().scanned(20_000, () => "a");
  const worker = new TestWorker(world, "w");
  await worker.run(1);
  world.add("b");
  await world.counts();
  const [startMs, before] = [world.nowMs, world.rangeRecords];
  assertEquals(keysOf(await worker.take()), "b");
  assert(world.nowMs - startMs <= 2 * world.entryMs && world.rangeRecords <= before + 1);
  assert(world.groupKeys.bytes <= 35 * 20_000, `${world.groupKeys.bytes} bytes`);
});
