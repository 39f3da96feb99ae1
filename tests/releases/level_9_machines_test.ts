/**
 * At level 9 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { NINTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { sweepCases, sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_9_RELEASE, PREVIOUS_RELEASE } from "./builds.ts";
import { LEVEL_9_LOGS } from "./level_9_logs.ts";
import { simulatedLoads } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads, type Load, simulateCluster } from "./twins.ts";

const level = NINTH_LEVEL;

const simulated: Load[] = [
  ...simulatedLoads(level),
  ["large values", GroupMachine, () => simulateCluster(1, level, level, ["agents"])],
  ["late signals", GroupMachine, () => simulateCluster(1, level, level, ["carts"])],
];

// CI runs the simulations only once a higher level exists, because they take half a minute.
declareComparisons(level, LEVEL_9_RELEASE, [
  ...generatedLoads(LEVEL_9_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...sweepCases(simulated, () => PREVIOUS_RELEASE === LEVEL_9_RELEASE),
]);
