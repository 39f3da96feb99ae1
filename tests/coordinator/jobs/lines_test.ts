/** These tests check the turns and the limits of keys in a group with the setting `perKey`. */

import { assert, assertEquals } from "@std/assert";
import { EMPTY_WORK } from "../../../lib/coordinator/jobs/results/result_tracker.ts";
import { JobChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { FairWorld, keysOf } from "./fair_world.ts";
import { offsetsOf, TestWorker } from "./work_world.ts";

const HIGH = { "trilog-priority": "high" };
const BRIEFLY = { maxWaitMs: 300 };

async function started(world: FairWorld): Promise<TestWorker> {
  await world.counts();
  return new TestWorker(world, "w");
}

/** Finishes jobs until none has come for a while, and returns their number. */
async function finishAll(worker: TestWorker, maxWaitMs = BRIEFLY.maxWaitMs): Promise<number> {
  const jobs = await worker.take(100, { maxWaitMs });
  if (jobs.length === 0) return 0;
  await worker.report(jobs, "done");
  return jobs.length + await finishAll(worker, maxWaitMs);
}

Deno.test("keys take turns across partitions, and the jobs without a key share one turn", async () => {
  const world = new FairWorld({}, 3);
  world.add("a", 20, 0);
  for (const key of "bc") world.add(key, 3, 1);
  for (const partition of [0, 1, 2]) world.add(null, 1, partition);
  const worker = await started(world);
  const order = keysOf(await worker.run(14));
  assertEquals([0, 4, 8].map((at) => [...order.slice(at, at + 4)].sort().join("")), [
    "-abc",
    "-abc",
    "-abc",
  ]);
  assertEquals(order.slice(12), "aa");
});

Deno.test("a new key goes before the key that was served last, but cannot starve it", async () => {
  const world = new FairWorld();
  world.add("a", 50);
  const worker = await started(world);
  let order = keysOf(await worker.run(2));
  for (let at = 0; at < 6; at += 1) {
    if (!order.endsWith("ba")) world.add("b");
    await world.counts();
    order += keysOf(await worker.run(1));
  }
  assertEquals(order, "aabababa");
});

Deno.test("a key with slow jobs does not occupy every worker", async () => {
  const world = new FairWorld();
  for (const key of "sf") world.add(key, 20);
  const worker = await started(world);
  const [slow, fast] = await worker.take(2);
  await worker.report([fast], "done");
  assertEquals([keysOf([slow]), keysOf(await worker.run(5))], ["s", "fffff"]);
});

for (const [key, expected] of [["s", "ffffff"], [null, "f-f-f-"]] as const) {
  Deno.test(`beside a slow retry with the key ${key}, the next jobs are ${expected}`, async () => {
    const world = new FairWorld({}, 1, { backoffMs: 1 });
    world.add(key, 10);
    const worker = await started(world);
    await worker.report(await worker.take(10), "retry");
    await world.run(2_000);
    await worker.take(1);
    world.add("f", 20);
    await world.counts();
    assertEquals([...keysOf(await worker.run(6))].sort(), [...expected].sort());
  });
}

Deno.test("a key with slow fresh jobs lets the retries of other keys pass", async () => {
  const world = new FairWorld({}, 1, { backoffMs: 1 });
  world.add("f", 6);
  const worker = await started(world);
  await worker.report(await worker.take(6), "retry");
  world.add("s", 20);
  await world.run(2_000);
  const quick = (await worker.take(2)).filter((job) => keysOf([job]) === "f");
  await worker.report(quick, "done");
  assertEquals(keysOf(await worker.run(5)), "fffff");
});

Deno.test("idle workers do not wait for the scan's budget behind a key at its limit", async () => {
  const world = new FairWorld({ concurrency: 1 });
  world.pageRecords = 5;
  world.add("a", 100);
  // The budget would allow these 100 MB in five seconds.
  const value = new Uint8Array(1_000_000);
  for (const record of world.topic[0]) Object.assign(record, { value });
  world.add("b");
  const worker = new TestWorker(world, "w");
  assertEquals(keysOf([...await worker.take(), ...await worker.take(1, BRIEFLY)]), "ab");
});

Deno.test("the concurrency limit spans partitions, priorities, workers and failovers", async () => {
  const world = new FairWorld({ concurrency: 2 }, 2);
  for (const partition of [0, 1]) world.add("a", 3, partition);
  world.add("a", 3, 0, HIGH);
  world.add(null, 4, 1);
  const worker = await started(world);
  const jobs = await worker.take(100);
  assertEquals([...keysOf(jobs)].sort().join(""), "----aa");
  const other = new TestWorker(world, "other");
  assertEquals(await other.take(100, BRIEFLY), []);
  assertEquals((await world.counts()).blocked, 0);

  world.readMs = 50;
  world.newLeader();
  const partitionRefs = [{ topic: "jobs", partition: 1 }];
  assertEquals(await other.take(100, { ...BRIEFLY, partitionRefs }), []);
  assertEquals(await world.keys(), { rows: [["a", 7, 2], [null, 0, 4]], isComplete: true });
  await worker.report([jobs.find(({ key }) => key !== null)!], "done");
  assertEquals(keysOf(await other.take(100)), "a");
});

const FIRST = { topic: "jobs", partition: 0, raftGroupId: "p/1/0" };
for (
  const removal of [
    { kind: "forget", raftGroupIds: [FIRST.raftGroupId] },
    { kind: "reset", group: "g", partitionRefs: [{ ...FIRST, offset: 2 }] },
  ] as const
) {
  for (const use of ["list", "limit"]) {
    Deno.test(`the jobs that ${removal.kind} removes leave the ${use} of their key at once`, async () => {
      const world = new FairWorld({ concurrency: 1 }, 2);
      world.add("a", 2, 0);
      const worker = await started(world);
      assertEquals(keysOf(await worker.take(100)), "a");
      world.add("a", 1, 1);
      // This lets the first review pass, which would discard the removed lines too.
      await world.run(100);
      assertEquals((await world.keys()).rows, [["a", 2, 1]]);
      world.apply(removal);
      if (use === "limit") {
        assertEquals(keysOf(await new TestWorker(world, "other").take(1, { maxWaitMs: 100 })), "a");
      } else assertEquals(await world.keys(), { rows: [["a", 1, 0]], isComplete: true });
    });
  }
}

Deno.test("a running job whose key cannot be read counts against every key", async () => {
  const world = new FairWorld({ concurrency: 1 });
  world.add("a", 2);
  const worker = await started(world);
  const jobs = await worker.take(100);
  world.startOffset = 1;
  world.newLeader();
  const other = new TestWorker(world, "other");
  assertEquals(await other.take(100, BRIEFLY), []);
  await worker.report(jobs, "done");
  assertEquals(offsetsOf(await other.take(100)), [1]);
});

Deno.test("a job in backoff holds no slot, and a cancelled one keeps its slot until it stops", async () => {
  const world = new FairWorld({ concurrency: 1 }, 1, {
    backoffMs: 45_000,
    longestBackoffMs: 45_000,
  });
  world.add("a", 3);
  const worker = await started(world);
  await worker.report(await worker.take(100), "retry");
  const cancelled = await worker.take(100);
  assertEquals(offsetsOf(cancelled), [1]);
  const [owner] = world.machine.sharePartitionsOf("g");
  await world.settle(world.leader.changeJobs(owner, "cancel", 1, 2));
  const other = new TestWorker(world, "other");
  assertEquals(await other.take(100, BRIEFLY), []);
  assertEquals(await world.keys(), { rows: [["a", 1, 0]], isComplete: true });
  await worker.report(cancelled, "done");
  assertEquals(offsetsOf(await other.run(5)), [2]);
  assertEquals(offsetsOf(await other.take(100, { maxWaitMs: 55_000 })), [0]);
});

Deno.test("the rate of a key outlasts its jobs and a failed entry, and is then forgotten", async () => {
  const world = new FairWorld({ rate: { limit: 2, periodMs: 10_000 } });
  world.add("a", 2);
  const worker = await started(world);
  const firstMs = world.nowMs;
  assertEquals(keysOf(await worker.run(5)), "aa");
  world.add("b");
  world.fault = () => "lost";
  await worker.take().catch(() => {});
  world.fault = () => "none";
  world.add("a", 3);
  world.add("c");
  assertEquals(keysOf(await worker.run(5)), "bc");
  const jobs = await worker.take(100, { maxWaitMs: 20_000 });
  const waitedMs = world.nowMs - firstMs;
  assert(waitedMs >= 10_000 && waitedMs < 10_030, `${waitedMs} ms`);
  await worker.report(jobs, "done");
  await world.run(20_000);
  await worker.run(5);
  await world.run(11_000);
  assertEquals([[...world.groupKeys.all()], world.groupKeys.bytes], [[], 0]);
});

Deno.test("the setting can be added, changed and removed while jobs run", async () => {
  const world = new FairWorld();
  world.setPerKey(null);
  world.add("a", 10);
  world.add("b", 10);
  const worker = await started(world);
  assertEquals(keysOf(await worker.take(2)), "aa");
  const take = async () => keysOf(await worker.take(100, BRIEFLY));
  world.setPerKey({ concurrency: 2 });
  await world.keys();
  assertEquals(await take(), "bb");
  world.setPerKey({ concurrency: 3 });
  assertEquals(await take(), "ab");
  world.setPerKey(null);
  assertEquals((await take()).length, 14);
});

Deno.test("limits for each key stop prefetching, and fairness alone does not", async () => {
  for (const [perKey, count] of [[{}, 3], [{ concurrency: 5 }, 1]] as const) {
    const world = new FairWorld(perKey);
    world.add("a", 3);
    assertEquals((await (await started(world)).take(3, { immediate: 1 })).length, count);
  }
});

Deno.test("a key that fills the lines leaves room for others, and its jobs keep their order", async () => {
  const world = new FairWorld({ concurrency: 1 });
  world.limits.lineBytes = 8_000;
  world.add("a", 600);
  world.add("b", 2);
  const worker = await started(world);
  for (const _ of [1, 2]) {
    const { rows: [[key, waiting], second], isComplete } = await world.keys();
    assertEquals([key, waiting < 300, second, isComplete], ["a", true, ["b", 2, 0], false]);
    assert(world.groupKeys.bytes <= 8_000);
    world.newLeader();
    await world.keys();
  }
  world.afterRound = () => {};
  const first = await worker.run(300);
  world.add("a", 5);
  const jobs = [...first, ...await worker.run(1_000)];
  assertEquals([keysOf(jobs.slice(0, 4)), jobs.length], ["abab", 607]);
  const offsets = offsetsOf(jobs.filter((job) => keysOf([job]) === "a"));
  assertEquals(offsets, offsets.toSorted((left, right) => left - right));
  assertEquals(await world.keys(), { rows: [], isComplete: true });
});

Deno.test("new keys start although rate counters exceed the memory, and none exceeds its rate", async () => {
  const world = new FairWorld({ rate: { limit: 1, periodMs: 30_000 } });
  world.limits.lineBytes = 40_000;
  const addAll = () => Array.from({ length: 300 }, (_, at) => world.add(`k${at}`));
  addAll();
  const worker = await started(world);
  const firstMs = world.nowMs;
  assertEquals(await finishAll(worker), 300);
  assert(world.groupKeys.bytes <= 20_000, `${world.groupKeys.bytes} bytes`);
  addAll();
  assertEquals(await finishAll(worker), 0);

  // The keys at their limits now fill the memory with their lines.
  world.add("new", 2);
  assertEquals(keysOf(await worker.run(2)), "new");
  assert(world.groupKeys.bytes <= 60_000, `${world.groupKeys.bytes} bytes`);
  await world.runTo(firstMs + 29_000);
  assertEquals(await finishAll(worker), 0);
  await world.run(6_000);
  assertEquals(await finishAll(worker), 301);
  await world.run(31_000);
  assertEquals([[...world.groupKeys.all()], world.groupKeys.bytes], [[], 0]);
});

Deno.test("a key whose line has run empty does not wait for the jobs of a larger key", async () => {
  const world = new FairWorld({ concurrency: 1 });
  world.limits.lineBytes = 4_000;
  for (const key of "ab") world.add(key, 200);
  const worker = await started(world);
  const [slow, quick] = await worker.take(2);
  await worker.report([quick], "done");
  assertEquals([keysOf([slow, quick]), await finishAll(worker, 1_500)], ["ab", 199]);
});

Deno.test("a few keys get their whole rates even if one counter exceeds the memory", async () => {
  const world = new FairWorld({ rate: { limit: 3, periodMs: 30_000 } });
  world.limits.lineBytes = 200;
  for (const key of ["a", "b"]) world.add(key, 3);
  assertEquals((await (await started(world)).run(100)).length, 6);
});

Deno.test("the lines follow an entry that is committed after it seemed to have failed", async () => {
  const world = new FairWorld({ concurrency: 1 });
  world.add("a", 2);
  const worker = await started(world);
  const [{ sharePartition, offset }] = await worker.take();
  const changes = new JobChanges();
  changes.add(sharePartition, "finish", offset, offset + 1);
  world.apply({ ...EMPTY_WORK, sharePartitions: changes.encode() });
  assertEquals(offsetsOf(await worker.take()), [1]);
});

const REBUILDS = {
  "a failover": (world: FairWorld) => world.newLeader(),
  "a failed entry": async (world: FairWorld) => {
    world.fault = () => "lost";
    await new TestWorker(world, "lost").take().catch(() => {});
    world.fault = () => "none";
  },
  "switching the setting on": async (world: FairWorld) => {
    world.setPerKey(null);
    await world.counts();
    world.setPerKey({});
  },
};

/** Delays the reads of keys, so that the scan finds new jobs first. */
function delayKeyReads(world: FairWorld): void {
  const { messages } = world.leader["options"];
  const readRanges = messages.readRanges.bind(messages);
  messages.readRanges = async (...request) => {
    await new Promise<void>((resolve) => world.clock.after(50, resolve));
    return readRanges(...request);
  };
}

for (const [name, rebuild] of Object.entries(REBUILDS)) {
  Deno.test(`after ${name}, the backlog of a key precedes its new jobs`, async () => {
    for (const lineBytes of [undefined, 4_000]) {
      const world = new FairWorld();
      world.limits.lineBytes = lineBytes;
      world.add("a", 20);
      const worker = await started(world);
      await rebuild(world);
      delayKeyReads(world);
      world.add("a", 20);
      await world.counts();
      await world.keys();
      assertEquals(offsetsOf(await worker.run(50)), [...Array(40).keys()]);
    }
  });
}

Deno.test("after a failover, a job that is released again and again lets older retries pass", async () => {
  const world = new FairWorld({}, 1, { backoffMs: 1 });
  world.add("a", 4);
  const worker = await started(world);
  await worker.report(await worker.take(4), "retry");
  await world.run(2_000);
  world.newLeader();
  await world.keys();
  const offsets = [];
  for (let at = 0; at < 5; at += 1) {
    const jobs = await worker.take();
    offsets.push(...offsetsOf(jobs));
    await worker.report(jobs, "release");
  }
  assertEquals(offsets, [0, 1, 2, 3, 0]);
});
