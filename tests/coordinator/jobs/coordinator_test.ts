/**
 * These tests check how the coordinator of work groups delivers jobs, including under random
 * failures of workers and leaders.
 */

import { assert, assertEquals } from "@std/assert";
import { equalBytes } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { PRIORITIES, type WorkJob, type WorkResult } from "../../../lib/protocol/jobs/work.ts";
import { ask, filled, resultOf, WorkWorld } from "./work_world.ts";

Deno.test("each job goes to one worker; a failed job is retried after its delay and finally becomes dead", async () => {
  const world = filled(5, { retries: 1, backoffMs: 1_000 });
  const first = await ask(world, "a", { sequence: 1, maxJobs: 3, maxWaitMs: 1_000 });
  const others = await ask(world, "b", { sequence: 1, maxJobs: 3, maxWaitMs: 1_000 });
  const offsets = [first, others].map((jobs) => jobs.map(({ offset }) => offset));
  assertEquals(offsets, [[0, 1, 2], [3, 4]]);
  // A retried request gets the same jobs.
  assertEquals(await ask(world, "a", { sequence: 1, maxJobs: 3 }), first);
  const results = first.map((job, at) => resultOf(job, at === 0 ? "retry" : "done"));
  const startMs = world.nowMs;
  const [again] = await ask(world, "a", { sequence: 2, maxJobs: 1, results, maxWaitMs: 5_000 });
  assertEquals([again.offset, again.attempt], [0, 2]);
  assert(world.nowMs - startMs >= 1_000);
  assertEquals([again, first[1]].map((job) => world.leader.recentDeliveries.of(job).length), [
    2,
    1,
  ]);
  await ask(world, "a", { results: [resultOf(again, "retry")] });
  const table = world.table();
  assertEquals([table.count("dead"), table.count("finished"), table.count("leased")], [1, 2, 2]);
});

Deno.test("jobs of an unresponsive worker go to others; those of a live one survive a leader change", async () => {
  const world = filled(2, { leaseMs: 10_000 });
  const [kept] = await ask(world, "alive", { sequence: 1, maxJobs: 1, maxWaitMs: 1_000 });
  await ask(world, "dead", { sequence: 1, maxJobs: 1, maxWaitMs: 1_000 });
  world.newLeader();
  for (let at = 0; at < 4; at += 1) {
    await world.run(3_000);
    await ask(world, "alive", { leased: [kept] });
  }
  const jobs = await ask(world, "other", { sequence: 1, maxJobs: 5, maxWaitMs: 5_000 });
  assertEquals(jobs.map(({ offset, attempt }) => [offset, attempt]), [[1, 1]]);
  const late = await ask(world, "alive", { results: [resultOf(kept, "done")] });
  assertEquals([late.length, world.table().first], [0, 1]);
});

Deno.test("a job whose message cannot be read for its retry is read again", async () => {
  const world = filled(1, { backoffMs: 100 });
  const [job] = await ask(world, "a", { sequence: 1, maxJobs: 1, maxWaitMs: 1_000 });
  world.failingReads = 3;
  const results = [resultOf(job, "retry")];
  const [again] = await ask(world, "a", { sequence: 2, maxJobs: 1, results, maxWaitMs: 10_000 });
  assertEquals([again?.offset, again?.attempt], [0, 2]);
});

Deno.test("a worker that holds no jobs and requests none has left, and gets no more jobs", async () => {
  const world = new WorkWorld();
  let late: readonly WorkJob[] | null = null;
  void world.call("a", { sequence: 1, maxJobs: 1, maxWaitMs: 5_000 }).then(({ jobs }) =>
    late = jobs
  );
  await world.run(100);
  assertEquals(world.leader.workersOf("g").length, 1);
  await ask(world, "a", { leased: [] });
  assertEquals(world.leader.workersOf("g").length, 0);
  world.produce(0);
  await world.run(10_000);
  assertEquals([late, world.leader.workersOf("g").length], [[], 0]);
});

Deno.test("a reset restarts a group in a partition, or removes the partition", () => {
  const world = new WorkWorld();
  const partitionRef = { topic: "jobs", partition: 0, raftGroupId: "p/1/0" };
  const first = () => world.machine.group("g")?.sharePartitions.get("p/1/0")?.table.first;
  world.apply({ kind: "set_group", group: "g", settings: DEFAULT_WORK_SETTINGS });
  world.apply({ kind: "begin", group: "g", partitions: [{ ...partitionRef, offset: 5 }] });
  world.apply({ kind: "reset", group: "g", partitionRefs: [{ ...partitionRef, offset: 2 }] });
  assertEquals(first(), 2);
  world.apply({ kind: "reset", group: "g", partitionRefs: [{ ...partitionRef, offset: null }] });
  assertEquals(first(), undefined);
});

Deno.test("a message that is read while an entry is in flight is delivered after that entry", async () => {
  const world = filled(1);
  const [job] = await ask(world, "a", { sequence: 1, maxJobs: 1, maxWaitMs: 1_000 });
  const waits = ask(world, "b", { sequence: 1, maxJobs: 1, maxWaitMs: 10_000 });
  await world.run(100);
  world.entryMs = 50;
  void world.call("a", { results: [resultOf(job, "done")] });
  world.clock.after(10, () => world.produce(0));
  const startMs = world.nowMs;
  assertEquals((await waits).length, 1);
  assert(world.nowMs - startMs < 200);
});

Deno.test("a job goes to another worker if its worker dies after a long wait for it", async () => {
  const world = new WorkWorld({ leaseMs: 2_000 });
  const waits = ask(world, "dies", { sequence: 1, maxJobs: 1, maxWaitMs: 10_000 });
  world.clock.after(5_000, () => world.produce(0));
  assertEquals((await waits).length, 1);
  const [job] = await ask(world, "lives", { sequence: 1, maxJobs: 1, maxWaitMs: 30_000 });
  assertEquals([job?.offset, job?.attempt], [0, 2]);
});

Deno.test("a delayed or expired message is not delivered, and blocks no other", async () => {
  const world = new WorkWorld();
  world.produce(0, null, { "trilog-not-before": "5000" });
  world.produce(0, null, { "trilog-expires": "1" });
  world.produce(0);
  const [job] = await ask(world, "a", { sequence: 1, maxJobs: 9, maxWaitMs: 1_000 });
  assertEquals(job.offset, 2);
  const [delayed] = await ask(world, "a", { sequence: 2, maxJobs: 9, maxWaitMs: 10_000 });
  assertEquals([delayed.offset, delayed.attempt, world.nowMs >= 5_000], [0, 1, true]);
});

interface Delivered {
  readonly worker: string;
  /** The time of the worker's last contact, from which it considers its lease to run. */
  lastContactMs: number;
  readonly job: WorkJob;
}

/**
 * Runs workers that fail, stall and die while leaders change, and checks every delivery.
 */
async function runWithFailures(seed: number, ordered: boolean): Promise<void> {
  const random = new Prng(seed);
  const leaseMs = 1_000;
  const settings = { leaseMs, ordered, retries: 50, backoffMs: 10, longestBackoffMs: 100 };
  const world = new WorkWorld(settings, 2);
  const keys = ["x", "y", "z", null];
  let calm = false;
  world.fault = () =>
    calm || !random.chance(0.02) ? "none" : random.chance(0.5) ? "lost" : "unanswered";
  const running = new Map<string, Delivered>();
  const done = new Set<string>();
  const deliver = (worker: string, job: WorkJob) => {
    const partitionRef = `${job.partition}/${job.offset}`;
    const other = running.get(partitionRef);
    const isTaken = other !== undefined && world.nowMs - other.lastContactMs < leaseMs;
    assert(!isTaken, `${partitionRef} is with ${other?.worker} and ${worker} (seed ${seed})`);
    const overtakes = ordered && world.topic[job.partition].slice(0, job.offset)
      .filter(({ key }) => key !== null && job.key !== null && equalBytes(key, job.key))
      .some(({ offset }) => !done.has(`${job.partition}/${offset}`));
    assert(!overtakes, `${partitionRef} overtakes an earlier job of its key (seed ${seed})`);
    running.set(partitionRef, { worker, lastContactMs: world.nowMs, job });
  };
  const work = async (name: string) => {
    // The outcomes that the worker has reported and no leader has confirmed.
    const results: WorkResult[] = [];
    for (let sequence = 1; sequence < 1_000 && !stopped; sequence += 1) {
      const leased = [...running.entries()].filter(([, one]) => one.worker === name);
      for (const [partitionRef, { job }] of leased) {
        const isDone = random.chance(calm ? 1 : 0.7);
        results.push(resultOf(job, isDone ? "done" : random.chance(0.5) ? "retry" : "release"));
        if (isDone) done.add(partitionRef);
        running.delete(partitionRef);
      }
      // A worker retries its request until it is answered, or until it considers its jobs lost.
      for (let attempts = 0; attempts < 20; attempts += 1) {
        try {
          const maxJobs = 1 + random.below(4);
          const { jobs } = await world.call(name, {
            leased: [],
            sequence,
            maxJobs,
            immediate: 1,
            results,
            maxWaitMs: 200,
          });
          results.length = 0;
          for (const job of jobs) deliver(name, job);
          break;
        } catch (thrown) {
          const { code, message } = toTrilogError(thrown);
          assert(code === "not_leader" || code === "outcome_unknown", message);
          await sleep(world.clock, 20);
        }
      }
      if (!calm && random.chance(0.03)) return; // The worker is killed while it holds jobs.
      await sleep(world.clock, random.below(50));
    }
  };
  let stopped = false;
  let born = 0;
  const workers = new Set<string>();
  const hire = () => {
    const name = `w${born += 1}`;
    workers.add(name);
    void work(name).finally(() => workers.delete(name));
  };
  const total = 150;
  for (let at = 0; at < total; at += 1) {
    world.clock.after(random.below(5_000), () => {
      world.produce(at % 2, keys[random.below(4)], { "trilog-priority": random.pick(PRIORITIES) });
    });
  }
  for (let step = 0; step < 400; step += 1) {
    calm = step >= 100;
    while (workers.size < 4) hire();
    await world.run(100);
    if (!calm && random.chance(0.05)) world.newLeader();
  }
  stopped = true;
  await world.run(5_000);
  const [first, second] = world.machine.sharePartitionsOf("g").map(({ table }) =>
    table.count("finished")
  );
  assertEquals(first + second, total, `seed ${seed}`);
  const snapshot = world.machine.snapshot();
  world.machine.restore(snapshot);
  assertEquals(world.machine.snapshot(), snapshot);
  world.leader.stop();
}

Deno.test("every job is finished, none has two workers, whoever dies", async () => {
  for (let seed = 1; seed <= 6; seed += 1) await runWithFailures(seed, false);
});

Deno.test("jobs of a key are done in order, whoever dies", async () => {
  for (let seed = 1; seed <= 6; seed += 1) await runWithFailures(seed, true);
});
