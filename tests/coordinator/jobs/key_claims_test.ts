/**
 * These tests check that a delivered job of an ordered group keeps its key until it is finished or
 * dead. They generate short histories, and repeat each one with a restart or a restore after
 * each of its steps.
 */

import { assert, assertEquals } from "@std/assert";
import { SECOND_LEVEL } from "../../../lib/base/stored_levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { applyAction } from "../../../lib/coordinator/jobs/job_actions.ts";
import type { Outcome, WorkJob } from "../../../lib/protocol/jobs/work.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { ask, offsetsOf, resultOf, TestWorker, WorkWorld } from "./work_world.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { type ChangeKind, JobChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { EMPTY_WORK } from "../../../lib/coordinator/jobs/results/result_tracker.ts";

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

  constructor(ordered = true) {
    super({ ordered, leaseMs: HOUR_MS, retries: 100 });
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
    const saved = this.table().save(0, Infinity, true);
    this.newLeader();
    this.apply({ kind: "delete_group", group: "g" });
    this.apply({ kind: "set_group", group: "g", settings });
    const sharePartition = { topic: "jobs", partition: 0, ...saved };
    this.apply({ kind: "restore_lane", group: "g", raftGroupId: "p/1/0", sharePartition });
    this.running = [];
  }

  /** Checks that every job can still be finished, so that no key stays locked without a reason. */
  async drain(): Promise<void> {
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
};

function step(world: KeyWorld, random: Prng): unknown {
  const key = random.pick(["a", "a", "a", "b"]);
  const offset = random.below(4);
  return random.pick([
    () => world.send(key),
    () => world.send(key, HOUR_MS),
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
    () => world.retryNow(offset),
  ])();
}

async function runHistory(seed: number, interruption: string, after: number) {
  const random = new Prng(seed);
  const world = new KeyWorld();
  if (seed % 2 === 0) world.send("a", HOUR_MS);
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

for (const interruption of Object.keys(INTERRUPTIONS)) {
  Deno.test(`no job loses its key in a ${interruption} after any step`, async () => {
    for (let seed = 1; seed <= sweepSize({ sample: 5, full: 100 }); seed += 1) {
      for (let after = 0; after < STEPS; after += 1) {
        await runHistory(seed, interruption, after).catch((cause) => {
          throw new Error(`Seed ${seed} fails after step ${after}`, { cause });
        });
      }
    }
  });
}

/** Returns a world in which job 0 was revived while job 1 runs with the same key. */
async function withRevivedJob(): Promise<KeyWorld> {
  const world = new KeyWorld();
  for (const key of "aa") world.send(key);
  await world.take();
  await world.report("reject");
  assertEquals(await world.take(), [1]);
  await world.revive();
  return world;
}

Deno.test("a job in its first attempt keeps its key from a revived job in a backup", async () => {
  const world = await withRevivedJob();
  world.restore();
  assertEquals(await world.take(), [1]);
});

Deno.test("a revived job has no claim to its key, even directly after its entry", async () => {
  const world = new KeyWorld();
  for (const key of "aa") world.send(key);
  await world.take();
  await world.report("reject");
  await world.take();
  await world.report("retry", HOUR_MS);
  await world.revive();
  world.restart();
  assertEquals(await world.take(), []);
});

/**
 * Returns a world with the table that feature level 2 leaves behind if job 1 is released while job 0
 * has the same key. Job 0 has been revived, or was delayed by its producer. Job 2 has another key.
 */
async function withSecondLevelRelease(rival: "revived" | "delayed", delayMs: number) {
  const world = new KeyWorld();
  world.leader.stop();
  world.level = SECOND_LEVEL;
  world.apply({ kind: "delete_group", group: "g" });
  world.createGroup();
  const { number } = world.machine.sharePartitionsOf("g")[0];
  const change = (kind: ChangeKind, offset: number, untilMs = 0) => {
    const changes = new JobChanges();
    const delivery = world.table().at(offset)?.deliveryId ?? 0;
    changes.add(number, kind, offset, offset + 1, { delivery, untilMs });
    world.apply({ ...EMPTY_WORK, sharePartitions: changes.encode() });
  };
  await world.run(2_000);
  // Only the scan of later levels gives whole seconds to many jobs, and a real clock seldom does.
  await world.run(7);
  const nowMs = Math.round(world.clock.monotonicMs());
  world.send("a", rival === "delayed" ? 1_000 : 0);
  world.send("a");
  world.send("b", HOUR_MS);
  if (rival === "delayed") change("defer", 0, nowMs + 1_000);
  else for (const kind of ["lease", "reject", "revive"] as const) change(kind, 0);
  change("lease", 1);
  change("defer", 2, nowMs + HOUR_MS);
  change("release", 1, nowMs + delayMs);
  assertEquals(world.table().at(1)!.wasDelivered, false);
  await world.run(2_000);
  world.level = HIGHEST_LEVEL;
  return world;
}

for (
  const [rival, delayMs] of [
    ["revived", 0],
    ["revived", 1],
    ["revived", 5_000],
    ["delayed", 1],
    ["delayed", 5_000],
  ] as const
) {
  const name = `a job that level 2 released for ${delayMs} ms keeps its key from a ${rival} job`;
  Deno.test(`${name}, whenever the first leader after the raise fails`, async () => {
    for (let failsAfterMs = 0; failsAfterMs <= 400; failsAfterMs += 20) {
      const world = await withSecondLevelRelease(rival, delayMs);
      world.newLeader();
      await world.run(failsAfterMs);
      world.restart();
      await world.run(6_000);
      assert(world.table().recordsAllDeliveries);
      const flags = [0, 1, 2].map((offset) => world.table().at(offset)!.wasDelivered);
      assertEquals(flags, [false, true, false]);
      world.restart();
      assertEquals(await world.take(), [1]);
    }
  });
}

Deno.test("the scanned jobs of a restored table are not taken for released ones", async () => {
  const world = new KeyWorld();
  for (const key of "ab") world.send(key);
  world.send("c", HOUR_MS);
  await world.run(2_000);
  world.restore();
  await world.run(2_000);
  assert(world.table().recordsAllDeliveries);
  assertEquals([0, 1].map((offset) => world.table().at(offset)!.wasDelivered), [false, false]);
});

Deno.test("jobs of one key that ran together before their group became ordered retry in turn", async () => {
  for (const restarts of [false, true]) {
    const world = new KeyWorld(false);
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
