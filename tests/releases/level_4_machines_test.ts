/**
 * At level 4 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { FOURTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { LEVEL_4_RELEASE } from "./builds.ts";
import { simulatedLoads } from "./simulated_loads.ts";
import { declareComparisons, simulateCluster } from "./twins.ts";
import { sweepCases } from "../runner/sweeps.ts";

const level = FOURTH_LEVEL;

/** The sample reaches every state machine. CI runs these loads at the next level. */
const NOT_IN_SAMPLE = ["a cluster under faults", "jobs", "a FIFO queue of SQS"];
const loads = sweepCases(simulatedLoads(level), ([name]) => !NOT_IN_SAMPLE.includes(name));

declareComparisons(level, LEVEL_4_RELEASE, loads);

Deno.test("a simulated cluster upgrades from feature level 4 under faults, transactions and jobs", async () => {
  await simulateCluster(2, level, HIGHEST_LEVEL);
});
