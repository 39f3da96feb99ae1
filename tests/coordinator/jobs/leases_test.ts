/**
 * These tests check leases while a group's lease length changes, and the keys that running jobs of
 * ordered groups hold.
 */

import { assertEquals } from "@std/assert";
import { UNCHANGED_SETTINGS, type WorkJob } from "../../../lib/protocol/jobs/work.ts";
import { findTables } from "../../verify/year/measurement.ts";
import { ask, filled, offsetsOf, resultOf, TAKE, WorkWorld } from "./work_world.ts";

const LONG_MS = 20_000;
const SHORT_MS = 2_000;
/** A request for jobs that changes no setting. */
const POLL = { ...TAKE, settings: UNCHANGED_SETTINGS };

function setLease(world: WorkWorld, leaseMs: number): Promise<unknown> {
  return ask(world, "admin", { topics: [], settings: { ...UNCHANGED_SETTINGS, leaseMs } });
}

function statesOf(world: WorkWorld, jobs: readonly WorkJob[]) {
  return jobs.map(({ offset }) => world.table().at(offset)?.state ?? "finished");
}

Deno.test("a lease keeps the length that its worker received, and new deliveries get the new one", async () => {
  const world = filled(2, { leaseMs: LONG_MS });
  const [old] = await ask(world, "a", { ...TAKE, maxJobs: 1 });
  await setLease(world, SHORT_MS);
  const [fresh] = await ask(world, "b", POLL);
  await world.run(LONG_MS - 1_000);
  assertEquals(statesOf(world, [old, fresh]), ["leased", "waiting"]);
  await world.run(2_000);
  assertEquals(statesOf(world, [old]), ["waiting"]);
});

Deno.test("a shorter lease applies only to the job that is renewed, as HTTP clients expect", async () => {
  const world = filled(3, { leaseMs: LONG_MS });
  const [done, renewed, untouched] = await ask(world, "a", TAKE);
  await setLease(world, SHORT_MS);
  await ask(world, "a", { results: [resultOf(done, "done")], leased: [] });
  assertEquals((await world.settle(world.call("a", { leased: [renewed] }))).leaseMs, SHORT_MS);
  await world.run(2 * SHORT_MS);
  assertEquals(statesOf(world, [renewed, untouched]), ["waiting", "leased"]);
  await world.run(LONG_MS);
  assertEquals([statesOf(world, [untouched]), world.leader.workersOf("g")], [["waiting"], []]);
});

Deno.test("a longer lease in any response applies to all jobs of the worker", async () => {
  const world = filled(2, { leaseMs: SHORT_MS });
  const [done, running] = await ask(world, "a", TAKE);
  await setLease(world, LONG_MS);
  await ask(world, "a", { results: [resultOf(done, "done")] });
  await world.run(LONG_MS - 1_000);
  assertEquals(statesOf(world, [running]), ["leased"]);
});

Deno.test("a retried request is answered with the current lease length", async () => {
  const world = filled(1, { leaseMs: LONG_MS });
  const jobs = await ask(world, "a", TAKE);
  await setLease(world, SHORT_MS);
  await ask(world, "a", { leased: jobs });
  assertEquals(await world.settle(world.call("a", TAKE)), {
    jobs,
    leaseMs: SHORT_MS,
    lost: [],
    timeoutMs: 0,
    mayPrefetch: true,
    ...{ dead: null, keepsResults: false, retries: 12, refused: null, isEarly: false, log: null },
    highestSequence: 0,
    isFair: false,
    warning: null,
    storesLargeValues: false,
    hasUnseenDeaths: false,
    guardsLibraryEntries: false,
    cancelling: null,
    listAbove: 0,
  });
});

Deno.test("every new coordinator waits for the longest lease that a running job may have", async () => {
  const world = filled(1, { leaseMs: LONG_MS });
  const jobs = await ask(world, "a", TAKE);
  await setLease(world, 2 * SHORT_MS);
  await setLease(world, SHORT_MS);
  for (const _ of [1, 2]) {
    await world.run(3_000);
    world.machine.restore(world.machine.snapshot());
    world.newLeader();
  }
  await world.run(LONG_MS - 1_000);
  assertEquals(statesOf(world, jobs), ["leased"]);
  await world.run(2_000);
  assertEquals(statesOf(world, jobs), ["waiting"]);
});

Deno.test("a group forgets a former lease length once no running job has it", async () => {
  const world = filled(1, { leaseMs: LONG_MS });
  const jobs = await ask(world, "a", TAKE);
  await setLease(world, SHORT_MS);
  await ask(world, "a", { leased: jobs });
  await world.run(1_500);
  world.newLeader();
  await world.run(SHORT_MS + 500);
  assertEquals(statesOf(world, jobs), ["waiting"]);
});

/** Returns an ordered group with two jobs of one key. */
function twoOfOneKey(): WorkWorld {
  const world = new WorkWorld({ ordered: true, leaseMs: 10_000, backoffMs: 0 });
  for (const _ of [1, 2]) world.produce(0, "k");
  return world;
}

Deno.test("a late done does not free a key while another worker runs the job", async () => {
  for (const failsOver of [false, true]) {
    const world = twoOfOneKey();
    const [expired] = await ask(world, "paused", TAKE);
    const [running] = await ask(world, "b", { ...TAKE, maxWaitMs: 20_000 });
    assertEquals([running.offset, running.attempt], [0, 2]);
    if (failsOver) world.newLeader();
    assertEquals(
      await ask(world, "paused", { ...TAKE, sequence: 2, results: [resultOf(expired, "done")] }),
      [],
    );
    const next = await ask(world, "b", {
      ...TAKE,
      sequence: 2,
      results: [resultOf(running, "done")],
    });
    assertEquals(offsetsOf(next), [1]);
  }
});

Deno.test("a late done finishes a job of an ordered group that no worker runs", async () => {
  const world = twoOfOneKey();
  const [expired] = await ask(world, "paused", TAKE);
  await world.run(11_000);
  const next = await ask(world, "paused", {
    ...TAKE,
    sequence: 2,
    results: [resultOf(expired, "done")],
  });
  assertEquals(offsetsOf(next), [1]);
});

Deno.test("after failover a running job keeps its key against an earlier job that was revived", async () => {
  const world = twoOfOneKey();
  const [dead] = await ask(world, "a", TAKE);
  const [running] = await ask(world, "a", {
    ...TAKE,
    sequence: 2,
    results: [resultOf(dead, "reject")],
  });
  await world.settle(world.leader.resolveDead("g", "revive"));
  world.newLeader();
  assertEquals(await ask(world, "b", TAKE), []);
  await ask(world, "a", { results: [resultOf(running, "done")] });
  assertEquals(offsetsOf(await ask(world, "b", { ...TAKE, sequence: 2 })), [0]);
});

Deno.test("after failover a running job keeps its key although its message was removed", async () => {
  const world = twoOfOneKey();
  const [running] = await ask(world, "a", TAKE);
  world.startOffset = 1;
  world.newLeader();
  assertEquals(await ask(world, "b", TAKE), []);
  const next = await ask(world, "a", {
    ...TAKE,
    sequence: 2,
    results: [resultOf(running, "done")],
  });
  assertEquals(offsetsOf(next), [1]);
});

Deno.test("a worker that leaves in the round in which its request is served gets no job", async () => {
  const world = filled(2);
  await ask(world, "a", { ...TAKE, maxJobs: 1 });
  await ask(world, "b", { sequence: 1 });
  const request = world.call("b", { ...TAKE, sequence: 2 });
  const left = world.call("b", { sequence: 3, leased: [] });
  const [{ jobs }] = await world.settle(Promise.all([request, left]));
  assertEquals(jobs, []);
  assertEquals(world.table().count("leased"), 1);
});

Deno.test("a worker that waits for longer than a lease is listed until it disconnects", async () => {
  const world = filled(0, { leaseMs: SHORT_MS });
  let isGone = false;
  const request = world.request("idle", { ...TAKE, maxWaitMs: LONG_MS });
  void world.leader.work(request, "host", () => isGone);
  for (const waitMs of [SHORT_MS / 2, 2 * SHORT_MS]) {
    await world.run(waitMs);
    assertEquals(world.leader.workersOf("g").map(({ id }) => id), ["idle"]);
  }
  isGone = true;
  assertEquals(world.leader.workersOf("g"), []);
});

Deno.test("the retry of a poll gets a job at once, whenever the first connection closes", async () => {
  for (const order of ["close job retry", "close retry job", "retry close job"]) {
    const world = filled(0);
    const request = world.request("a", { ...TAKE, sequence: 1, maxWaitMs: LONG_MS });
    const jobCounts = {};
    let isClosed = false;
    const poll = (name, isCancelled) =>
      world.leader.work(request, "host", isCancelled).then(({ jobs }) =>
        jobCounts[name] = jobs.length
      );
    const steps = {
      first: () => poll("first", () => isClosed),
      retry: () => poll("retry", () => false),
      close: () => isClosed = true,
      job: () => world.produce(0),
    };
    for (const step of ["first", ...order.split(" ")]) {
      steps[step]();
      await world.run(200);
    }
    assertEquals(jobCounts, { first: 0, retry: 1 }, order);
  }
});

Deno.test("a deleted group leaves no entry in the expiry of leases", async () => {
  const world = filled(0, { leaseMs: SHORT_MS });
  const entries = () => findTables([world.leader]).get("LeaseExpiry.orphans")!.entries;
  await ask(world, "a", TAKE);
  await world.run(3 * SHORT_MS);
  assertEquals(entries(), 1);
  await world.settle(world.leader.delete("g"));
  assertEquals(entries(), 0);
});
