/**
 * At level 6 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { SIXTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { sweepCases, sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_6_RELEASE, PREVIOUS_RELEASE } from "./builds.ts";
import { LEVEL_6_LOGS } from "./level_6_logs.ts";
import { simulatedLoads } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads } from "./twins.ts";

// CI runs the simulations only for the previous release, because they take half a minute.
declareComparisons(SIXTH_LEVEL, LEVEL_6_RELEASE, [
  ...generatedLoads(LEVEL_6_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...sweepCases(simulatedLoads(SIXTH_LEVEL), () => PREVIOUS_RELEASE === LEVEL_6_RELEASE),
]);
