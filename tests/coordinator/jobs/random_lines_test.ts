/**
 * This test runs random jobs, outcomes and faults through a group with the setting `perKey`. It
 * compares the leader's counts with those of the tables and the topic. `LINE_SEEDS` sets the runs.
 */

import { assert, assertEquals } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { FairWorld } from "./fair_world.ts";
import { TestWorker } from "./work_world.ts";

const SEEDS = Number(Deno.env.get("LINE_SEEDS") ?? 8);
const KEYS = ["a", "a", "a", "b", "c", "d", null];

/** Returns the waiting and running jobs of each key, from the tables and the topic. */
function rebuilt(world: FairWorld) {
  const counts = new Map<string | null, [waiting: number, running: number]>();
  for (const { partition, table } of world.machine.sharePartitionsOf("g")) {
    for (const { from, to, state, dueAtMs } of table.listIn(["waiting", "leased"])) {
      if (dueAtMs > Math.round(world.clock.monotonicMs())) continue;
      for (const { key } of world.topic[partition].slice(from, to)) {
        counts.getOrInsert(key && textOf(key), [0, 0])[Number(state === "leased")] += 1;
      }
    }
  }
  return counts;
}

function addJobs(world: FairWorld, random: Prng): void {
  const headers: Record<string, string> = {};
  if (random.chance(0.3)) headers["trilog-priority"] = random.pick(["high", "low"]);
  const later = () => String(Math.round(world.clock.monotonicMs()) + random.below(40_000));
  if (random.chance(0.2)) headers["trilog-not-before"] = later();
  if (random.chance(0.1)) headers["trilog-expires"] = later();
  world.add(random.pick(KEYS), random.between(1, 8), random.below(world.topic.length), headers);
}

/** Makes a worker assert that no key exceeds its rate within one leadership. */
function checkRate(world: FairWorld, worker: TestWorker, { limit, periodMs }): void {
  const take = worker.take.bind(worker);
  const requestTimes = new Map<string, number[]>();
  worker.take = async (...request) => {
    const requestedMs = world.nowMs;
    const jobs = await take(...request);
    for (const { key } of jobs.filter(({ key }) => key !== null)) {
      const times = requestTimes.getOrInsert(`${world.term} ${textOf(key!)}`, []);
      assert(world.nowMs - (times.at(-limit) ?? -Infinity) >= periodMs, "a key exceeds its rate");
      times.push(requestedMs);
    }
    return jobs;
  };
}

async function runSeed(seed: number): Promise<void> {
  const random = new Prng(seed);
  const concurrency = random.pick([null, 1, 2]);
  const rate = random.pick([null, { limit: 3, periodMs: 500 }]);
  const backoffMs = random.pick([100, 25_000]);
  const settings = { backoffMs, longestBackoffMs: backoffMs, retries: 2, leaseMs: 5_000 };
  const world = new FairWorld({ concurrency, rate }, random.between(1, 3), settings);
  world.pageRecords = random.pick([2, 500]);
  if (random.chance(0.5)) world.limits.lineBytes = random.pick([1, 2_000, 6_000]);
  if (random.chance(0.3)) Object.assign(world.limits, { windowRanges: 2, windowBytes: 256 });
  const check = world.afterRound;
  let excess = "";
  world.afterRound = (coordinator) => {
    check(coordinator);
    for (const [key, [, running]] of rebuilt(world)) {
      if (key !== null && running > (concurrency ?? Infinity)) excess = key;
    }
  };
  const worker = new TestWorker(world, "w");
  if (rate !== null) checkRate(world, worker, rate);
  const held = [];
  const outcome = () => random.pick(["done", "done", "retry", "release", "reject"]);
  const [owner] = world.machine.sharePartitionsOf("g");
  const steps = [
    () => addJobs(world, random),
    () => addJobs(world, random),
    async () => held.push(...await worker.take(random.between(1, 6), { maxWaitMs: 200 })),
    async () => held.push(...await worker.take(random.between(1, 6), { maxWaitMs: 200 })),
    () => worker.report(held.splice(0, random.between(1, 6)), outcome()),
    () => worker.report(held.splice(0, random.between(1, 6)), outcome()),
    () => world.run(random.pick([10, 300, 3_000])),
    () => {
      if (owner.table.next < 4) return;
      const from = random.below(owner.table.next - 3);
      const kind = random.pick(["cancel", "revive", "defer", "mark_delivered"]);
      const untilMs = Math.round(world.clock.monotonicMs()) + random.below(2_000);
      return world.settle(world.leader.changeJobs(owner, kind, from, from + 4, { untilMs }));
    },
    () => random.chance(0.3) ? world.newLeader() : world.failingReads = random.below(3),
  ];
  world.fault = () => random.chance(0.03) ? random.pick(["lost", "unanswered"]) : "none";
  for (let at = 0; at < 120; at += 1) {
    await Promise.try(random.pick(steps)).catch((thrown) => {
      if (thrown.code === undefined) throw thrown;
    });
  }
  world.fault = () => "none";
  await world.run(12_000);
  const { rows, isComplete } = await world.keys();
  const counted = new Map(rows.map(([key, ...counts]) => [key, counts]));
  if (isComplete) assertEquals(counted, rebuilt(world));
  else assert(world.limits.lineBytes !== undefined, "lines with room count every job");
  const isOpen = ({ table, partition }) => table.oldestOpen < world.topic[partition].length;
  while (world.machine.sharePartitionsOf("g").some(isOpen)) {
    const jobs = await worker.take(50, { maxWaitMs: 45_000 });
    await worker.report(jobs, "done");
    assert(jobs.length > 0 || !world.machine.sharePartitionsOf("g").some(isOpen), "a job is stuck");
  }
  await world.run(1_000);
  assertEquals([excess, [...world.groupKeys.all()], world.groupKeys.bytes], ["", [], 0]);
}

Deno.test("the lines follow the tables through outcomes, failed entries and failovers", async () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    await runSeed(seed).catch((cause) => Promise.reject(new Error(`seed ${seed}`, { cause })));
  }
});
