/** These tests count what a coordinator reads for jobs that it delivers out of log order. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { MessageCache } from "../../../lib/coordinator/jobs/dispatch/message_cache.ts";
import { TestWorker, WorkWorld } from "./work_world.ts";

const JOBS = 8_000;
const FIRST_DUE_MS = 5_000;
const VALUE = new Uint8Array(500);

/** Returns a world whose new coordinator finds all jobs scanned, and none of them cached. */
async function scanned(
  ordered: boolean,
  jobOf: (offset: number) => { key?: string; dueMs?: number; value?: Uint8Array },
  count = JOBS,
): Promise<WorkWorld> {
  const world = new WorkWorld({ ordered });
  world.pageRecords = count;
  for (let offset = 0; offset < count; offset += 1) {
    const { key = null, dueMs, value = VALUE } = jobOf(offset);
    world.produce(0, key, dueMs === undefined ? {} : { "trilog-not-before": String(dueMs) });
    Object.assign(world.topic[0][offset], { value });
  }
  world.createGroup();
  await world.run(2_000);
  assertEquals(world.table().next, count);
  world.newLeader();
  await world.run(2_000);
  return world;
}

/** Finishes all jobs, and checks the numbers of reads and of the messages that they returned. */
async function drain(world: WorkWorld, maxReads: number): Promise<void> {
  const { length } = world.topic[0];
  const worker = new TestWorker(world, "w");
  const delivered = new Set<number>();
  world.reads = world.rangeRecords = 0;
  while (delivered.size < length) {
    const jobs = await worker.take(200, { maxWaitMs: 20_000 });
    assert(jobs.length > 0, "a job is never delivered");
    for (const { offset } of jobs) delivered.add(offset);
    await worker.report(jobs, "done");
  }
  assert(world.rangeRecords <= 1.5 * length, `${world.rangeRecords} messages were read`);
  assert(world.reads <= maxReads, `${world.reads} reads`);
}

Deno.test("a backlog with random due times is read once, in few and growing reads", async () => {
  const random = new Prng(1);
  const world = await scanned(false, () => ({ dueMs: FIRST_DUE_MS + random.below(60_000) }));
  await world.run(65_000);
  await drain(world, 6);
});

Deno.test("jobs that become due at random times share their reads, with and without keys", async () => {
  for (const ordered of [false, true]) {
    const random = new Prng(2);
    const jobOf = () => ({
      key: `k${random.below(300)}`,
      dueMs: FIRST_DUE_MS + random.below(60_000),
    });
    await drain(await scanned(ordered, jobOf, 2_000), 10);
  }
});

Deno.test("the key of a job that becomes due is read without the jobs that hold their keys", async () => {
  const random = new Prng(3);
  const jobOf = (offset) => ({ key: `k${offset}`, dueMs: FIRST_DUE_MS + random.below(20_000) });
  const world = await scanned(true, jobOf, 200);
  world.rangeRecords = 0;
  await world.run(30_000);
  assert(world.rangeRecords > 0 && world.rangeRecords <= 200, `${world.rangeRecords} messages`);
});

Deno.test("the next blocked jobs of all keys are read together", async () => {
  await drain(await scanned(true, (offset) => ({ key: `k${Math.floor(offset / 160)}` })), 12);
});

Deno.test("blocked jobs are not read while a whole window of other jobs precedes them", async () => {
  const [random, value] = [new Prng(4), new Uint8Array(50_000)];
  const world = await scanned(true, () => ({ key: `k${random.below(300)}`, value }), 1_200);
  await drain(world, 80);
  assert(world.rangeRecords <= 1_300, `${world.rangeRecords} messages were read`);
});

Deno.test("a message that stays in the cache does not keep its response in memory", () => {
  const response = new Uint8Array(100_000).fill(7);
  const part = response.subarray(10, 20);
  const headers = [{ key: "h", value: part }];
  const record = { offset: 1, timestampMs: 0, key: part, value: part, headers };
  const cache = new MessageCache();
  cache.add([record, { ...record, offset: 2 }]);
  for (const _ of [1, 2]) cache.retain([1]);
  const kept = cache.find(1);
  assertEquals([kept, cache.find(2)], [record, null]);
  for (const { buffer } of [kept.key, kept.value, kept.headers[0].value]) {
    assertEquals(buffer.byteLength, 10);
  }
});
