/** These tests cover the concurrency limit, rate limit, pause and timeout of a work group. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TIMEOUT_GRACE_MS } from "../../../lib/coordinator/jobs/failures/job_timeouts.ts";
import {
  type LimitsUpdate,
  type SettingsUpdate,
  UNCHANGED_LIMITS,
  UNCHANGED_SETTINGS,
  type WorkJob,
} from "../../../lib/protocol/mod.ts";
import { ask, filled, resultOf, TAKE, type WorkWorld } from "./work_world.ts";

function configure(
  world: WorkWorld,
  limits: Partial<LimitsUpdate>,
  settings: Partial<SettingsUpdate> = {},
) {
  return world.settle(world.leader.registration.configure({
    ...{ raftGroupId: "home", epoch: 1, group: "g", topics: ["jobs"] },
    settings: { ...UNCHANGED_SETTINGS, ...settings },
    limits: { ...UNCHANGED_LIMITS, ...limits },
  }));
}

/** Runs a worker that finishes each job at once, and records when it receives each. */
async function drain(
  world: WorkWorld,
  worker: string,
  times: number[],
  untilMs = 30_000,
): Promise<void> {
  let jobs: readonly WorkJob[] = [];
  for (let sequence = 1; world.nowMs < untilMs; sequence += 1) {
    const results = jobs.map((job) => resultOf(job, "done"));
    ({ jobs } = await world.call(worker, { ...TAKE, maxWaitMs: 10_000, sequence, results })
      .catch(() => ({ jobs: [] })));
    times.push(...jobs.map(() => world.nowMs));
  }
}

Deno.test("limits: concurrency counts all workers and partitions, and survives a failover", async () => {
  const world = filled(5, {}, 2);
  for (let at = 0; at < 5; at += 1) world.produce(1);
  await configure(world, { concurrency: { limit: 3 } });
  await world.run(200);
  const request = { ...TAKE, maxJobs: 2 };
  const responses = await world.settle(
    Promise.all(["a", "b", "c"].map((id) => world.call(id, request))),
  );
  assertEquals(responses.map(({ jobs }) => jobs.length).sort(), [0, 1, 2]);
  world.newLeader();
  assertEquals(await ask(world, "d", TAKE), []);
  const waiting = world.call("e", { ...TAKE, maxWaitMs: 10_000 });
  await world.run(110);
  const startMs = world.nowMs;
  await ask(world, "a", { results: [resultOf(responses.flatMap(({ jobs }) => jobs)[0], "done")] });
  assertEquals((await world.settle(waiting)).jobs.length, 1);
  assert(world.nowMs - startMs < 20, "the free slot is used without waiting for a timer");
});

Deno.test("limits: a limited group delivers only jobs that start at once", async () => {
  for (const limits of [{ concurrency: { limit: 50 } }, { rate: { limit: 50, periodMs: 1_000 } }]) {
    const world = filled(5);
    await configure(world, limits);
    const prefetching = await world.settle(world.call("a", { ...TAKE, immediate: 0 }));
    assertEquals([prefetching.jobs, prefetching.mayPrefetch], [[], false]);
    assert(world.nowMs < TAKE.maxWaitMs, "a worker that only prefetches is told at once");
    assertEquals((await ask(world, "b", { ...TAKE, immediate: 2 })).length, 2);
  }
});

Deno.test("limits: a pause is idempotent, outlasts a worker's settings, and restores the concurrency", async () => {
  const world = filled(5, { retries: 3 });
  const setPaused = (isPaused: boolean) =>
    world.settle(world.leader.registration.setPaused("g", isPaused));
  await configure(world, { concurrency: { limit: 2 } });
  await configure(world, { concurrency: { limit: 0 } });
  await setPaused(true);
  world.newLeader();
  const waiting = world.call("a", { ...TAKE, maxWaitMs: 10_000 });
  await world.run(3_000);
  assertEquals([world.table().count("leased"), world.machine.group("g")!.settings.retries], [0, 3]);
  await setPaused(false);
  await setPaused(false);
  assertEquals((await world.settle(waiting, 100)).jobs.length, 2);
});

Deno.test("limits: a limit that is set during a pause takes effect when the group is resumed", async () => {
  for (const [limit, expected] of [[3, 3], [null, 5]]) {
    const world = filled(5);
    await configure(world, { concurrency: { limit: 2 } });
    await world.settle(world.leader.registration.setPaused("g", true));
    world.newLeader();
    await configure(world, { concurrency: { limit: 0 } });
    await configure(world, { concurrency: { limit } });
    assertEquals(await ask(world, "a", TAKE), []);
    await world.settle(world.leader.registration.setPaused("g", false));
    assertEquals((await ask(world, "b", TAKE)).length, expected);
  }
});

Deno.test("limits: a concurrency of 0 ends with the next limit", async () => {
  const world = filled(5);
  await configure(world, {});
  for (const isPaused of [true, false]) {
    await world.settle(world.leader.registration.setPaused("g", isPaused));
  }
  for (const limit of [0, 2]) await configure(world, { concurrency: { limit } });
  assertEquals((await ask(world, "a", TAKE)).length, 2);
});

Deno.test("limits: a cancelled job keeps its slot for as long as its worker may run it", async () => {
  for (const ending of ["renewal", "outcome", "silence"]) {
    const world = filled(2, { leaseMs: 5_000 });
    await configure(world, { concurrency: { limit: 1 } });
    const [job] = await ask(world, "a", TAKE);
    const [sharePartition] = world.machine.sharePartitionsOf("g");
    await world.settle(world.leader.changeJobs(sharePartition, "cancel", 0, 1));
    const waiting = world.call("b", { ...TAKE, maxWaitMs: 20_000 });
    await world.run(3_000);
    assertEquals(world.table().count("leased"), 0, ending);
    if (ending === "renewal") await ask(world, "a", { leased: [job] });
    if (ending === "outcome") await ask(world, "a", { results: [resultOf(job, "done")] });
    await world.run(ending === "silence" ? 2_200 : 20);
    assertEquals(world.table().count("leased"), 1, ending);
    assertEquals((await world.settle(waiting)).jobs.map(({ offset }) => offset), [1]);
  }
});

Deno.test("limits: no period has more starts than the rate allows, and the rate is reached", async () => {
  for (const [limit, periodMs] of [[10, 1_000], [1, 70], [3, 20]]) {
    const world = filled(1_000);
    await configure(world, { rate: { limit, periodMs } });
    const times: number[] = [];
    for (const worker of ["a", "b"]) void drain(world, worker, times);
    await world.run(5_000);
    // A response follows its decision by one commit, whose time varies slightly.
    assertEquals(times.filter((timeMs, at) => times[at + limit] - timeMs < periodMs - 2), []);
    assert(times.length >= 0.9 * limit * 5_000 / periodMs, `only ${times.length} jobs started`);
  }
});

for (const source of ["log", "snapshot"]) {
  Deno.test(`limits: a new coordinator continues the rate from the ${source}`, async () => {
    const world = filled(100);
    await configure(world, { rate: { limit: 4, periodMs: 40_000 } });
    const times: number[] = [];
    void drain(world, "a", times, 120_000);
    await world.run(1_000);
    for (const waitMs of [38_000, 15_000, 60_000]) {
      if (source === "snapshot") world.machine.restore(world.machine.snapshot());
      world.newLeader();
      await world.run(waitMs);
    }
    assertEquals(times.filter((timeMs, at) => times[at + 4] - timeMs < 40_000 - 2), []);
    assertEquals(times.length, 12);
  });
}

Deno.test("limits: a new coordinator does not wait if the rate has not been used", async () => {
  const world = filled(100);
  await configure(world, { rate: { limit: 1, periodMs: 3_600_000 } });
  world.newLeader();
  const times: number[] = [];
  void drain(world, "a", times);
  await world.run(1_000);
  assertEquals(times.length, 1);
});

Deno.test("limits: a new coordinator of level 9 starts without tokens, and a new rate applies at once", async () => {
  const world = filled(100);
  world.level = 9;
  await configure(world, { rate: { limit: 4, periodMs: 40_000 } });
  const times: number[] = [];
  void drain(world, "a", times);
  await world.run(1_000);
  assertEquals(times.length, 4);
  world.newLeader();
  await world.run(9_900);
  assertEquals(times.length, 4);
  await world.run(200);
  assertEquals(times.length, 5);
  await configure(world, { rate: { limit: 0, periodMs: 0 } });
  await world.run(1_000);
  assertEquals(times.length, 100);
});

Deno.test("limits: the coordinator fails an attempt that outlasts the timeout despite renewals", async () => {
  const world = filled(1, { retries: 1, backoffMs: 1_000 });
  await configure(world, { timeoutMs: 5_000 });
  const holdFor = async (jobs: readonly WorkJob[], forMs: number) => {
    await world.run(forMs);
    return (await world.settle(world.call("a", { leased: jobs }))).lost.length;
  };
  const { jobs, timeoutMs } = await world.settle(world.call("a", TAKE));
  assertEquals(timeoutMs, 5_000);
  assertEquals([await holdFor(jobs, 4_900 + TIMEOUT_GRACE_MS), await holdFor(jobs, 200)], [0, 1]);
  assertEquals(world.table().delayedAt(world.nowMs), 1);
  const again = await ask(world, "a", { ...TAKE, sequence: 2, maxWaitMs: 5_000 });
  await world.run(4_000);
  world.newLeader();
  assertEquals(
    [await holdFor(again, 0), await holdFor(again, 6_000), await holdFor(again, 1_200)],
    [0, 0, 1],
  );
  const errors = world.machine.failures.of(world.machine.sharePartitionsOf("g")[0], 0);
  assertEquals(errors.map(({ message }) => message), Array(2).fill("The job timed out after 5s"));
  assertEquals(world.table().count("dead"), 1);
});

Deno.test("limits: the timeout of a job counts from the last response that contained it", async () => {
  const world = filled(1, { retries: 1 });
  await configure(world, { timeoutMs: 5_000 });
  const lost = await ask(world, "a", { ...TAKE, sequence: 1 });
  await world.run(4_000);
  const jobs = await ask(world, "a", { ...TAKE, sequence: 1 });
  assertEquals([jobs.length, jobs], [1, lost]);
  const holdFor = async (forMs: number) => {
    await world.run(forMs);
    return (await world.settle(world.call("a", { leased: jobs }))).lost.length;
  };
  assertEquals([await holdFor(4_900 + TIMEOUT_GRACE_MS), await holdFor(200)], [0, 1]);
});

Deno.test("limits: a worker that keeps repeating its request loses the job after two timeouts", async () => {
  const world = filled(1, { retries: 0 });
  await configure(world, { timeoutMs: 5_000 });
  const counts: number[] = [];
  for (let second = 0; second < 14; second += 1) {
    counts.push((await ask(world, "a", { ...TAKE, sequence: 1 })).length);
    await world.run(1_010);
  }
  assertEquals(counts.join(""), "11111110000000");
  assertEquals(world.table().count("leased"), 0);
});

Deno.test("limits: unusable settings are refused, and a long backoff is honoured", async () => {
  const world = filled(0);
  const refusals: [Partial<LimitsUpdate>, Partial<SettingsUpdate>, string][] = [
    [{ timeoutMs: 2 ** 52 }, {}, "too long"],
    [{}, { backoffMs: Number.MAX_SAFE_INTEGER }, "too long"],
    [{ rate: { limit: 1, periodMs: 0 } }, {}, "period"],
    [{}, { leaseMs: 999 }, "at least 1s"],
    [{}, { longestBackoffMs: 10 }, "shorter than the first"],
    [{}, { deadLetters: "jobs" }, "its own dead-letter topic"],
    [{}, { deadLetters: "missing" }, "Cannot find"],
  ];
  for (const [limits, settings, text] of refusals) {
    await assertRejects(() => configure(world, limits, settings), Error, text);
  }
  assertEquals(world.machine.group("g"), undefined);
  await configure(world, {}, { backoffMs: 3_600_000 });
  assertEquals(world.machine.group("g")!.settings.longestBackoffMs, 3_600_000);
});
