/**
 * MACHINE. This module deletes consumer groups. A group's record is deleted immediately. Its
 * committed offsets are stored separately, and are deleted by a periodic cleanup that asks which
 * offsets are obsolete (`deletedOffsets`). Until then they are harmless, because a new group with
 * the same name is created in a later generation and ignores offsets from earlier generations.
 *
 * Before a group commits offsets in a partition, it claims the partition by recording its
 * generation there. The stored generation is called a fence.
 *
 * Crashes and delays have these effects:
 * - If `groups.delete` is not committed, nothing has changed, and the client retries with the same
 *   request id.
 * - If the command is committed but the offsets are not deleted yet, a new group ignores them and
 *   the next cleanup deletes them.
 * - If a new group with the same name claims a partition before the cleanup, its fence has a higher
 *   generation and is kept.
 * - If a delayed claim of the old group arrives after the cleanup, it stores a fence without an
 *   offset, which a later cleanup deletes.
 */

import * as t from "../../../base/encoding/codec.ts";
import { TOPIC_REMOVAL_LEVEL } from "../../../base/stored_levels.ts";
import { deleteGroupMethod, groupGeneration } from "../../../protocol/groups/groups.ts";
import { assignedPartitions, subscribedTopics } from "../../../protocol/groups/kafka_assignment.ts";
import { command } from "../command.ts";
import { type ConsumerGroup, metadataOf } from "./group_records.ts";
import type { GroupsState, GroupsView } from "./group_state.ts";
import { GENERATIONS, requireEmpty, requireGroup } from "./groups.ts";

/** Deletes a group. The command is refused with `group_not_empty` while the group has members. */
export const deleteGroup = command({
  name: "groups.delete",
  audit: ({ group }) => `delete group ${group}`,
  fields: deleteGroupMethod.fields,
  conclusive: deleteGroupMethod.conclusive,
  answer: deleteGroupMethod.answer,
  apply(state: GroupsState, { group: groupName }) {
    const { generation } = requireGroup(state, "delete_group", groupName);
    requireEmpty(state, "delete_group", groupName);
    state.removeGroup(groupName);
    return { generation };
  },
});

/** Removes a topic in which a group has no offset any more from the group's topics. */
export const removeGroupTopic = command({
  name: "groups.remove_topic",
  since: TOPIC_REMOVAL_LEVEL,
  fields: t.record({ group: t.name, topic: t.name }),
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { group: name, topic }) {
    if (!canRemoveTopic(state, name, topic)) return {};
    const group = state.groups.get(name)!;
    state.groups.set(name, { ...group, topics: group.topics.filter((other) => other !== topic) });
    return {};
  },
});

/**
 * Returns whether a group lists a topic that none of its members consumes. A group keeps its last
 * topic, because the permission to delete a group follows from its topics.
 */
export function canRemoveTopic(state: GroupsView, name: string, topic: string): boolean {
  const group = state.groups.get(name);
  if (group === undefined || group.topics.length < 2 || !group.topics.includes(topic)) return false;
  const { protocolType = "", protocol = "", members = [] } = state.kafkaGroups.get(name) ?? {};
  const hasClassicReader = members.some(({ joined, assignment }) =>
    subscribedTopics(protocolType, metadataOf(joined, protocol)).includes(topic) ||
    assignedPartitions(protocolType, assignment).some((assigned) => assigned.topic === topic)
  );
  return !hasClassicReader && !group.members.some(({ topics }) => topics.includes(topic));
}

/** Deletes the groups that have had no members, and no offset reset, for at least `retentionMs`. */
export const expireGroups = command({
  name: "groups.expire",
  fields: t.record({
    groups: t.list(t.record({ group: t.name, generation: t.whole })),
    retentionMs: t.whole,
  }),
  answer: groupGeneration,
  apply(state: GroupsState, { groups, retentionMs }, { timeMs }) {
    for (const { group: groupName, generation } of groups) {
      const group = state.groups.get(groupName);
      if (group === undefined || group.generation !== generation) continue;
      if (isExpired(state, group, retentionMs, timeMs)) state.removeGroup(groupName);
    }
    return { generation: 0 };
  },
});

/**
 * Returns whether a group has been empty for at least `retentionMs`. A retention of 0 means
 * forever.
 */
export function isExpired(
  state: GroupsView,
  { name, changedAtMs }: ConsumerGroup,
  retentionMs: number,
  nowMs: number,
): boolean {
  return retentionMs > 0 && state.memberCount(name) === 0 && nowMs - changedAtMs >= retentionMs;
}

/** The generation under which a group last claimed a partition. */
interface Claim {
  readonly group: string;
  readonly generation: number;
}

/**
 * Returns which of a broker's stored offsets belong to deleted groups. For each such group name,
 * offsets with a generation lower than `below` are obsolete. If a group with that name exists
 * again, `below` is the generation in which it was created (`born`). Any later group with that name
 * gets a generation of at least `below`, so the result stays valid indefinitely.
 */
export function deletedOffsets(
  state: GroupsView,
  stored: readonly Claim[],
): { readonly group: string; readonly below: number }[] {
  const next = state.counters.get(GENERATIONS) ?? 1;
  return stored.flatMap(({ group, generation }) => {
    const below = state.groups.get(group)?.born ?? next;
    return generation < below ? [{ group, below }] : [];
  });
}

/**
 * Returns the claims whose generations were never issued, which means that a client made them up.
 * Such a claim would permanently fence out the members of its group.
 */
export function inventedClaims(state: GroupsView, stored: readonly Claim[]): readonly Claim[] {
  const next = state.counters.get(GENERATIONS) ?? 1;
  return stored.filter(({ generation }) => generation >= next);
}
