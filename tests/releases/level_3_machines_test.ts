/**
 * At level 3 this build's state machines must behave exactly as those of the release of that level,
 * because they replay its logs. A difference means that a change needs a new feature level.
 */

import { THIRD_LEVEL } from "../../lib/base/stored_levels.ts";
import { LEVEL_3_RELEASE } from "./builds.ts";
import { declareComparisons, recordedLoads } from "./twins.ts";

declareComparisons(THIRD_LEVEL, LEVEL_3_RELEASE, recordedLoads("level_3"));
