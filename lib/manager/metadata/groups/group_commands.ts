/**
 * MACHINE. This module lists all commands that change consumer groups. The coordinator partitions
 * apply them, as do the managers at feature level 1.
 */

import { singleMemberCommands } from "../migrations/single_member_commands.ts";
import { expelMany, joinMembers, leaveMembers, releaseMany } from "./group_batches.ts";
import { downgradeGroup, joinClassicMember, upgradeGroup } from "./group_migration.ts";
import { deleteGroup, expireGroups, removeGroupTopic } from "./group_removal.ts";
import type { GroupCommand } from "./group_state.ts";
import { addGroupTopic, rebalanceGroups, reserveGeneration, suspendMember } from "./groups.ts";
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
  rebalanceGroups,
  reserveGeneration,
  addGroupTopic,
  removeGroupTopic,
  deleteGroup,
  expireGroups,
  formKafkaGroup,
  assignKafkaGroup,
  removeKafkaMembers,
  replaceKafkaMember,
  upgradeGroup,
  joinClassicMember,
  downgradeGroup,
  ...singleMemberCommands,
];
