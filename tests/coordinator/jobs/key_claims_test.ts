/**
 * These tests check that a delivered job of an ordered group keeps its key until it is finished or
 * dead. They generate short histories, and repeat each one with a restart, a restore or a rise of
 * the feature level after each of its steps.
 */

import { assert, assertEquals } from "@std/assert";
import { FOURTH_LEVEL, SECOND_LEVEL, THIRD_LEVEL } from "../../../lib/base/stored_levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { applyAction } from "../../../lib/coordinator/jobs/job_actions.ts";
import type { Outcome, WorkJob } from "../../../lib/protocol/jobs/work.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { ask, offsetsOf, resultOf, TestWorker, WorkWorld } from "./work_world.ts";

const HOUR_MS = 3_600_000;
const STEPS = 14;

/** An ordered group, with the state of its keys as its users know it. */
class KeyWorld extends WorkWorld {
  running: WorkJob[] = [];
  private readonly keys: string[] = [];
  /** For each key, the job that was delivered and is neither finished nor dead. */
  private readonly claims = new Map<string, number>();
  private readonly finished = new Set<number>();
  private workers = 0;

  constructor(level: number, ordered = true) {
    super({ ordered, leaseMs: HOUR_MS, retries: 100 });
    this.level = level;
    this.newLeader();
    this.createGroup();
  }

  send(key: string, delayMs = 0): void {
    const notBefore = String(Math.round(this.clock.monotonicMs()) + delayMs);
    this.keys.push(key);
    this.produce(0, key, delayMs > 0 ? { "trilog-not-before": notBefore } : {});
  }

  /** Takes all jobs that are available, and checks that none of them takes another's key. */
  async take(): Promise<number[]> {
    const worker = new TestWorker(this, `worker${this.workers += 1}`);
    const jobs = await worker.take(9, { maxWaitMs: 50 });
    for (const { offset } of jobs) {
      const key = this.keys[offset];
      assertEquals(offset, this.claims.get(key) ?? offset, `the wrong job has the key ${key}`);
      this.claims.set(key, offset);
    }
    this.running.push(...jobs);
    return offsetsOf(jobs);
  }

  async report(outcome: Outcome, delayMs: number | null = null): Promise<void> {
    const job = this.running.shift();
    if (job === undefined) return;
    await ask(this, "reporter", { results: [{ ...resultOf(job, outcome), delayMs }] });
    if (outcome === "done") this.finished.add(job.offset);
    if (outcome === "done" || outcome === "reject") this.claims.delete(this.keys[job.offset]);
  }

  async revive(): Promise<void> {
    await this.settle(this.leader.resolveDead("g", "revive"));
  }

  /** Makes a job ready if it is delayed or dead, as `trilog job retry` does. */
  async retryNow(offset: number): Promise<void> {
    const group = this.machine.group("g")!;
    const { number } = this.machine.sharePartitionsOf("g")[0];
    const jobs = [{ sharePartition: number, from: offset, to: offset + 1, state: null, stamp: 0 }];
    await this.settle(this.leader.changeInRound((changes) => {
      applyAction(
        group,
        this.machine.records,
        { action: "retry", jobs },
        Math.round(this.clock.monotonicMs()),
        changes,
      );
    }));
  }

  restart(): void {
    this.machine.restore(this.machine.snapshot());
    this.newLeader();
  }

  /** Replaces the group's state with that of a backup. Running jobs are then delivered again. */
  restore(): void {
    const settings = this.machine.group("g")!.settings;
    const saved = this.table().save(0, Infinity, this.level >= THIRD_LEVEL);
    this.newLeader();
    this.apply({ kind: "delete_group", group: "g" });
    this.apply({ kind: "set_group", group: "g", settings });
    const sharePartition = { topic: "jobs", partition: 0, ...saved };
    this.apply({ kind: "restore_lane", group: "g", raftGroupId: "p/1/0", sharePartition });
    this.running = [];
  }

  /** Checks that every job can still be finished, so that no key stays locked without a reason. */
  async drain(): Promise<void> {
    this.level = Math.max(this.level, THIRD_LEVEL);
    for (let round = 0; this.finished.size < this.keys.length; round += 1) {
      assert(round < 3 * this.keys.length + 3, "a job is never delivered");
      while (this.running.length > 0) await this.report("done");
      if ((await this.take()).length > 0) continue;
      for (const offset of this.keys.keys()) await this.retryNow(offset);
    }
  }
}

const INTERRUPTIONS: Readonly<Record<string, (world: KeyWorld) => unknown>> = {
  restart: (world) => world.restart(),
  restore: (world) => world.restore(),
  async rise(world) {
    world.level = FOURTH_LEVEL;
    await world.counts();
    world.restart();
  },
};

function step(world: KeyWorld, random: Prng): unknown {
  const key = random.pick(["a", "a", "a", "b"]);
  const offset = random.below(4);
  return random.pick([
    () => world.send(key),
    () => world.level >= THIRD_LEVEL && world.send(key, HOUR_MS),
    () => world.report("done"),
    () => world.report("reject"),
    () => world.report("reject"),
    () => world.report("retry", HOUR_MS),
    () => world.report("release", HOUR_MS),
    () => world.report("release"),
    () => world.take(),
    () => world.take(),
    () => world.take(),
    () => world.revive(),
    () => world.revive(),
    () => world.level >= THIRD_LEVEL && world.retryNow(offset),
  ])();
}

async function runHistory(seed: number, level: number, interruption: string, after: number) {
  const random = new Prng(seed);
  const world = new KeyWorld(level);
  if (level >= THIRD_LEVEL && seed % 2 === 0) world.send("a", HOUR_MS);
  for (const key of "aab") world.send(key);
  await world.take();
  for (let count = 0; count < STEPS; count += 1) {
    await step(world, random);
    if (count !== after) continue;
    await INTERRUPTIONS[interruption](world);
    await world.take();
  }
  await world.drain();
}

const CASES = [
  ...[SECOND_LEVEL, THIRD_LEVEL, FOURTH_LEVEL].map((level) => [level, "restart"] as const),
  ...[THIRD_LEVEL, FOURTH_LEVEL].map((level) => [level, "restore"] as const),
  ...[SECOND_LEVEL, THIRD_LEVEL].map((level) => [level, "rise"] as const),
];

for (const [level, interruption] of CASES) {
  Deno.test(`no job loses its key in a ${interruption} after any step, from level ${level}`, async () => {
    for (let seed = 1; seed <= sweepSize({ sample: 5, full: 100 }); seed += 1) {
      for (let after = 0; after < STEPS; after += 1) {
        await runHistory(seed, level, interruption, after).catch((cause) => {
          throw new Error(`Seed ${seed} fails after step ${after}`, { cause });
        });
      }
    }
  });
}

/** Returns a world in which job 0 was revived while job 1 runs with the same key. */
async function withRevivedJob(level: number): Promise<KeyWorld> {
  const world = new KeyWorld(level);
  for (const key of "aa") world.send(key);
  await world.take();
  await world.report("reject");
  assertEquals(await world.take(), [1]);
  await world.revive();
  return world;
}

Deno.test("a job in its first attempt keeps its key from a revived job in a backup", async () => {
  const world = await withRevivedJob(FOURTH_LEVEL);
  world.restore();
  assertEquals(await world.take(), [1]);
});

Deno.test("a revived job has no claim to its key, even directly after its entry", async () => {
  const world = new KeyWorld(THIRD_LEVEL);
  for (const key of "aa") world.send(key);
  await world.take();
  await world.report("reject");
  await world.take();
  await world.report("retry", HOUR_MS);
  await world.revive();
  world.restart();
  assertEquals(await world.take(), []);
});

Deno.test("the release of a job at level 2 is stored at level 4, and is inferred only once", async () => {
  for (const delayMs of [null, 5_000]) {
    const world = await withRevivedJob(SECOND_LEVEL);
    await world.report("release", delayMs);
    world.send("b", HOUR_MS);
    world.level = THIRD_LEVEL;
    await world.counts();
    world.level = FOURTH_LEVEL;
    await world.run(6_000);
    assert(world.table().recordsAllDeliveries);
    assertEquals([1, 2].map((offset) => world.table().at(offset)!.wasDelivered), [true, false]);
    world.restart();
    assert(world.table().recordsAllDeliveries);
    assertEquals(await world.take(), [1]);
  }
});

Deno.test("a coordinator without requests follows the cluster to level 4, and then writes nothing", async () => {
  for (const level of [SECOND_LEVEL, THIRD_LEVEL]) {
    const world = new KeyWorld(level);
    await world.run(5_000);
    world.clusterLevel = FOURTH_LEVEL;
    await world.run(5_000);
    assertEquals(world.level, FOURTH_LEVEL);
    assert(world.table().recordsAllDeliveries);
    const { index } = world;
    await world.run(5_000);
    assertEquals(world.index, index);
  }
});

Deno.test("jobs of one key that ran together before their group became ordered retry in turn", async () => {
  for (const restarts of [false, true]) {
    const world = new KeyWorld(FOURTH_LEVEL, false);
    for (const key of "aaa") world.send(key);
    const worker = new TestWorker(world, "w");
    const [first, second] = await worker.take(2);
    Object.assign(world.settings, { ordered: true });
    const settings = { ...world.machine.group("g")!.settings, ordered: true };
    world.apply({ kind: "set_group", group: "g", settings });
    await world.counts();
    await worker.report([first], "release");
    assertEquals(await world.take(), []);
    await worker.report([second], "release");
    if (restarts) world.restart();
    assertEquals(offsetsOf(await worker.take(9, { sequence: 0 })), [1]);
  }
});
