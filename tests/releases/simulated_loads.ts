/** The state machines are compared with those of the previous release under these simulations. */

import { assertEquals } from "@std/assert";
import { StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { SERVED_LEVEL as level } from "../../lib/base/levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { drawPlan } from "../../lib/verify/sim/mix/generator.ts";
import { PRESETS } from "../../lib/verify/sim/mix/presets.ts";
import { simulate } from "../../lib/verify/sim/simulate.ts";
import { runQueueSeed, runResultSeed, runSeed } from "../coordinator/jobs/model/random_run.ts";
import { cleanRuns } from "../verify/sim/clean_run.ts";
import type { Load } from "./twins.ts";

export const SIMULATED_LOADS: readonly Load[] = [
  [
    "a cluster under faults",
    MetadataMachine,
    () => simulateCluster(1, ["messages", "consumers", "jobs", "transactions"]),
  ],
  ["transactions", PartitionMachine, () => cleanRuns([1], { system: "transactions", level })],
  ["jobs", GroupMachine, () => runSeed(2, [level, level])],
  ["jobs with results", GroupMachine, () => runResultSeed(1, level)],
  ["steps, waits and children", GroupMachine, () => simulatePlan(1, PRESETS.steps)],
  ["a FIFO queue of SQS", GroupMachine, () => runQueueSeed(1, [level, level])],
  ["keys and locks", StorePartitionMachine, () => cleanRuns([1, 2], { system: "locks", level })],
  ["idempotent producers", PartitionMachine, () => cleanRuns([2], { system: "producers", level })],
  ["large values", GroupMachine, () => simulateCluster(1, ["agents"])],
  ["late signals", GroupMachine, () => simulateCluster(1, ["carts"])],
];

export function simulateCluster(
  seed: number,
  workloads: readonly string[],
  at = level,
): Promise<void> {
  return simulatePlan(seed, { ...PRESETS.cluster, workloads: () => workloads, loadMs: 10_000 }, at);
}

/** Simulates a cluster with faults. It has the real limits, as the twins do. */
async function simulatePlan(
  seed: number,
  preset: typeof PRESETS.cluster,
  at = level,
): Promise<void> {
  const plan = drawPlan(seed, { ...preset, cluster: { limits: {}, hasOracles: true }, level: at });
  const { outcome, detail } = await simulate(seed, { plan });
  assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
}
