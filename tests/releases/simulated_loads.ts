/** This module lists the simulations under which the state machines are compared from level 4 on. */

import { StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { runQueueSeed, runResultSeed, runSeed } from "../coordinator/jobs/model/random_run.ts";
import { cleanRuns } from "../verify/sim/clean_run.ts";
import { type Load, simulateCluster } from "./twins.ts";

export function simulatedLoads(level: number): Load[] {
  return [
    [
      "a cluster under faults",
      MetadataMachine,
      () => simulateCluster(1, level),
    ],
    ["transactions", PartitionMachine, () => cleanRuns([1], { system: "transactions", level })],
    ["jobs", GroupMachine, () => runSeed(2, [level, level])],
    ["jobs with results", GroupMachine, () => runResultSeed(1, level)],
    ["steps, waits and children", GroupMachine, () => cleanRuns([1], { system: "steps", level })],
    ["a FIFO queue of SQS", GroupMachine, () => runQueueSeed(1, [level, level])],
    ["keys and locks", StorePartitionMachine, () => cleanRuns([1, 2], { system: "locks", level })],
    [
      "idempotent producers",
      PartitionMachine,
      () => cleanRuns([2], { system: "producers", level }),
    ],
  ];
}
