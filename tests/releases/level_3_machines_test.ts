/**
 * At level 3 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { THIRD_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { runQueueSeed, runSeed } from "../coordinator/jobs/model/random_run.ts";
import { runScenario, SCENARIOS } from "../coordinator/jobs/model/scenarios.ts";
import { cleanRuns } from "../verify/sim/clean_run.ts";
import { LEVEL_3_RELEASE } from "./builds.ts";
import { declareComparisons, simulateCluster } from "./twins.ts";
import { IS_FULL_SWEEP, sweepCases } from "../runner/sweeps.ts";

const level = THIRD_LEVEL;
const SCHEDULE = SCENARIOS["a schedule sends each tick once although its servers fail"];

const LOADS = [
  [
    "a cluster under faults",
    MetadataMachine,
    () => simulateCluster(1, level),
  ],
  ["transactions", PartitionMachine, () => cleanRuns([1], { system: "transactions", level })],
  ["jobs", GroupMachine, () => runSeed(2, [level, level])],
  ["schedules", GroupMachine, () => runScenario({ ...SCHEDULE, level }, SCHEDULE.drivers[0])],
  ["a FIFO queue of SQS", GroupMachine, () => runQueueSeed(1, [level, level])],
  ["a standard queue of SQS", GroupMachine, () => runQueueSeed(2, [level, level])],
  ["keys and locks", StorePartitionMachine, () => cleanRuns([1, 2], { system: "locks", level })],
] as const;
/** The sample reaches every state machine. */
const SAMPLE = ["transactions", "jobs", "schedules", "keys and locks"];

declareComparisons(level, LEVEL_3_RELEASE, sweepCases(LOADS, ([name]) => SAMPLE.includes(name)));

// CI simulates the upgrades from the levels below and above.
if (IS_FULL_SWEEP) {
  Deno.test("a simulated cluster upgrades from feature level 3 under faults, transactions and jobs", async () => {
    await simulateCluster(2, level, HIGHEST_LEVEL);
  });
}
