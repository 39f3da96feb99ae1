/**
 * At level 8 this build's state machines must behave exactly as those of the release of that level,
 * because they replay its logs. A difference means that a change needs a new feature level.
 */

import { EIGHTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_8_RELEASE } from "./builds.ts";
import { LEVEL_8_LOGS } from "./level_8_logs.ts";
import { declareComparisons, generatedLoads, recordedLoads } from "./twins.ts";

declareComparisons(EIGHTH_LEVEL, LEVEL_8_RELEASE, [
  ...generatedLoads(LEVEL_8_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...recordedLoads("level_8"),
]);
