/**
 * This module derives a run of a group with early delivery from a seed. Random operations continue
 * while each of the faults below occurs once.
 */

import { Prng } from "../../../../lib/base/prng.ts";
import type { Isolation } from "../../../../lib/verify/sim/mix/workloads/jobs/early_deliveries.ts";
import { HOLD_MS } from "./job_cluster.ts";
import { EFFECT_MS } from "./model/history.ts";
import { type ModelRun, runModel, type Verdict } from "./model_run.ts";
import { type Feature, RandomDirector } from "./random_run.ts";
import type { Script, SimulatedWorker } from "./workers.ts";

/**
 * These faults begin when a worker has received a job whose entry is still in flight. `stranded`
 * also cuts that worker off from the next leader, for longer than the group's hold. In `deposed`,
 * the leader resumes after a long pause, and only its workers can reach it.
 */
const EARLY_FAULTS = ["kill", "power", "pause", "partition", "stranded"] as const;
type EarlyFault = typeof EARLY_FAULTS[number] | "deposed";

const OPTIONAL: readonly Feature[] = [
  "server faults",
  "crashes",
  "settings",
  "commands",
  "ids",
  "priorities",
  "transactions",
];
const LONG_OUTAGE_MS = HOLD_MS + 2_000;
const FIRST_POLL_MS = 3_000;

export type EarlyVerdict = Verdict & { readonly counts: Readonly<Record<string, number>> };

export async function runEarlySeed(seed: number): Promise<EarlyVerdict> {
  const random = new Prng(seed);
  const features = new Set(OPTIONAL.filter(() => random.chance(0.5)));
  if (random.chance(0.2)) features.add("limits");
  const options = {
    seed,
    partitions: random.pick([1, 3, 3]),
    isUntilDone: true,
    ...random.chance(0.5) && { keepResultsMs: 86_400_000 },
    settings: { retries: random.pick([0, 1, 3, 3]), hasDeadLetters: random.chance(0.5) },
  };
  let counts = {};
  const verdict = await runModel(options, async (run) => {
    ({ counts } = await run.cluster.deliverEarly());
    // A deposed leader has only one round, which any retry or report would use up. The fault
    // therefore comes first, when a worker's long poll is all that waits.
    run.startWorker("library", { concurrency: 8 });
    await run.sleep(FIRST_POLL_MS);
    await inject(run, random, "deposed");
    const director = new RandomDirector(run, random, features);
    director.hasEndlessJobs = false;
    for (const fault of random.shuffled([...EARLY_FAULTS])) {
      await director.operateDuring(() => inject(run, random, fault));
    }
    await director.drain();
  });
  return { ...verdict, counts };
}

async function inject(run: ModelRun, random: Prng, fault: EarlyFault): Promise<void> {
  if (fault !== "deposed" && libraryWorkers(run).length < 2) {
    run.startWorker("library", { concurrency: random.between(1, 4) });
  }
  await run.sleep(600);
  await run.disturb(`early ${fault}`, 1, async () => {
    await (fault === "deposed" ? depose(run) : loseEntry(run, random, fault));
    await run.cluster.awaitRecovery();
  });
}

async function loseEntry(run: ModelRun, random: Prng, fault: EarlyFault): Promise<void> {
  const isolation = await isolateLeader(run, random);
  if (isolation === null) return;
  const { leader, worker, restore } = isolation;
  if (fault === "kill" || fault === "power") leader.stop(fault);
  if (fault === "pause") leader.process.pause();
  const stranded = libraryWorkers(run).filter(({ record }) => record.name === worker);
  const reconnect = cutOff(run, fault === "stranded" ? stranded : [], leader);
  const outageMs = fault === "stranded" ? LONG_OUTAGE_MS : random.pick([50, 700, 1_300]);
  await run.sleep(outageMs);
  leader.process.resume();
  leader.start();
  restore();
  reconnect();
}

/** Sends jobs until one goes early. Resolves with null if none does, as in a group with limits. */
async function isolateLeader(run: ModelRun, random: Prng): Promise<Isolation | null> {
  const early = run.cluster.early!;
  const isolated = Promise.withResolvers<Isolation>();
  if (!early.arm(isolated.resolve)) return null;
  for (let count = 0; count < 8; count += 1) {
    run.send("library", {}, scriptOf(random)).catch(run.failure.reject);
    const isolation = await Promise.race([isolated.promise, run.sleep(250)]);
    if (isolation) return isolation;
  }
  early.disarm();
  return null;
}

/** A job becomes due while the leader is paused, and is finished elsewhere before it resumes. */
async function depose(run: ModelRun): Promise<void> {
  const early = run.cluster.early!;
  await run.send("library", { delayMs: 2_000 });
  await run.sleep(600);
  const current = early.leader();
  if (current === null) return;
  const { machine: leader, replica: { raft } } = current;
  // A delivery that is already committed would arrive after its lease, with or without the setting.
  for (let index = -1; index < raft.lastIndex && current.replica.isLeader; await run.sleep(2)) {
    index = raft.commitIndex;
  }
  leader.process.pause();
  const reconnect = cutOff(run, libraryWorkers(run), leader);
  const restore = run.cluster.links.isolate(leader.name, early.serversBesides(leader));
  // An earlier worker would first wait for the paused leader.
  await run.sleep(1_500);
  const other = run.startWorker("library", { concurrency: 3 });
  await run.sleep(LONG_OUTAGE_MS + 2_000);
  leader.process.resume();
  await run.sleep(500);
  restore();
  reconnect();
  await other.stop();
}

/**
 * Lets workers reach only one server, and returns a function that ends this. Their runs in that
 * time are in doubt, because they can neither report early deliveries nor renew leases.
 */
function cutOff(run: ModelRun, workers: readonly SimulatedWorker[], server: Isolation["leader"]) {
  const { cluster } = run;
  const others = cluster.early!.serversBesides(server);
  const fromMs = cluster.nowMs;
  const restores = workers.map(({ record }) => cluster.links.isolate(record.name, others));
  return () => {
    for (const restore of restores) restore();
    for (const one of workers.flatMap(({ record }) => record.runs)) {
      one.isDoubtful ||= one.toMs >= fromMs - EFFECT_MS;
    }
  };
}

function libraryWorkers({ workers }: ModelRun): SimulatedWorker[] {
  return workers.filter(({ record }) => record.driver === "library" && record.ending === null);
}

/** The first run ends before the next coordinator exists, during its hold, or after it. */
function scriptOf(random: Prng): Script {
  const forMs = random.pick([1, 1_000, HOLD_MS + 1_500]);
  const kind = random.pick(["done", "done", "retry", "reject"] as const);
  return (runs) =>
    runs === 0 ? { forMs, outcome: { kind } } : { forMs: 1, outcome: { kind: "done" } };
}
