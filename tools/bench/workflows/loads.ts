/** This module has the loads of `deno task bench workflows`. Each returns the figures of one round. */

import { join } from "@std/path";
import { nowMs, sleep } from "../../harness/harness.ts";
import { startThreadMeter } from "../processor_time.ts";
import { jobsPerSecond, medianWaitMs, processorMsPerJob } from "../production/tables.ts";
import type { Trial } from "../production/trial.ts";
import type { FigureName, Role } from "./table.ts";

const BACKLOG = join(import.meta.dirname!, "../production/backlog.mjs");
const BACKLOG_JOBS = 20_000;
const JOBS_WITH_STEPS = 6_000;
const STEPS = 3;
const CALLERS = 24;
const CALLERS_SECONDS = 2;
const ROUND_TRIP_MS = 2;

export type Figures = Partial<Record<FigureName, number>>;

export interface RoundOptions {
  readonly role: Role;
  /** The duration of each steady load. */
  readonly seconds: number;
  readonly seed: number;
  readonly scale: number;
}

export async function onOneServer(trial: Trial, options: RoundOptions): Promise<Figures> {
  const { role, seconds, seed, scale } = options;
  const steady = async (size: number) => [
    await trial.measure({ kind: "random", size, roundTripMs: 0, seconds }, seed),
  ];
  // Each steady load follows a heavier one. It therefore inherits at least as much deferred work,
  // such as copying to the history, as it leaves unmeasured.
  const at50 = await steady(50);
  const figures: Figures = { processorMsAt50: processorMsPerJob(at50), waitMs: medianWaitMs(at50) };
  if (role !== "bullmq") figures.processorMsAt10 = processorMsPerJob(await steady(10));
  if (role === "plain") return figures;
  const callers = { size: CALLERS, roundTripMs: 0, seconds: CALLERS_SECONDS * scale };
  figures.callersRate = jobsPerSecond([await trial.measure({ kind: "callers", ...callers }, seed)]);
  const ask = trial.startProgram(BACKLOG);
  const backlog = async (jobs: number, steps: number) => {
    // V8 compiles the worker's code during a smaller backlog, which is not measured.
    await ask(Math.ceil(jobs * scale / 2), steps);
    return await ask(Math.ceil(jobs * scale), steps);
  };
  figures.backlogRate = (await backlog(BACKLOG_JOBS, 0)).perSecond;
  if (role === "bullmq") return figures;
  return { ...figures, workerMicros: (await backlog(JOBS_WITH_STEPS, STEPS)).workerMicros };
}

export async function onThreeServers(trial: Trial, options: RoundOptions): Promise<Figures> {
  const load = { size: 50, roundTripMs: ROUND_TRIP_MS, seconds: options.seconds };
  const sample = await trial.measure({ kind: "random", ...load }, options.seed);
  return { waitMsOnThree: medianWaitMs([sample]) };
}

/** Returns the milliseconds of CPU time that all servers use in a second. */
export async function idleCost({ pids }: Trial, seconds: number): Promise<number> {
  const [meters, startMs] = [pids.map(startThreadMeter), nowMs()];
  await sleep(seconds * 1_000);
  return meters.reduce((sum, spentMs) => sum + spentMs(), 0) / (nowMs() - startMs) * 1_000;
}
