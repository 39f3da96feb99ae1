/**
 * At level 9 this build's state machines must behave exactly as those of the release of that level,
 * because both run in one cluster during an upgrade. A difference means that a change needs a new
 * feature level. The simulations run this build's servers, whose commands the release must
 * understand. The recorded logs rise to level 9 from lower ones.
 */

import { NINTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_9_RELEASE } from "./builds.ts";
import { LEVEL_9_LOGS } from "./level_9_logs.ts";
import { SIMULATED_LOADS } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads, recordedLoads } from "./twins.ts";

declareComparisons(NINTH_LEVEL, LEVEL_9_RELEASE, [
  ...generatedLoads(LEVEL_9_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...recordedLoads("upgrades"),
  ...SIMULATED_LOADS,
]);
