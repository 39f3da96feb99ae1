/** These tests check the jobs whose delivery a leader has committed, but may never have sent. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { findTables } from "../../verify/year/measurement.ts";
import { ask, filled, offsetsOf, resultOf, TAKE } from "./work_world.ts";

const LEASE_MS = 20_000;

/** Returns a world whose leader has changed after it delivered `count` jobs to the worker `a`. */
async function afterFailover(count = 2, settings = {}) {
  const world = filled(count, { leaseMs: LEASE_MS, ...settings });
  world.pageRecords = count;
  const jobs = await ask(world, "a", TAKE);
  assertEquals(jobs.length, count);
  world.newLeader();
  return { world, jobs };
}

for (const settings of [{}, { ordered: true }, { concurrency: 20 }]) {
  Deno.test(`a retry gets the same jobs from the next leader with ${JSON.stringify(settings)}`, async () => {
    const { world, jobs } = await afterFailover(20, settings);
    world.pageRecords = 7;
    world.produce(0);
    assertEquals(await ask(world, "a", TAKE), jobs);
    world.newLeader();
    assertEquals(await ask(world, "a", TAKE), jobs);
    assertEquals(world.leader.workersOf("g")[0].jobs.size, 20);
  });
}

Deno.test("a retry gets the jobs of an entry that only seemed to fail", async () => {
  const world = filled(2);
  world.createGroup();
  await world.counts();
  world.fault = () => "unanswered";
  await assertRejects(() => ask(world, "a", TAKE));
  world.fault = () => "none";
  assertEquals(world.table().at(0).state, "leased");
  assertEquals((await ask(world, "a", TAKE)).map(({ attempt }) => attempt), [1, 1]);
});

Deno.test("a retry fails while its messages are unreadable or its leader is cut off", async () => {
  const { world, jobs } = await afterFailover();
  world.unreadablePartition = 0;
  assertEquals((await assertRejects(() => ask(world, "a", TAKE))).code, "unavailable");
  Object.assign(world, { unreadablePartition: null, isCutOff: true });
  assertEquals((await assertRejects(() => ask(world, "a", TAKE))).code, "not_leader");
  world.isCutOff = false;
  assertEquals(await ask(world, "a", TAKE), jobs);
});

Deno.test("a later request releases the jobs that its list omits, and they lose nothing", async () => {
  const { world, jobs: [held, lost] } = await afterFailover();
  const again = await ask(world, "a", { ...TAKE, sequence: 2, leased: [held] });
  assertEquals(again.map((job) => [job.offset, job.attempt, job.isSuspect]), [[
    lost.offset,
    1,
    false,
  ]]);
});

Deno.test("no other request takes running jobs from their worker", async () => {
  const { world, jobs } = await afterFailover();
  const requests = [
    ["a", { ...TAKE, leased: [] }],
    ["a", { ...TAKE, sequence: 2 }],
    ["a", { leased: [] }],
    ["a", { sequence: 2, leased: [], topics: [] }],
    ["b", { ...TAKE, sequence: 2, leased: [] }],
  ];
  for (const [worker, request] of requests) {
    await ask(world, worker, request);
    assertEquals(offsetsOf(await ask(world, "c", TAKE)), []);
    assertEquals(world.table().at(0).deliveryId, jobs[0].delivery);
    world.newLeader();
  }
});

Deno.test("the requests of workers that have finished their jobs are forgotten", async () => {
  const { world, jobs } = await afterFailover();
  for (let count = 0; count < 50; count += 1) {
    world.produce(0);
    const [job] = await ask(world, `w${count}`, TAKE);
    await ask(world, `w${count}`, { results: [resultOf(job, "done")] });
  }
  assert(findTables([world.machine]).get("ServedRequests.byWorker").entries < 20);
  assertEquals(await ask(world, "a", TAKE), jobs);
});

Deno.test("while leaders keep changing, a silent worker loses its job and a live one does not", async () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const random = new Prng(seed);
    const { world, jobs: [renewed, silent] } = await afterFailover();
    const isLeased = ({ offset }) => world.table().at(offset).state === "leased";
    for (let second = 1, termEnd = 3; second <= 90; second += 1) {
      await world.run(1_000);
      if (second * 1_000 < LEASE_MS) assert(isLeased(silent));
      const renews = second % 15 === 0;
      if (renews) await ask(world, "a", { leased: [renewed] });
      if (second < termEnd && !renews) continue;
      termEnd = second + 3 + 5 * random.next();
      world.machine.restore(world.machine.snapshot());
      world.newLeader();
    }
    assertEquals([isLeased(renewed), isLeased(silent)], [true, false], `seed ${seed}`);
  }
});

Deno.test("the next leader releases no running job because of a list that is older than it", async () => {
  const { world, jobs } = await afterFailover();
  world.produce(0);
  const [later] = await ask(world, "a", { ...TAKE, sequence: 3 });
  world.newLeader();
  await ask(world, "a", { leased: [...jobs, later] });
  for (const sequence of [2, 3]) {
    assertEquals(offsetsOf(await ask(world, "a", { ...TAKE, sequence, leased: jobs })), []);
  }
  assertEquals(offsetsOf(await ask(world, "b", TAKE)), []);
});

Deno.test("a delayed request does not displace the jobs of a later one", async () => {
  const { world } = await afterFailover();
  world.produce(0);
  const lost = await ask(world, "a", { ...TAKE, sequence: 3 });
  world.newLeader();
  world.produce(0);
  await ask(world, "a", { ...TAKE, sequence: 2 });
  assertEquals(await ask(world, "a", { ...TAKE, sequence: 3 }), lost);
});
