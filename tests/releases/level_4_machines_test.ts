/**
 * At level 4 this build's state machines must behave exactly as those of the release of that level,
 * because they replay its logs. A difference means that a change needs a new feature level.
 */

import { FOURTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { LEVEL_4_RELEASE } from "./builds.ts";
import { declareComparisons, recordedLoads } from "./twins.ts";

declareComparisons(FOURTH_LEVEL, LEVEL_4_RELEASE, recordedLoads("level_4"));
