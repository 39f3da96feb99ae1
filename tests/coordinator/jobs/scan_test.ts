/** These tests check how a coordinator scans partitions, and the counts that result from that. */

import { assert, assertEquals } from "@std/assert";
import type { JobCounts } from "../../../lib/protocol/jobs/work.ts";
import { filled, offsetsOf, TestWorker, WorkWorld } from "./work_world.ts";

/** Returns the counts that are not 0, without the age. */
function nonZero({ oldestReadyAgeMs: _, ...counts }: JobCounts) {
  return Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0));
}

Deno.test("a group without workers knows its ready, delayed and expired jobs, and their age", async () => {
  const world = filled(20);
  world.produce(0, null, { "trilog-not-before": "60000" });
  world.produce(0, null, { "trilog-expires": "1" });
  await world.run(2_000);
  world.createGroup();
  await world.run(10_000);
  const { counts } = world.leader.countsOf("g");
  assertEquals(nonZero(counts), { ready: 20, delayed: 1, expired: 1 });
  assertEquals(counts.oldestReadyAgeMs, 10_000);
  await world.run(60_000);
  assertEquals(nonZero(await world.counts()), { ready: 21, expired: 1 });
});

Deno.test("the counts include a job that was enqueued just before, although the scan was idle", async () => {
  const world = new WorkWorld();
  world.createGroup();
  await world.run(500);
  assertEquals((await world.counts()).oldestReadyAgeMs, null);
  world.produce(0);
  assertEquals(nonZero(await world.counts()), { ready: 1 });
});

Deno.test("the totals tell completed, failed, cancelled and dead-lettered jobs apart", async () => {
  const world = filled(6, { backoffMs: 60_000 });
  const worker = new TestWorker(world, "a");
  const [done, failed, rejected, dropped] = await worker.take(5);
  await worker.report([done], "done");
  await worker.report([failed], "retry");
  await worker.report([dropped], "reject");
  await world.settle(world.leader.resolveDead("g", "drop"));
  await worker.report([rejected], "reject");
  const [sharePartition] = world.machine.sharePartitionsOf("g");
  await world.settle(world.leader.changeJobs(sharePartition, "copy", 2, 3));
  const expected = { ready: 1, delayed: 1, running: 1, dead: 1 };
  const totals = { completed: 1, failedAttempts: 3, cancelled: 1 };
  assertEquals(nonZero(await world.counts()), { ...expected, ...totals });
  world.machine.restore(world.machine.snapshot());
  world.newLeader();
  assertEquals(nonZero(await world.counts()), { ...expected, ...totals });
});

Deno.test("the progress of a group omits the jobs that were only scanned", async () => {
  const world = filled(20, { backoffMs: 60_000 });
  const worker = new TestWorker(world, "a");
  const [done, failed] = await worker.take(3);
  await worker.report([done], "done");
  await worker.report([failed], "retry");
  await world.run(1_000);
  assertEquals(world.table().next, 20);
  const { first, next, waiting, delayed, taken, finished } = world.table().progressAt(world.nowMs);
  assertEquals([first, next, waiting, delayed, taken, finished], [1, 3, 0, 1, 1, 1]);
});

Deno.test("a waiting worker gets a new message with one entry and one read", async () => {
  const world = new WorkWorld();
  const worker = new TestWorker(world, "a");
  await worker.take();
  const { index } = world;
  world.clock.after(300, () => world.produce(0));
  assertEquals(offsetsOf(await worker.take()), [0]);
  assert(world.reads <= 1);
  assertEquals(world.index - index, 1);
});

Deno.test("a new coordinator resumes the scan at the end of the table, whatever entry was lost", async () => {
  for (const fault of ["lost", "unanswered"] as const) {
    const world = filled(70);
    let proposals = 0;
    world.fault = () => (proposals += 1) % 3 === 0 ? fault : "none";
    world.createGroup();
    await world.run(10_000);
    for (let at = 0; at < 7; at += 1) world.produce(0);
    world.fault = () => "none";
    world.newLeader();
    const { reads } = world;
    assertEquals(nonZero(await world.counts()), { ready: 77 });
    assertEquals(world.reads - reads, 1);
  }
});

Deno.test("a scan whose entries are refused does not read without a pause", async () => {
  const world = filled(70);
  world.fault = () => "lost";
  world.createGroup();
  await world.run(10_000);
  assert(world.reads <= 25, `${world.reads}`);
});

Deno.test("jobs that retention deletes count as lost without any worker", async () => {
  const world = filled(10);
  world.produce(0, null, { "trilog-not-before": "3600000" });
  world.createGroup();
  await world.run(1_000);
  for (let at = 0; at < 4; at += 1) world.produce(0);
  world.startOffset = 13;
  await world.run(5_000);
  assertEquals(nonZero(world.leader.countsOf("g").counts), { ready: 2, lost: 13 });
});

Deno.test("producers with wrong clocks neither reorder jobs nor give each job its own span", async () => {
  const world = new WorkWorld();
  await world.run(50_000);
  world.createGroup();
  await world.run(10_000);
  for (let at = 0; at < 100; at += 1) {
    world.produce(0);
    world.topic[0][at] = { ...world.topic[0][at], timestampMs: [1, 2 ** 45, 30_000][at % 3] };
  }
  const { oldestReadyAgeMs } = await world.counts();
  assert(oldestReadyAgeMs! < 5_000 && [...world.table().list()].length <= 2);
  const jobs = await new TestWorker(world, "a").run(100);
  assertEquals(offsetsOf(jobs), Array.from({ length: 100 }, (_, at) => at));
});

Deno.test("a backlog is scanned at 20 MB/s, but workers never wait for that limit", async () => {
  const world = filled(20_000);
  const value = new Uint8Array(100_000);
  world.topic[0] = world.topic[0].map((record) => ({ ...record, value }));
  world.createGroup();
  await world.run(5_000);
  const { ready, unscanned } = await world.counts();
  assert(ready > 900 && ready < 1_100 && ready + unscanned === 20_000, `${ready}`);
  const worker = new TestWorker(world, "a");
  const startMs = world.nowMs;
  for (let delivered = 0; delivered < 3_000;) delivered += (await worker.take(100)).length;
  assert(world.nowMs - startMs < 3_000, `${world.nowMs - startMs}`);
});

Deno.test("a job that expires while it waits is not delivered", async () => {
  const world = new WorkWorld();
  world.produce(0, null, { "trilog-expires": "5000" });
  world.produce(0);
  world.createGroup();
  await world.run(6_000);
  assertEquals(offsetsOf(await new TestWorker(world, "a").take(9)), [1]);
  assertEquals(nonZero(await world.counts()), { running: 1, expired: 1 });
});

Deno.test("cancelled jobs are skipped although they were already queued for delivery", async () => {
  const world = filled(20_000);
  world.pageRecords = 5_000;
  const worker = new TestWorker(world, "a");
  await worker.take();
  await world.run(1_000);
  await worker.take();
  const [sharePartition] = world.machine.sharePartitionsOf("g");
  await world.settle(world.leader.changeJobs(sharePartition, "cancel", 1, 19_999));
  const { index } = world;
  assertEquals([offsetsOf(await worker.take()), world.index - index], [[19_999], 1]);
  assertEquals([...world.leader.workersOf("g")[0].jobs.values()].length, 2);
});
