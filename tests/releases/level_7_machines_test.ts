/**
 * At level 7 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { SEVENTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { sweepCases, sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_7_RELEASE, PREVIOUS_RELEASE } from "./builds.ts";
import { LEVEL_7_LOGS } from "./level_7_logs.ts";
import { simulatedLoads } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads, type Load, simulateCluster } from "./twins.ts";

const level = SEVENTH_LEVEL;

const simulated: Load[] = [
  ...simulatedLoads(level),
  ["workflows", GroupMachine, () => simulateCluster(1, level, level, ["workflows"])],
];

// CI runs the simulations only once a higher level exists, because they take half a minute.
declareComparisons(level, LEVEL_7_RELEASE, [
  ...generatedLoads(LEVEL_7_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...sweepCases(simulated, () => PREVIOUS_RELEASE === LEVEL_7_RELEASE),
]);
