/**
 * MACHINE. This module defines the consumer group commands that occur only in logs written by
 * earlier releases. They rebalance a group once per member. A current coordinator writes the
 * batched commands of `group_batches.ts` instead, even for a single member.
 */

import * as t from "../../../base/encoding/codec.ts";
import type { GroupsState } from "../groups/group_state.ts";
import {
  groupMember,
  type GroupMemberName,
  JoinBatch,
  joinFields,
  rebalance,
  release,
  releaseFields,
  requireGroup,
} from "../groups/groups.ts";
import { command, leaderDecision } from "../command.ts";
import { type GroupGeneration, groupGeneration } from "../../../protocol/groups/groups.ts";

/**
 * Adds a member to a group, or changes its subscription. The first member chooses the group's
 * assignment strategy. A static member replaces any other member that has the same instance id.
 */
export const joinGroup = command({
  name: "groups.join",
  // Older log entries lack the `instance` field.
  fields: t.extended(joinFields, { fields: 6, added: [null] }),
  answer: groupGeneration,
  apply(state: GroupsState, fields, { timeMs }) {
    const batch = new JoinBatch(state, fields.group, timeMs);
    if (batch.admit(fields, false)) return batch.commit();
    return { generation: state.groups.get(fields.group)!.generation };
  },
});

/** Removes a member from its group and frees its partitions. The command is idempotent. */
export const leaveGroup = command({
  name: "groups.leave",
  fields: groupMember,
  answer: groupGeneration,
  apply: (state: GroupsState, fields, { timeMs }) => removeMember(state, fields, timeMs),
});

/**
 * Expels members like `groups.expel_members`, but starts a new generation for each member. The
 * group is rebalanced once per member, which takes seconds if there are hundreds of them.
 */
export const expelMembers = leaderDecision({
  name: "groups.expel",
  fields: t.record({ members: t.list(groupMember) }),
  answer: groupGeneration,
  otherwise: { generation: 0 },
  apply(state: GroupsState, { members }, { timeMs }) {
    let generation = 0;
    for (const fields of members) {
      if (!state.groups.has(fields.group)) continue;
      generation = Math.max(generation, removeMember(state, fields, timeMs).generation);
    }
    return { generation };
  },
});

/** Records that a member has stopped consuming the given partitions under the given generations. */
export const releasePartitions = command({
  name: "groups.release",
  fields: releaseFields,
  answer: groupGeneration,
  apply(state: GroupsState, fields, { timeMs }) {
    requireGroup(state, "release_partitions", fields.group);
    release(state, [fields], timeMs);
    return { generation: state.groups.get(fields.group)!.generation };
  },
});

export const singleMemberCommands = [joinGroup, leaveGroup, expelMembers, releasePartitions];

function removeMember(
  state: GroupsState,
  { group: groupName, member }: GroupMemberName,
  timeMs: number,
): GroupGeneration {
  const group = requireGroup(state, "leave_group", groupName);
  const members = group.members.filter(({ id }) => id !== member);
  if (members.length === group.members.length) return { generation: group.generation };
  return rebalance(state, { ...group, members }, timeMs);
}
