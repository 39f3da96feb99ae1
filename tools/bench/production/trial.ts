/**
 * This module starts one system, puts the loads on it and removes it. An idle system would take
 * processor time from the next one, and a suspended one would wake up to elections and expired leases.
 */

import { withHarness } from "../../harness/harness.ts";
import { askerOf } from "../peers/node_program.ts";
import { startThreadMeter } from "../processor_time.ts";
import { Network } from "./network.ts";
import { APPLICATION, type Secrets, type System, USER } from "./system.ts";

const QUEUES = Array.from({ length: 12 }, (_, at) => `jobs-${at}`);
/** TCP and the servers adapt to a new round trip and rate in this time, which is not measured. */
const LEAD_IN_SECONDS = 1;

export interface Load {
  readonly rate: number;
  readonly roundTripMs: number;
  readonly seconds: number;
}

export interface Plan {
  readonly loads: readonly Load[];
  readonly warmingJobs: number;
  readonly wireProgram: string;
  readonly secrets: Secrets;
}

/** The outcome of one load after one start. The costs are those of all servers together. */
export interface Sample {
  readonly waitsMs: readonly number[];
  readonly processorMs: number;
  /** This is NaN except for self-extracting builds of trilog. */
  readonly allocatedBytes: number;
}

/** Returns a sample for each load. Equal seeds, which begin at 1, give equal arrivals. */
export function runTrial(system: System, plan: Plan, seed: number): Promise<Sample[]> {
  return withHarness(async (harness) => {
    const network = await Network.start(harness, plan.wireProgram);
    const running = await system.start(harness, network.sites, plan.secrets);
    const { authorityFile, password } = plan.secrets;
    const target = { ...running.target, queues: QUEUES, authorityFile, user: USER, password };
    const ask = askerOf(network.sites[0].start("node", APPLICATION, JSON.stringify(target)));
    // A server compiles a leader's code only while it leads, so the leaders settle first.
    await ask("warm", QUEUES.length);
    await running.settle?.();
    await ask("warm", plan.warmingJobs);
    const allocated = async () => await running.allocatedBytes?.() ?? NaN;
    const samples: Sample[] = [];
    for (const { rate, roundTripMs, seconds } of plan.loads) {
      await network.setRoundTrip(roundTripMs);
      await ask("random", rate, LEAD_IN_SECONDS, seed);
      const bytesBefore = await allocated();
      const meters = running.pids.map(startThreadMeter);
      samples.push({
        waitsMs: await ask("random", rate, seconds, seed),
        processorMs: meters.reduce((sum, spentMs) => sum + spentMs(), 0),
        allocatedBytes: await allocated() - bytesBefore,
      });
    }
    return samples;
  });
}
