/** A queue with a `keepResultsMs` of 0 stores the ids and outcomes of its jobs, but no values. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../../lib/base/prng.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { RangeIndex } from "../../../../lib/coordinator/jobs/results/job_index.ts";
import { idempotencyKeyOf } from "../../../../lib/protocol/jobs/idempotency_key.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { World } from "../../../support/backup_world.ts";
import { messagesIn, untilState } from "../../workflows/observations.ts";
import { RawWorker, reportOf, returning } from "../../workflows/raw_worker.ts";
import { filled, TestWorker } from "../work_world.ts";
import { smallScenario } from "./scenario.ts";

const NO_VALUES = { keepResultsMs: 0, history: false, partitions: 1 };

function storedResults({ coordinatorOf }, group = "q") {
  const { machine } = coordinatorOf(group).broker
    .servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf(group));
  return machine.results.of(group).list();
}

Deno.test("ids find their jobs for signals and cancellations, and outcomes stay", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("q", NO_VALUES);
    const worker = queue.process((job) => job.waitFor("go"));
    for (const id of ["a", "b"]) await untilState(await queue.add(1, { id }), "suspended");
    await queue.job({ id: "a" }).signal("go");
    assertEquals(await queue.cancel({ id: "b" }), 1);
    await wait(60_000);
    await worker.stop();
    const states = () =>
      Promise.all(["a", "b"].map(async (id) => (await queue.job({ id }).status()).state));
    assertEquals(await states(), ["done", "cancelled"]);
  }));

Deno.test("outcomes without values are deleted after an hour", async () => {
  const world = filled(1, { steps: true, keepResultsMs: 0 });
  world.createGroup();
  await new TestWorker(world, "w").run(1);
  const countAfter = async (minutes: number) => {
    await world.runTo(minutes * 60_000);
    return world.machine.results.of("g").jobCount;
  };
  assertEquals([await countAfter(59), await countAfter(61)], [1, 0]);
});

Deno.test("workers are asked for no values, and adjacent jobs share one result", () =>
  smallScenario(async (world) => {
    const { client } = world;
    await client.queue("q", NO_VALUES).addMany(Array.from({ length: 50 }, () => ({ data: 1 })));
    const worker = new RawWorker(client, "q");
    const { jobs, keepsResults } = await worker.poll(50);
    // An HTTP worker may send a value all the same, and even one that no result could hold.
    await worker.send({
      results: jobs.map((job) => reportOf(job, returning("x".repeat(job.offset ? 1 : 1e5)))),
    });
    const stored = storedResults(world).map(({ count, outcome, value }) => [count, outcome, value]);
    assertEquals([keepsResults, stored], [false, [[50, "done", null]]]);
  }));

Deno.test("the value of a child reaches its parent, and nothing else", () =>
  smallScenario(async (world) => {
    const { client, wait } = world;
    const children = client.queue("q", { ...NO_VALUES, outcomes: "outcomes" });
    await children.counts();
    const parents = client.queue("parents");
    const parentWorker = parents.process((job) => job.children("all", [children.child(1)]));
    const parent = await parents.add(1);
    const worker = new RawWorker(client, "q");
    const { jobs: [child], keepsResults } = await worker.poll();
    const afterwards = await worker.report(child, returning("secret"));
    assertEquals([keepsResults, afterwards.keepsResults], [true, false]);
    assertEquals((await parent.result())[0].result, "secret");
    await wait(1_000);
    const [outcome] = await messagesIn(client, "outcomes");
    assertEquals([storedResults(world)[0].value, JSON.parse(outcome).result], [null, null]);
    await parentWorker.stop();
  }));

Deno.test("a queue that ceases to keep results deletes their values", () =>
  smallScenario(async (world) => {
    const { client } = world;
    const job = await client.queue("q", { history: false }).add(1, { id: "a" });
    const worker = new RawWorker(client, "q");
    await worker.report(await worker.take(), returning("secret"));
    assertEquals(await job.result(), "secret");
    await client.jobs("q").configure({ keepResultsMs: 0 });
    const stored = storedResults(world).map(({ id, outcome, value }) => [id, outcome, value]);
    assertEquals(stored, [["a", "done", null]]);
  }));

Deno.test("a backup keeps the outcomes, and the ids of suspended jobs", async () => {
  const source = await World.start(1, { managers: 1, brokers: 1 });
  await source.settle((async () => {
    const queue = source.client.queue("q", NO_VALUES);
    const worker = queue.process((job) => job.id === "a" ? null : job.waitFor("go"));
    await untilState(await queue.add(1, { id: "a" }), "done");
    await untilState(await queue.add(1, { id: "b" }), "suspended");
    await worker.stop();
  })());
  const target = await World.restored(await source.backUp());
  const statusOf = (offset: number) =>
    target.settle(target.client.queue("q", NO_VALUES).job(`q/0/${offset}`).status());
  const restored = [await statusOf(0), await statusOf(1)].map(({ id, state }) => [id, state]);
  assertEquals(restored, [["a", "done"], ["b", "suspended"]]);
});

Deno.test("a lease keeps the key of its job, but not its message beyond a sweep", async () => {
  const world = filled(2, { steps: true, keepResultsMs: 0 });
  world.createGroup();
  const jobs = await new TestWorker(world, "w").take(2, { knowsSteps: true });
  const { leaseKeys } = world.leader.steps;
  const sources = () => [...world.leader.workersOf("g")[0].jobs].map((one) => one.keySource);
  const keys = jobs.map((job) => idempotencyKeyOf("g", job));
  assertEquals([leaseKeys.keyOf(jobs[0]), sources()], [keys[0], [keys[0], jobs[1]]]);
  await world.runTo(world.clock.monotonicMs() + 2_000);
  assertEquals(sources(), keys);
});

Deno.test("an index of thousands of ranges finds each of them, in any order of changes", () => {
  const random = new Prng(1);
  const shuffled = (items) =>
    items.map((item) => [random.below(1e9), item]).sort(([a], [b]) => a - b).map(([, item]) =>
      item
    );
  const ranges = Array.from({ length: 3_000 }, (_, at) => (
    { sharePartition: 1, offset: 3 * at, count: 2, id: null }
  ));
  const index = new RangeIndex();
  for (const range of shuffled(ranges)) index.add(range);
  const removed = new Set([...ranges.slice(0, 1_000), ...shuffled(ranges).slice(0, 1_000)]);
  for (const range of removed) index.remove(range);
  assertEquals(index.of(1), ranges.filter((range) => !removed.has(range)));
  for (const range of ranges) {
    assert(index.get(1, range.offset + 1) === (removed.has(range) ? undefined : range));
    assertEquals(index.get(1, range.offset + 2), undefined);
  }
});
