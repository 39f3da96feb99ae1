/** A new coordinator adopts the earmarked jobs of its predecessor, and starts none of them twice. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { EarmarkTable } from "../../../../lib/partition/earmark_table.ts";
import { EXPIRES_HEADER } from "../../../../lib/protocol/mod.ts";
import { resultOf } from "../work_world.ts";
import { EarmarkWorld, QUEUE } from "./earmark_world.ts";

/** Returns a world whose coordinator has sent job 0 to the worker `a`, and has then failed. */
async function afterLostEntry(settings = {}) {
  const world = await EarmarkWorld.start(settings);
  const poll = await world.poll("a", 1);
  await world.add();
  world.newLeader();
  return { world, job: poll.response.jobs[0] };
}

Deno.test("earmarks: a successor gives a started job to no other worker, and takes its outcome", async () => {
  const { world, job } = await afterLostEntry();
  const other = await world.poll("b", 1);
  const { lost } = await world.settle(world.send("a", { leased: [job] }));
  await world.run(1_000);
  assertEquals([lost, other.offsets, world.jobs.at(0).attempts], [[], null, 1]);
  await world.settle(world.send("a", { results: [resultOf(job, "done")] }));
  assertEquals(world.jobs.oldestOpen, 1);
});

for (const hasArrived of [true, false]) {
  const outcome = hasArrived ? "keeps a job that has arrived" : "releases a job that has not";
  Deno.test(`earmarks: a successor asks for the worker's list, and ${outcome}`, async () => {
    const { world, job } = await afterLostEntry();
    const first = await world.poll("a", hasArrived ? 2 : 1);
    await world.run(500);
    const { listAbove } = first.response;
    assertEquals([first.offsets, listAbove], [[], world.earmarks.list()[0].lastSequence]);
    const second = await world.poll("a", listAbove + 1, { leased: hasArrived ? [job] : [] });
    await world.run(500);
    assertEquals(second.response.jobs.map(({ attempt }) => attempt), hasArrived ? [] : [1]);
    assertEquals([second.response.listAbove, world.jobs.at(0).state], [0, "leased"]);
  });
}

Deno.test("earmarks: a worker that leaves is asked for its list, which releases an unsent job", async () => {
  const { world } = await afterLostEntry();
  const { listAbove } = await world.settle(world.send("a", { sequence: 2, leased: [] }));
  await world.settle(world.send("a", { sequence: listAbove + 1, leased: [] }));
  assertEquals([world.jobs.at(0).state, world.jobs.at(0).attempts], ["waiting", 0]);
});

Deno.test("earmarks: a request that an earmark covers neither gets nor releases its job", async () => {
  for (const back of [0, 5]) {
    const { world } = await afterLostEntry();
    await world.run(1_000);
    world.newLeader();
    const sequence = world.earmarks.list()[0].lastSequence - back;
    const poll = await world.poll("a", sequence, { leased: [] });
    await world.run(500);
    assertEquals([poll.offsets, world.jobs.at(0).state], [[], "leased"]);
  }
});

Deno.test("earmarks: a delayed list does not release a job that its worker has renewed", async () => {
  const { world, job } = await afterLostEntry();
  await world.settle(world.send("a", { leased: [job] }));
  await world.poll("a", 1, { leased: [], maxJobs: 0 });
  await world.run(500);
  assertEquals(world.jobs.at(0).state, "leased");
});

Deno.test("earmarks: a deposed coordinator sends nothing above the earmark's sequence numbers", async () => {
  const world = await EarmarkWorld.start();
  await world.poll("a", 1);
  await world.delayScan();
  const hear = world.append()({ isHeard: false });
  const poll = await world.poll("a", world.earmarks.list()[0].lastSequence + 1);
  hear();
  await world.run(1);
  assertEquals(poll.offsets, null);
});

Deno.test("earmarks: the fence voids the earmarks of a deposed coordinator", async () => {
  const world = await EarmarkWorld.start();
  const stale = await world.poll("a", 1);
  const commit = world.append();
  world.depose();
  const current = await world.poll("b", 1);
  await world.run(50);
  commit();
  await world.run(500);
  assertEquals([stale.offsets, current.offsets], [null, [0]]);
});

Deno.test("earmarks: a pause waits for the jobs that have started", async () => {
  const { world } = await afterLostEntry();
  await world.settle(world.leader.registration.setPaused(QUEUE, true));
  world.newLeader();
  await world.run(1_000);
  assertEquals(world.jobs.at(0).state, "leased");
});

Deno.test("earmarks: a successor adopts no job behind one without an earmark", async () => {
  const world = await EarmarkWorld.start();
  await world.poll("a", 1);
  for (const commit of [world.append({ [EXPIRES_HEADER]: `${2 ** 45}` }), world.append()]) commit();
  world.newLeader();
  await world.run(1_000);
  assertEquals([world.earmarks.list().length, world.jobs.count("waiting")], [1, 2]);
});

Deno.test("earmarks: the job of a dead worker returns, however late the fence is", async () => {
  const { world } = await afterLostEntry({ leaseMs: 1_000 });
  world.refusesFences = true;
  await world.run(10_000);
  world.refusesFences = false;
  await world.until("the job is adopted", () => world.jobs.next === 1);
  await world.run(3_000);
  assertEquals(world.jobs.at(0).state, "waiting");
});

Deno.test("earmarks: without a fence, admitted jobs run, and the queue can be deleted", async () => {
  const world = await EarmarkWorld.start();
  await world.add();
  await world.run(3_000);
  world.refusesFences = true;
  world.newLeader();
  await world.add();
  const poll = await world.poll("a", 1);
  await world.run(1_000);
  assertEquals(poll.offsets, [0]);
  await world.settle(world.send("a", { results: [resultOf(poll.response.jobs[0], "done")] }));
  const pausing = world.leader.registration.setPaused(QUEUE, true);
  await assertRejects(() => world.settle(pausing), Error, "which jobs have started. Try again");
  assert(await world.settle(world.leader.delete(QUEUE)));
});

Deno.test("earmarks: a failover writes nothing to a queue without workers and new jobs", async () => {
  const world = await EarmarkWorld.start();
  world.newLeader();
  await world.run(10_000);
  assert(world.earmarks.isEmpty);
});

Deno.test("earmarks: a partition keeps them in snapshots until they are admitted", () => {
  const table = new EarmarkTable();
  const begin = (index, admittedTo = 0) => {
    const worker = { worker: "a", lastSequence: 9, delivery: 5 };
    table.begin({ reign: 2, sharePartition: 1, ...worker, admittedTo }, index);
  };
  begin(1);
  table.onAppended(2, 0, 3);
  // A new leader has replaced the batch of this earmark with its first entry.
  begin(3);
  table.onAppended(5, 3, 1);
  begin(6, 2);
  const restored = EarmarkTable.restore(table.store());
  restored.onAppended(7, 4, 1);
  restored.fence(1);
  restored.begin({ reign: 1, sharePartition: 1, admittedTo: 9 }, 8);
  assertEquals(restored.list().map(({ from, to }) => [from, to]), [[0, 3], [4, 5]]);
  begin(7, 3);
  assertEquals(table.list(), []);
});
