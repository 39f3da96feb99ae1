/**
 * MACHINE. This module changes the members of a consumer group and the partitions that they may
 * consume. Rebalances are cooperative. Each change computes a new target assignment (`assign.ts`)
 * and immediately grants the partitions that have no owner. Every other partition stays with its
 * owner until the owner releases it, leaves or is expelled. Partitions whose assignment does not
 * change are not interrupted. A grant is the record that allows one member to consume one
 * partition.
 */

import * as t from "../../../base/encoding/codec.ts";
import { GROUP_TOPICS_LEVEL, STATIC_MEMBERS_LEVEL } from "../../../base/stored_levels.ts";
import { type HasFeatureLevel, LASTING_GROUPS_LEVEL, levelOf } from "../../../base/levels.ts";
import { limits } from "../../../base/limits.ts";
import { assign } from "./assign.ts";
import {
  grantedPartition,
  type GroupGeneration,
  groupGeneration,
  reserveGenerationMethod,
  strategy,
} from "../../../protocol/groups/groups.ts";
import { memberFields } from "../../../protocol/method.ts";
import { command } from "../command.ts";
import { type ConsumerGroup, type GroupMember, type GroupPartition } from "./group_records.ts";
import { type GroupsState, type GroupsView, maxGroupPartitions, shareOf } from "./group_state.ts";
import { refusal } from "../../../base/refusals/refusal.ts";
import type { ActionName } from "../../../base/refusals/actions.ts";

export const joinFields = t.record({
  ...memberFields,
  client: t.label,
  topics: t.list(t.name),
  strategy,
  sessionTimeoutMs: t.whole,
  /** The instance id of a static member, or null for other members. */
  instance: t.nullable(t.name),
});
export type JoinFields = t.Decoded<typeof joinFields>;

/**
 * Counts the partitions of all groups. The total is computed once per command and then updated
 * incrementally.
 */
export class PartitionCounter {
  private sum: number | null = null;

  constructor(private readonly groups: ReadonlyMap<string, ConsumerGroup>) {}

  /** Returns the number of partitions in all groups except the named one. */
  countExcept(groupName: string): number {
    this.sum ??= [...this.groups.values()].reduce((sum, group) => sum + group.partitions.length, 0);
    return this.sum - this.sizeOf(groupName);
  }

  /** Runs `change`, and updates the total by its effect on the named group. */
  track<T>(groupName: string, change: () => T): T {
    const before = this.sizeOf(groupName);
    const result = change();
    if (this.sum !== null) this.sum += this.sizeOf(groupName) - before;
    return result;
  }

  private sizeOf(groupName: string): number {
    return this.groups.get(groupName)?.partitions.length ?? 0;
  }
}

/**
 * The replacement of a static member by a new one, in a generation that fences the former member.
 */
interface StaticReplacement {
  readonly former: string;
  readonly id: string;
  readonly generation: number;
}

/**
 * The joins to one group in one command. The counts for the limit checks are computed once, and the
 * partitions of replaced static members are transferred once at the end. A client may send
 * thousands of joins at a time, and scanning all members and partitions for each would be too slow.
 */
export class JoinBatch {
  private group: ConsumerGroup;
  private needsRebalance = false;
  private readonly replacements: StaticReplacement[] = [];
  /** The number of members that subscribe to each topic. */
  private readonly subscribers = new Map<string, number>();
  /** The total number of partitions of the topics that have subscribers. */
  private partitions = 0;

  constructor(
    private readonly state: GroupsState,
    groupName: string,
    private readonly timeMs: number,
    private readonly partitionCounter = new PartitionCounter(state.groups),
  ) {
    this.group = state.groups.get(groupName) ?? newGroup(state, groupName, timeMs);
    for (const { topics } of this.group.members) this.count(topics, 1);
  }

  /**
   * Adds a member, or throws the refusal. Returns false if the member is already in the group with
   * the same subscription. If `returning` is set, the member's topics need not exist. If
   * `exclusive` is set, the new member may replace a member with the same instance id only if that
   * member is suspended or classic. The classic protocol does not report that a member has stopped.
   */
  admit(fields: JoinFields, returning: boolean, exclusive = false): boolean {
    validateJoin(this.state, fields, returning);
    const { members: current } = this.group;
    const { member: id, client, sessionTimeoutMs, strategy, instance } = fields;
    const replaced = instance === null
      ? undefined
      : current.find((member) => member.instance === instance && member.id !== id);
    if (exclusive && replaced?.isSuspended === false && !replaced.classic) {
      throw refusal("instance_in_use", {
        group: fields.group,
        member: replaced.id,
        instance: String(instance),
      });
    }
    const before = current.find((member) => member.id === id);
    const leaving = [before, replaced].filter((member) => member !== undefined);
    const others = leaving.length === 0
      ? current
      : current.filter((member) => !leaving.includes(member));
    const topics = [...new Set(fields.topics)].sort();
    this.refuseTooMany(others, fields, this.partitionsWith(topics, leaving));
    if (before?.topics.join() === topics.join() && !before.isSuspended) return false;
    const joinedAtMs = before?.joinedAtMs ?? this.timeMs;
    const session = { sessionTimeoutMs, joinedAtMs, instance, isSuspended: false };
    const member: GroupMember = { id, client, topics, ...session, classic: null };
    const after = others.findIndex((other) => other.id > id);
    const members = others.toSpliced(after < 0 ? others.length : after, 0, member);
    // The other members of a group whose strategy changes are classic members.
    this.needsRebalance ||= others.length > 0 && strategy !== this.group.strategy;
    this.group = { ...this.group, strategy, members };
    for (const { topics } of leaving) this.count(topics, -1);
    this.count(topics, 1);
    if (replaced !== undefined) this.replaceStaticMember(replaced.id, id);
    // No rebalance is needed if a static member replaces one with the same subscription.
    const isSame = before === undefined && replaced?.topics.join() === topics.join();
    this.needsRebalance ||= !isSame;
    return true;
  }

  /** Stores the group with its new members. Throws if there are too many groups. */
  commit(): GroupGeneration {
    const { state, timeMs, partitionCounter } = this;
    const group = { ...this.group, partitions: this.transferredGrants() };
    if (this.needsRebalance) {
      return partitionCounter.track(group.name, () => rebalance(state, group, timeMs));
    }
    state.groups.set(group.name, { ...group, changedAtMs: timeMs });
    return { generation: group.generation };
  }

  private count(topics: readonly string[], change: 1 | -1): void {
    for (const topic of topics) {
      const before = this.subscribers.get(topic) ?? 0;
      this.subscribers.set(topic, before + change);
      const size = this.state.topics.get(topic)?.partitions.length ?? 0;
      if (before === 0) this.partitions += size;
      if (before + change === 0) this.partitions -= size;
    }
  }

  /**
   * Returns how many partitions the group would have after a member subscribes to `topics` and the
   * `leaving` members are removed.
   */
  private partitionsWith(topics: readonly string[], leaving: readonly GroupMember[]): number {
    for (const member of leaving) this.count(member.topics, -1);
    this.count(topics, 1);
    const { partitions } = this;
    this.count(topics, -1);
    for (const member of leaving) this.count(member.topics, 1);
    return partitions;
  }

  private replaceStaticMember(former: string, id: string): void {
    const generation = this.state.nextNumber(GENERATIONS);
    this.replacements.push({ former, id, generation });
    this.group = { ...this.group, generation };
  }

  /**
   * Returns the grants after each replaced member's partitions have passed to its last successor in
   * this batch.
   */
  private transferredGrants(): readonly GroupPartition[] {
    const { partitions } = this.group;
    if (this.replacements.length === 0) return partitions;
    const successors = new Map<string, Omit<StaticReplacement, "former">>();
    for (const { former, id, generation } of this.replacements.toReversed()) {
      successors.set(former, successors.get(id) ?? { id, generation });
    }
    return partitions.map((partition): GroupPartition => {
      const target = successors.get(partition.target ?? "")?.id ?? partition.target;
      const successor = successors.get(partition.owner);
      if (successor === undefined) return { ...partition, target };
      const { id, generation } = successor;
      return { ...partition, owner: id, generation, target };
    });
  }

  private refuseTooMany(
    others: readonly GroupMember[],
    fields: JoinFields,
    partitions: number,
  ): void {
    const { state, group } = this;
    if (state.kafkaGroups.get(group.name)?.members.length) {
      throw refusal("group_is_classic", { group: group.name });
    }
    if (group.strategy !== fields.strategy && others.some(({ classic }) => !classic)) {
      throw refusal("other_strategy", { group: group.name, strategy: group.strategy });
    }
    if (others.length >= limits.groupMembers) {
      throw refusal("too_many_members", { group: group.name, count: others.length });
    }
    const max = maxGroupPartitions(state);
    if (partitions > max) throw refusal("group_too_large", { group: group.name, partitions, max });
    if (partitions > group.partitions.length) this.refuseTooManyGrants(partitions);
  }

  /**
   * Limits the partitions of all groups together. Otherwise one client could exhaust the
   * coordinator's memory with many groups that each consume every partition.
   */
  private refuseTooManyGrants(partitions: number): void {
    const { name } = this.group;
    const sum = this.partitionCounter.countExcept(name) + partitions;
    const max = shareOf(this.state, limits.groupsPartitions);
    if (sum <= max) return;
    throw refusal("groups_too_large", { group: name, sum, max });
  }
}

export const groupMember = t.record(memberFields);
/** Identifies a member by its group name and its member id. */
export type GroupMemberName = t.Decoded<typeof groupMember>;

/**
 * Suspends a static member that stops without leaving (member epoch -2 of KIP-848). The member
 * keeps its partitions until its session expires or another process joins with its instance id. The
 * partitions that were being revoked from it are released.
 */
export const suspendMember = command({
  name: "groups.suspend_member",
  since: STATIC_MEMBERS_LEVEL,
  fields: groupMember,
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { group: name, member }, { timeMs }) {
    const group = requireGroup(state, "leave_group", name);
    const members = group.members.map((one) =>
      one.id === member ? { ...one, isSuspended: true } : one
    );
    state.groups.set(name, { ...group, members });
    const partitions = group.partitions.filter(({ target }) => target !== member);
    release(state, [{ group: name, member, partitions }], timeMs);
    return {};
  },
});

export const releaseFields = t.record({
  ...memberFields,
  partitions: t.list(grantedPartition),
});
export type ReleaseFields = t.Decoded<typeof releaseFields>;

/**
 * Grants released partitions to their target members. Each release is handled independently. It is
 * ignored if the member no longer owns the partition in that generation, or if the group no longer
 * exists.
 */
export function release(
  state: GroupsState,
  releases: readonly ReleaseFields[],
  timeMs: number,
): void {
  /**
   * The grants of each affected group, by Raft group id. A grant is null if the partition has no
   * new owner.
   */
  const current = new Map<string, Map<string, GroupPartition | null>>();
  const changed = new Map<string, number>();
  for (const { group: name, member, partitions } of releases) {
    const group = state.groups.get(name);
    if (group === undefined) continue;
    const owned = current.get(name) ??
      new Map<string, GroupPartition | null>(group.partitions.map((one) => [one.raftGroupId, one]));
    current.set(name, owned);
    const released = partitions.filter(({ raftGroupId, generation }) => {
      const partition = owned.get(raftGroupId);
      return partition?.owner === member && partition.generation === generation;
    });
    if (released.length === 0) continue;
    const generation = state.nextNumber(GENERATIONS);
    changed.set(name, generation);
    for (const { raftGroupId } of released) {
      const { target } = owned.get(raftGroupId)!;
      owned.set(
        raftGroupId,
        target === null ? null : { raftGroupId, owner: target, generation, target },
      );
    }
  }
  for (const [name, generation] of changed) {
    const partitions = [...current.get(name)!.values()].filter((partition) => partition !== null);
    const group = state.groups.get(name)!;
    state.groups.set(name, { ...group, partitions, generation, changedAtMs: timeMs });
  }
}

/** Rebalances the given groups after the partitions of their topics have changed. */
export const rebalanceGroups = command({
  name: "groups.settle",
  fields: t.record({ groups: t.list(t.name) }),
  answer: groupGeneration,
  apply(state: GroupsState, { groups }, { timeMs }) {
    let generation = 0;
    for (const groupName of groups) {
      const group = state.groups.get(groupName);
      if (group === undefined || isBalanced(state, group)) continue;
      ({ generation } = rebalance(state, group, timeMs));
    }
    return { generation };
  },
});

/**
 * Reserves a generation for an offset reset. The group must be empty. The generation is higher than
 * that of any earlier member and lower than that of any later member.
 */
export const reserveGeneration = command({
  name: "groups.reserve",
  audit: ({ group, topic }) => `reset group ${group} in topic ${topic}`,
  fields: t.record({
    group: t.name,
    topic: t.name,
    isKafkaCommit: t.since(LASTING_GROUPS_LEVEL, t.flag, false),
  }),
  answer: reserveGenerationMethod.answer,
  apply(state: GroupsState, { group: groupName, topic, isKafkaCommit }, context) {
    const { timeMs } = context;
    const isNew = !state.groups.has(groupName);
    const group = state.groups.get(groupName) ?? newGroup(state, groupName, timeMs);
    requireEmpty(state, "reset_group", groupName);
    const topics = [...new Set([...group.topics, topic])].sort();
    const { generation } = rebalance(state, { ...group, topics }, timeMs);
    // Kafka's tools reset any group with a commit, which does not show who its consumers are.
    if (isKafkaCommit && isNew) recordProtocol(state, groupName, true, context);
    return { generation, born: state.groups.get(groupName)!.born };
  },
});

/** Adds a topic in which a group has committed an offset to the group's topics. */
export const addGroupTopic = command({
  name: "groups.add_topic",
  since: GROUP_TOPICS_LEVEL,
  fields: t.record({ group: t.name, topic: t.name }),
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { group: name, topic }) {
    const group = state.groups.get(name);
    if (group === undefined || group.topics.includes(topic)) return {};
    state.groups.set(name, { ...group, topics: [...group.topics, topic].sort() });
    return {};
  },
});

/**
 * Returns whether a group's grants cover all partitions of its subscribed topics and include no
 * deleted partitions.
 */
export function isBalanced(state: GroupsView, group: ConsumerGroup): boolean {
  const partitionCounter = new Set(group.partitions.map(({ raftGroupId }) => raftGroupId));
  return groupTopics(state, group).every(({ partitions }) =>
    partitions.every((raftGroupId) => partitionCounter.has(raftGroupId))
  ) && group.partitions.every(({ raftGroupId }) => state.partitionOf(raftGroupId) !== undefined);
}

/** Returns how many partitions a rebalance of the group would assign. */
export function countAssignablePartitions(state: GroupsView, group: ConsumerGroup): number {
  return groupTopics(state, group).reduce((sum, { partitions }) => sum + partitions.length, 0);
}

/**
 * Returns the existing topics that members subscribe to, sorted by name. Partitions beyond the
 * limit per group are omitted.
 */
function groupTopics(state: GroupsView, { members }: Pick<ConsumerGroup, "members">) {
  const names = [...new Set(members.flatMap(({ topics }) => topics))].sort();
  let remaining = maxGroupPartitions(state);
  return names.flatMap((topicName) => {
    const topic = state.topics.get(topicName);
    if (topic === undefined) return [];
    const partitions = topic.partitions.slice(0, remaining).map(({ raftGroupId }) => raftGroupId);
    remaining -= partitions.length;
    return [{ name: topicName, partitions }];
  });
}

/**
 * Rebalances a group in a new generation, grants the partitions that have no owner, and stores the
 * group.
 */
export function rebalance(
  state: GroupsState,
  group: ConsumerGroup,
  timeMs: number,
): GroupGeneration {
  refuseTooMany(state, group.name);
  const generation = state.nextNumber(GENERATIONS);
  const { members, strategy } = group;
  const topics = groupTopics(state, group);
  const memberIds = new Set(members.map(({ id }) => id));
  const owned = new Map(
    group.partitions.filter(({ owner }) => memberIds.has(owner)).map((
      one,
    ) => [one.raftGroupId, one]),
  );
  const owners = new Map([...owned].map(([raftGroupId, { owner }]) => [raftGroupId, owner]));
  const targets = assign(strategy, members, topics, owners, state.copartitions);
  const existing = new Set(topics.flatMap(({ partitions }) => partitions));
  const partitions: GroupPartition[] = [];
  for (const raftGroupId of [...new Set([...existing, ...owned.keys()])].sort()) {
    const target = targets.get(raftGroupId) ?? null;
    const current = owned.get(raftGroupId);
    if (current !== undefined) {
      // A partition of a deleted topic is dropped without waiting for its release.
      const isDeleted = target === null && state.partitionOf(raftGroupId) === undefined;
      if (!isDeleted) partitions.push({ ...current, target });
    } else if (target !== null) partitions.push({ raftGroupId, owner: target, generation, target });
  }
  const consumedTopics = new Set([...group.topics, ...topics.map(({ name }) => name)]);
  const existingTopics = [...consumedTopics].filter((topic) => state.topics.has(topic)).sort();
  const maxTopics = state.allowsLargeGroups ? limits.largeGroupPartitions : limits.topicPartitions;
  state.groups.set(group.name, {
    ...group,
    generation,
    topics: existingTopics.slice(0, maxTopics),
    partitions,
    changedAtMs: timeMs,
  });
  return { generation };
}

/**
 * The name of the generation counter. All groups share it, so a group that is deleted and created
 * again never reuses a generation.
 */
export const GENERATIONS = "generation";

/** Returns the record of a new group. It is not stored until the caller rebalances the group. */
export function newGroup(state: GroupsState, groupName: string, timeMs: number): ConsumerGroup {
  return {
    name: groupName,
    strategy: "round_robin",
    born: state.counters.get(GENERATIONS) ?? 1,
    generation: 0,
    topics: [],
    members: [],
    partitions: [],
    createdAtMs: timeMs,
    changedAtMs: timeMs,
    isKafka: false,
  };
}

/** Records through which protocol a stored group was joined or created. */
export function recordProtocol(
  { groups }: GroupsState,
  name: string,
  isKafka: boolean,
  context: HasFeatureLevel,
): void {
  const group = groups.get(name)!;
  if (levelOf(context) < LASTING_GROUPS_LEVEL || group.isKafka === isKafka) return;
  groups.set(name, { ...group, isKafka });
}

function refuseTooMany(state: GroupsState, groupName: string): void {
  const max = shareOf(state, limits.groups);
  if (state.groups.has(groupName) || state.groups.size < max) return;
  const subcode = state.groupsShare === 1 ? "cluster_has_too_many_groups" : "too_many_groups";
  throw refusal(subcode, { group: groupName, max });
}

export function requireGroup(
  state: GroupsView,
  action: ActionName,
  groupName: string,
): ConsumerGroup {
  const group = state.groups.get(groupName);
  if (group !== undefined) return group;
  throw refusal("group_missing", { action, subject: groupName });
}

/** Throws `group_not_empty` if a group has members, whichever protocol they use. */
export function requireEmpty(state: GroupsState, action: ActionName, groupName: string): void {
  const count = state.memberCount(groupName);
  if (count === 0) return;
  throw refusal("group_has_members", { action, subject: groupName, count });
}

/**
 * Throws `invalid_argument` if a member subscribes to too many topics. At feature level 1, an empty
 * subscription is also refused.
 */
export function refuseTopicCount(
  { groupsShare, allowsLargeGroups }: Pick<GroupsView, "groupsShare" | "allowsLargeGroups">,
  { group, topics }: Pick<JoinFields, "group" | "topics">,
): void {
  const [min, max] = groupsShare === 1
    ? [1, limits.memberTopics]
    : [0, allowsLargeGroups ? limits.largeGroupPartitions : limits.topicsPerCoordinator];
  if (topics.length < min || topics.length > max) {
    throw refusal("invalid_topic_count", { group, min, max });
  }
  if (topics.reduce((sum, topic) => sum + topic.length, 0) > limits.subscriptionBytes) {
    throw refusal("subscription_too_large", { group, maxBytes: limits.subscriptionBytes });
  }
}

/** Throws if a join is invalid in any group. */
export function validateJoin(state: GroupsView, fields: JoinFields, returning: boolean): void {
  const { group } = fields;
  const { shortestSessionMs, longestSessionMs } = limits;
  if (fields.sessionTimeoutMs < shortestSessionMs || fields.sessionTimeoutMs > longestSessionMs) {
    throw refusal("invalid_session_timeout", {
      group,
      minMs: shortestSessionMs,
      maxMs: longestSessionMs,
    });
  }
  refuseTopicCount(state, fields);
  const missing = fields.topics.find((topic) => !state.topics.has(topic));
  if (missing !== undefined && !returning) {
    throw refusal("subscribed_topic_missing", { group, topic: missing });
  }
}
