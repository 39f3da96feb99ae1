/**
 * At level 2 this build's state machines must behave exactly as those of the release of that level,
 * because they replay its logs. A difference means that a change needs a new feature level.
 */

import { SECOND_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { LEVEL_2_RELEASE } from "./builds.ts";
import { declareComparisons, recordedLoads } from "./twins.ts";

declareComparisons(SECOND_LEVEL, LEVEL_2_RELEASE, recordedLoads("level_2"), [
  [GroupMachine, "queue/groups/machine.ts"],
  [MetadataMachine, "queue/metadata/machine.ts"],
  [PartitionMachine, "queue/partition/machine.ts"],
]);
