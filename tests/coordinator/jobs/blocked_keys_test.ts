/** These tests check the jobs of ordered groups that wait for their keys. */

import { assert, assertEquals } from "@std/assert";
import { filled, offsetsOf, TestWorker, WorkWorld } from "./work_world.ts";

function withKeys(...keys: readonly string[]): WorkWorld {
  const world = new WorkWorld({ ordered: true, backoffMs: 600_000 });
  for (const key of keys) world.produce(0, key);
  return world;
}

async function readyAndBlocked(world: WorkWorld): Promise<number[]> {
  const { ready, blocked } = await world.counts();
  return [ready, blocked];
}

function setOrdered(world: WorkWorld, ordered: boolean): void {
  const { settings } = world.machine.group("g")!;
  world.apply({ kind: "set_group", group: "g", settings: { ...settings, ordered } });
}

Deno.test("a failing key with a long backlog stops no other key, under any coordinator", async () => {
  const world = withKeys(...Array.from({ length: 30_000 }, () => "stuck"), "a", "b");
  world.pageRecords = 2_000;
  const worker = new TestWorker(world, "w");
  const jobs = await worker.run(9, ({ offset }) => offset === 0 ? "retry" : "done");
  assertEquals(offsetsOf(jobs), [0, 30_000, 30_001]);
  assertEquals([await readyAndBlocked(world), [...world.table().listIn(["blocked"])].length], [
    [0, 29_999],
    1,
  ]);
  world.newLeader();
  for (const key of ["stuck", "c"]) world.produce(0, key);
  assertEquals(offsetsOf(await worker.run(9)), [30_003]);
});

Deno.test("blocked jobs are counted without workers, also when a delayed job becomes due", async () => {
  const world = withKeys("a", "a", "b", "a");
  world.produce(0, "b", { "trilog-not-before": "5000" });
  world.createGroup();
  assertEquals(await readyAndBlocked(world), [2, 2]);
  await world.run(8_000);
  const { ready, blocked } = world.leader.countsOf("g").counts;
  assertEquals([ready, blocked], [2, 3]);
});

Deno.test("the next job of a key is unblocked and delivered with one entry", async () => {
  const world = withKeys("a", "a");
  const worker = new TestWorker(world, "w");
  const first = await worker.take();
  const next = worker.take();
  await world.run(100);
  const { index } = world;
  await worker.report(first, "done");
  assertEquals([offsetsOf(await next), world.index - index], [[1], 2]);
});

Deno.test("a key passes over blocked jobs that were cancelled or have expired", async () => {
  const world = withKeys("a", "a");
  world.produce(0, "a", { "trilog-expires": "500" });
  world.produce(0, "a");
  const worker = new TestWorker(world, "w");
  const first = await worker.take();
  await world.run(1_000);
  const [sharePartition] = world.machine.sharePartitionsOf("g");
  await world.settle(world.leader.changeJobs(sharePartition, "cancel", 1, 2));
  await worker.report(first, "reject");
  assertEquals(offsetsOf(await worker.take(9)), [3]);
});

Deno.test("a key whose holder ends just before a failover passes on", async () => {
  const world = withKeys("a", "a", "a");
  const worker = new TestWorker(world, "w");
  await worker.report(await worker.take(), "done");
  assertEquals(world.table().count("blocked"), 2);
  world.newLeader();
  assertEquals(offsetsOf(await worker.take(9)), [1]);
});

Deno.test("a new coordinator rereads neither finished jobs nor the backlog", async () => {
  const world = withKeys("a", ...Array.from({ length: 70 }, (_, at) => `k${at}`), "a");
  const worker = new TestWorker(world, "w");
  const [running] = await worker.take();
  await worker.run(70);
  for (let at = 0; at < 7_000; at += 1) world.produce(0, `later${at}`);
  await world.run(10_000);
  world.newLeader();
  const { reads } = world;
  assertEquals(offsetsOf(await worker.take(1, { leased: [running] })), [72]);
  assert(world.reads - reads <= 4, `${world.reads - reads}`);
});

Deno.test("a group that stops being ordered unblocks its jobs", async () => {
  const world = withKeys("a", "a", "a");
  world.createGroup();
  assertEquals(await readyAndBlocked(world), [1, 2]);
  setOrdered(world, false);
  await world.run(2_000);
  assertEquals(await readyAndBlocked(world), [3, 0]);
});

Deno.test("a group that becomes ordered waits for all running jobs of a key", async () => {
  const world = filled(0);
  for (const priority of ["low", "high", "high", "low"]) {
    world.produce(0, "a", { "trilog-priority": priority });
  }
  const worker = new TestWorker(world, "w");
  const [one, other] = await worker.take(2);
  setOrdered(world, true);
  await worker.report([one], "done");
  assertEquals(await worker.take(9), []);
  await worker.report([other], "done");
  assertEquals([offsetsOf([one, other]), offsetsOf(await worker.run(9))], [[1, 2], [0, 3]]);
});
