/**
 * MACHINE. This module lets a group change between Kafka's classic protocol and server-side
 * assignment while its members keep consuming (KIP-848). An upgrade turns the members of a classic
 * group into ordinary members with grants. These "classic members" still use JoinGroup and
 * SyncGroup: they release partitions and learn of new ones by joining again. A downgrade turns a
 * group that has only classic members into a classic group.
 */

import * as t from "../../../base/encoding/codec.ts";
import { GROUP_MIGRATION_LEVEL } from "../../../base/stored_levels.ts";
import { limits } from "../../../base/limits.ts";
import { command } from "../command.ts";
import { isConvertible } from "../../../protocol/groups/classic_consumers.ts";
import { storedGroupName } from "../../../protocol/groups/group_names.ts";
import { strategy } from "../../../protocol/groups/groups.ts";
import {
  type AssignedKafkaPartition,
  assignedPartitions,
  encodeAssignment,
  subscriptionOf,
} from "../../../protocol/groups/kafka_assignment.ts";
import {
  type ClassicMembership,
  type ConsumerGroup,
  type GroupMember,
  type GroupPartition,
  joinedKafkaMember,
  type KafkaGroup,
  metadataOf,
} from "./group_records.ts";
import { type GroupsState, type GroupsView, maxGroupPartitions, shareOf } from "./group_state.ts";
import { assignmentView } from "./group_views.ts";
import {
  GENERATIONS,
  JoinBatch,
  PartitionCounter,
  rebalance,
  recordProtocol,
  refuseTopicCount,
  release,
} from "./groups.ts";
import { detachedCopy } from "./kafka_groups.ts";
import { refusal } from "../../../base/refusals/refusal.ts";

const done = t.record({ done: t.flag });

/**
 * Upgrades a classic group. Each member is granted the partitions that it may still consume.
 * `strategy` is that of the member that is about to join, so that no partition moves in vain.
 */
export const upgradeGroup = command({
  name: "groups.upgrade",
  since: GROUP_MIGRATION_LEVEL,
  fields: t.record({ group: t.name, strategy }),
  answer: done,
  apply(state: GroupsState, { group: name, strategy }, { timeMs }) {
    const group = state.groups.get(name);
    const kafka = state.kafkaGroups.get(name);
    if (group === undefined || !kafka?.members.length) return { done: false };
    requireConvertible(kafka);
    const members = kafka.members.map(({ joined, assignment }) => {
      const classic = {
        joined,
        protocol: kafka.protocol,
        generation: group.generation,
        assignment,
      };
      return { ...memberFieldsOf(classic), joinedAtMs: timeMs, isSuspended: false, classic };
    }).sort((left, right) => left.id < right.id ? -1 : 1);
    // The next join of a member that exceeds these limits would end its process.
    for (const { topics } of members) refuseTopicCount(state, { group: name, topics });
    const owners = ownersOf(state, members);
    requireCapacity(state, name, owners.size);
    const generation = state.nextNumber(GENERATIONS);
    const partitions = [...owners].map(([raftGroupId, owner]): GroupPartition => {
      return { raftGroupId, owner, generation, target: owner };
    });
    state.kafkaGroups.delete(name);
    rebalance(state, { ...group, strategy, members, partitions }, timeMs);
    return { done: true };
  },
});

function requireConvertible(kafka: KafkaGroup): void {
  const { name, protocol, state, members } = kafka;
  const described = members.map(({ joined, assignment }) => {
    return { metadata: metadataOf(joined, protocol), assignment };
  });
  if (!isConvertible(kafka, described)) throw refusal("assignor_not_replaceable", { group: name });
  if (!members.every(({ joined }) => hasStorableIds(joined))) {
    throw refusal("member_id_too_long", { group: name });
  }
  if (state === "stable" || members.some(({ assignment }) => assignment.length > 0)) return;
  // Without an assignment, only the members' own claims tell who owns a partition, and the claim of
  // an absent static member may be out of date.
  throw refusal("group_is_assigning", { group: name });
}

function requireCapacity(state: GroupsState, name: string, partitions: number): void {
  const total = new PartitionCounter(state.groups).countExcept(name) + partitions;
  const isWithinLimits = partitions <= maxGroupPartitions(state) &&
    total <= shareOf(state, limits.groupsPartitions);
  if (isWithinLimits) return;
  throw refusal("no_room_to_assign", { group: name, partitions });
}

/** Returns whether a member's ids fit into the record of an ordinary member. */
export function hasStorableIds({ id, instance }: ClassicMembership["joined"]): boolean {
  return /^[!-~]{1,249}$/.test(id) && (instance === null || storedGroupName(instance) !== null);
}

function memberFieldsOf({ joined, protocol }: Pick<ClassicMembership, "joined" | "protocol">) {
  const { id, instance, client, sessionTimeoutMs } = joined;
  const topics = subscriptionOf("consumer", metadataOf(joined, protocol))?.topics ?? [];
  return {
    id,
    client: client.replace(/[^!-~]/g, "_").slice(0, limits.nameCharacters),
    topics: [...new Set(topics)].sort(),
    sessionTimeoutMs,
    instance: instance === null ? null : storedGroupName(instance),
  };
}

/**
 * Returns the owner of each partition, by Raft group id. A member with a cooperative assignor keeps
 * a partition that its assignment omits until it joins again, so its subscription counts too.
 */
function ownersOf(state: GroupsView, members: readonly GroupMember[]): Map<string, string> {
  const owners = new Map<string, string>();
  for (const { id, classic } of members) {
    for (const raftGroupId of reportedAsOwned(state, classic!)) owners.set(raftGroupId, id);
  }
  for (const { id, classic } of members) {
    const assigned = assignedPartitions("consumer", classic!.assignment);
    for (const raftGroupId of raftGroupIdsOf(state, assigned)) owners.set(raftGroupId, id);
  }
  return owners;
}

function reportedAsOwned(
  state: GroupsView,
  { joined, protocol }: Pick<ClassicMembership, "joined" | "protocol">,
): string[] {
  const subscription = subscriptionOf("consumer", metadataOf(joined, protocol));
  return raftGroupIdsOf(state, subscription?.owned ?? []);
}

function raftGroupIdsOf(state: GroupsView, partitions: readonly AssignedKafkaPartition[]) {
  return partitions.flatMap(({ topic, partition }) =>
    state.topics.get(topic)?.partitions[partition]?.raftGroupId ?? []
  );
}

/**
 * Applies the JoinGroup request of a classic member. The member releases the revoked partitions
 * that it no longer reports as owned, and its next SyncGroup returns the partitions that it keeps or
 * has gained. The command does nothing if the group is empty or classic, or has removed the member.
 */
export const joinClassicMember = command({
  name: "groups.join_classic",
  since: GROUP_MIGRATION_LEVEL,
  fields: t.record({ group: t.name, isNew: t.flag, joined: joinedKafkaMember, protocol: t.text }),
  answer: done,
  apply(state: GroupsState, { group: name, isNew, joined, protocol }, context) {
    const { timeMs } = context;
    const before = state.groups.get(name);
    if (!before?.members.some(({ id }) => isNew || id === joined.id)) return { done: false };
    const { id, sessionTimeoutMs, ...fields } = memberFieldsOf({ joined, protocol });
    const batch = new JoinBatch(state, name, timeMs);
    const join = { ...fields, group: name, member: id, strategy: before.strategy };
    // The classic protocol allows longer sessions than `admit` does, so the timeout is set below.
    if (batch.admit({ ...join, sessionTimeoutMs: limits.longestSessionMs }, true)) batch.commit();
    const owned = new Set(reportedAsOwned(state, { joined, protocol }));
    const partitions = state.groups.get(name)!.partitions
      .filter(({ raftGroupId, target }) => target !== id && !owned.has(raftGroupId));
    release(state, [{ group: name, member: id, partitions }], timeMs);
    const group = state.groups.get(name)!;
    // A downgrade keeps the generation, and it can fence only the grants of earlier generations.
    const isGranted = group.partitions.some((grant) => grant.generation === group.generation);
    const generation = isGranted ? state.nextNumber(GENERATIONS) : group.generation;
    const kept = assignmentView(state, group, id).partitions.filter(({ revoked }) => !revoked);
    const assignment = encodeAssignment(kept);
    const classic = { joined: detachedCopy(joined), protocol, generation, assignment };
    const members = group.members.map((member) =>
      member.id === id ? { ...member, sessionTimeoutMs, classic } : member
    );
    state.groups.set(name, { ...group, generation, members });
    recordProtocol(state, name, true, context);
    return { done: true };
  },
});

/**
 * Returns whether a classic member has to join again, because its assignment has changed or a
 * downgrade is waiting for it.
 */
export function mustRejoin(state: GroupsView, group: ConsumerGroup, member: GroupMember): boolean {
  const { generation, assignment } = member.classic!;
  const isDowngrading = group.members.every(({ classic }) => classic !== null);
  if (assignment.length === 0 || (isDowngrading && generation !== group.generation)) return true;
  const assigned = assignedPartitions("consumer", assignment);
  const known = new Set(raftGroupIdsOf(state, assigned));
  const grants = group.partitions.filter(({ owner }) => owner === member.id);
  return grants.length !== assigned.length ||
    grants.some(({ raftGroupId, target }) => target !== member.id || !known.has(raftGroupId));
}

/**
 * Returns whether a group has only classic members, and all of them have its current generation.
 * The members of a classic group share one generation. Sticky assignors rely on that, and would give
 * away the partitions of a member with an older one before that member has released them.
 */
export function canDowngrade({ members, generation }: ConsumerGroup): boolean {
  return members.length > 0 && members.every(({ classic }) => classic?.generation === generation);
}

/**
 * Downgrades a group if `canDowngrade` allows it. The members keep their generation and their
 * partitions, and then rebalance in order to choose a group leader.
 */
export const downgradeGroup = command({
  name: "groups.downgrade",
  since: GROUP_MIGRATION_LEVEL,
  fields: t.record({ group: t.name, generation: t.whole, protocol: t.text }),
  answer: done,
  apply(state: GroupsState, { group: name, generation, protocol }, { timeMs }) {
    const group = state.groups.get(name);
    if (group?.generation !== generation || !canDowngrade(group)) return { done: false };
    const members = group.members.map(({ classic }) => ({
      joined: classic!.joined,
      assignment: classic!.assignment,
    }));
    const chosen = { protocolType: "consumer", protocol, leader: members[0].joined.id };
    state.kafkaGroups.set(name, { name, ...chosen, state: "rebalancing", members });
    state.groups.set(name, { ...group, members: [], partitions: [], changedAtMs: timeMs });
    return { done: true };
  },
});
