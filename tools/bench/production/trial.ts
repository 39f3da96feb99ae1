/**
 * This module starts one system, puts the loads on it and removes it. An idle system would take
 * CPU time from the next one, and a suspended one would wake up to elections and expired leases.
 */

import { type Harness, nowMs, withHarness } from "../../harness/harness.ts";
import { askerOf } from "../peers/node_program.ts";
import { startThreadMeter } from "../processor_time.ts";
import { Network } from "./network.ts";
import { APPLICATION, type Secrets, type System, USER } from "./system.ts";

const QUEUES = Array.from({ length: 12 }, (_, at) => `jobs-${at}`);
/** TCP and the servers adapt to a new round trip and rate in this time, which is not measured. */
const LEAD_IN_SECONDS = 1;
/** The application runs a light load for at most this long, while leaders may still move to it. */
const FOLLOWING_MS = 120_000;

export interface Load {
  /** Jobs arrive at random times, or come from callers that each wait for their job's handler. */
  readonly kind: "random" | "callers";
  /** The jobs a second, or the number of callers. */
  readonly size: number;
  readonly roundTripMs: number;
  readonly seconds: number;
  /** The number of queues that get jobs. By default all do. */
  readonly queues?: number | undefined;
}

export interface Plan {
  readonly warmingJobs: number;
  /** The round trip during which leaders may move to the application. Without one, they get no time. */
  readonly followingRoundTripMs?: number;
  readonly wireProgram: string;
  readonly secrets: Secrets;
}

/** The outcome of one load after one start. The costs are those of all servers together. */
export interface Sample {
  readonly waitsMs: readonly number[];
  readonly elapsedMs: number;
  readonly processorMs: number;
  /** This is NaN unless the system counts its allocations. */
  readonly allocatedBytes: number;
}

/** A system whose application has a worker on each queue, and has warmed it up. */
export interface Trial {
  readonly pids: readonly number[];
  /** Equal seeds, which begin at 1, give equal arrivals. */
  measure(load: Load, seed: number): Promise<Sample>;
  /** Starts another program with the application's argument, and returns its `askerOf`. */
  startProgram(file: string): ReturnType<typeof askerOf>;
}

export async function startTrial(harness: Harness, system: System, plan: Plan): Promise<Trial> {
  const network = await Network.start(harness, plan.wireProgram);
  const running = await system.start(harness, network.sites, plan.secrets);
  const { authorityFile, password } = plan.secrets;
  const target = { ...running.target, queues: QUEUES, authorityFile, user: USER, password };
  const startProgram = (file: string) =>
    askerOf(network.sites[0].start("node", file, JSON.stringify(target)));
  const ask = startProgram(APPLICATION);
  // A server compiles a leader's code only while it leads, so the leaders settle first.
  await ask("warm", QUEUES.length);
  if (running.hasFollowed && plan.followingRoundTripMs) {
    await network.setRoundTrip(plan.followingRoundTripMs);
    const endMs = nowMs() + FOLLOWING_MS;
    while (nowMs() < endMs && !await running.hasFollowed()) await ask("random", 50, 5, 1);
    await network.setRoundTrip(0);
  }
  await running.settle?.();
  await ask("warm", plan.warmingJobs);
  const allocated = async () => await running.allocatedBytes?.() ?? NaN;
  const measure = async (load: Load, seed: number) => {
    const { kind, size, roundTripMs, seconds, queues = QUEUES.length } = load;
    await network.setRoundTrip(roundTripMs);
    await ask(kind, size, LEAD_IN_SECONDS, seed, queues);
    const bytesBefore = await allocated();
    const [meters, startMs] = [running.pids.map(startThreadMeter), nowMs()];
    return {
      waitsMs: await ask(kind, size, seconds, seed, queues),
      elapsedMs: nowMs() - startMs,
      processorMs: meters.reduce((sum, spentMs) => sum + spentMs(), 0),
      allocatedBytes: await allocated() - bytesBefore,
    };
  };
  return { pids: running.pids, measure, startProgram };
}

/** Returns a sample for each load. */
export function runTrial(
  system: System,
  plan: Plan,
  loads: readonly Load[],
  seed: number,
): Promise<Sample[]> {
  return withHarness(async (harness) => {
    const trial = await startTrial(harness, system, plan);
    const samples: Sample[] = [];
    for (const load of loads) samples.push(await trial.measure(load, seed));
    return samples;
  });
}
