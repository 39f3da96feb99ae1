/**
 * At level 8 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { EIGHTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { sweepCases, sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_8_RELEASE, PREVIOUS_RELEASE } from "./builds.ts";
import { LEVEL_8_LOGS } from "./level_8_logs.ts";
import { simulatedLoads } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads, type Load, simulateCluster } from "./twins.ts";

const level = EIGHTH_LEVEL;

const simulated: Load[] = [
  ...simulatedLoads(level),
  ["versioned workflows", GroupMachine, () => simulateCluster(1, level, level, ["versions"])],
];

// CI runs the simulations only once a higher level exists, because they take half a minute.
declareComparisons(level, LEVEL_8_RELEASE, [
  ...generatedLoads(LEVEL_8_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...sweepCases(simulated, () => PREVIOUS_RELEASE === LEVEL_8_RELEASE),
]);
