/**
 * At level 4 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { FOURTH_LEVEL, HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { GroupMachine } from "../../lib/queue/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/queue/metadata/machine.ts";
import { PartitionMachine } from "../../lib/queue/partition/machine.ts";
import { runQueueSeed, runResultSeed, runSeed } from "../queue/job_model/random_run.ts";
import { cleanRuns } from "../verify/sim/clean_run.ts";
import { LEVEL_4_RELEASE } from "./builds.ts";
import { declareComparisons, simulateCluster } from "./twins.ts";

const level = FOURTH_LEVEL;

declareComparisons(level, LEVEL_4_RELEASE, [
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
  ["idempotent producers", PartitionMachine, () => cleanRuns([2], { system: "producers", level })],
]);

Deno.test("a simulated cluster upgrades from feature level 4 under faults, transactions and jobs", async () => {
  await simulateCluster(2, level, HIGHEST_LEVEL);
});
