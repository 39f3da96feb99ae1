/** MACHINE. All commands about groups: of the managers up to level 1, of homes of groups from then on. */

import { expelMany, joinMembers, leaveMembers, releaseMany } from "./group_batches.ts";
import { deleteGroup, expireGroups } from "./group_removal.ts";
import type { GroupCommand } from "./group_state.ts";
import {
  expelMembers,
  joinGroup,
  leaveGroup,
  releasePartitions,
  reserveGeneration,
  settleGroups,
  suspendMember,
} from "./groups.ts";
import {
  assignKafkaGroup,
  formKafkaGroup,
  removeKafkaMembers,
  replaceKafkaMember,
} from "./kafka_groups.ts";

// deno-lint-ignore no-explicit-any
export const groupCommands: readonly GroupCommand<any, any>[] = [
  joinMembers,
  leaveMembers,
  expelMany,
  releaseMany,
  suspendMember,
  settleGroups,
  reserveGeneration,
  deleteGroup,
  expireGroups,
  formKafkaGroup,
  assignKafkaGroup,
  removeKafkaMembers,
  replaceKafkaMember,
  // Only logs of releases have these: a coordinator writes those for many members, also for one.
  joinGroup,
  leaveGroup,
  expelMembers,
  releasePartitions,
];
