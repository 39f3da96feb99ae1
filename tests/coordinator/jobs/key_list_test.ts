/** These tests list the keys of a group's jobs. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { busiestKeys } from "../../../lib/coordinator/jobs/keys/key_list.ts";
import { MAX_SAMPLED_JOBS } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { FairWorld } from "./fair_world.ts";
import { TestWorker, WorkWorld } from "./work_world.ts";

for (const settings of [{}, { ordered: true }, { perKey: { concurrency: 1 } }]) {
  Deno.test(`keys are listed by their waiting jobs with ${JSON.stringify(settings)}`, async () => {
    const cluster = await VirtualCluster.start(1);
    const { client } = cluster.program;
    await cluster.settle(cluster.createTopic("jobs", 2));
    const jobs = client.jobs("g");
    await cluster.settle(jobs.configure({ topics: ["jobs"], ...settings }));
    const add = (key, more = {}) => cluster.settle(client.enqueue("jobs", "job", { key, ...more }));
    await add("b");
    await cluster.settle(client.work("jobs", { group: "g", prefetch: 0 }).next());
    const binary = new Uint8Array([0xff, 0]);
    for (const key of ["ä", "ä", "ä", "b", null, null, binary]) await add(key);
    await add("later", { delayMs: 60_000 });

    const all = await cluster.settle(jobs.keys());
    const rows = all.keys.map(({ key, waiting, running }) => [key, waiting, running]);
    assertEquals(rows.slice(0, 3), [["ä", 3, 0], [null, 2, 0], ["b", 1, 1]]);
    assertEquals([all.keys[3].keyBytes, all.keyCount, all.isComplete], [binary, 4, true]);
    const first = await cluster.settle(jobs.keys({ limit: 1 }));
    assertEquals(first, { ...all, keys: all.keys.slice(0, 1) });
    await assertRejects(() => jobs.keys({ limit: 1_001 }), TrilogError, "at most 1000");
    const missing = await assertRejects(() => cluster.settle(client.jobs("none").keys()));
    assertEquals(missing.code, "no_such_group");
  });
}

Deno.test("jobs in their quiet time are waiting, unlike those with a delay of their own", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const queue = cluster.program.client.queue("q", { debounce: { quietMs: 60_000 } });
  await cluster.settle(queue.addMany([..."aab"].map((key) => ({ data: 0, key }))));
  await cluster.settle(queue.add(0, { key: "later", delayMs: 30_000 }));
  const { keys, isComplete } = await cluster.settle(queue.keys());
  assertEquals([keys.map(({ key, waiting }) => key + waiting), isComplete], [["a1", "b1"], true]);
});

Deno.test("a list does not wait if all keys have been read", async () => {
  const world = new FairWorld();
  world.add("a");
  await world.run(1_000);
  const startMs = world.nowMs;
  assertEquals(await world.keys(), { rows: [["a", 1, 0]], isComplete: true });
  assert(world.nowMs - startMs < 10, `${world.nowMs - startMs} ms`);
});

Deno.test("a list is incomplete if a change of the setting discards the lines meanwhile", async () => {
  const world = new FairWorld({}, 2);
  world.add("a", 1, 0);
  world.add("b", 1, 1);
  await world.run(1_000);
  world.unreadablePartition = 1;
  world.newLeader();
  const listing = world.leader.countKeys("g");
  await world.run(100);
  world.setPerKey(null);
  // This request discards the lines of its partition, and the other partition then ends the wait.
  await new TestWorker(world, "w").take(1, { partitionRefs: [{ topic: "jobs", partition: 0 }] });
  world.unreadablePartition = null;
  const { keys, isComplete } = await world.settle(listing);
  assertEquals([keys.map(({ name }) => name), isComplete], [["b"], false]);
});

Deno.test("a group without perKey counts a bounded number of jobs, and says so", async () => {
  const world = new WorkWorld();
  world.pageRecords = Infinity;
  for (let at = 0; at <= MAX_SAMPLED_JOBS; at += 1) world.produce(0, "a");
  world.createGroup();
  await world.run(2_000);
  const { keys, isComplete } = busiestKeys(await world.settle(world.leader.countKeys("g")), 10);
  assertEquals([keys[0].waiting, isComplete], [MAX_SAMPLED_JOBS, false]);
});

Deno.test("a list of long keys is cut so that it fits into a response", () => {
  const keys = ["a", "b", "c"].map((one) => ({
    name: one.repeat(900_000),
    waiting: 1,
    running: 0,
  }));
  const listed = busiestKeys({ keys, isComplete: true }, 10);
  assertEquals([listed.keys.length, listed.keyCount], [1, 3]);
});
