/**
 * MACHINE. Commands about consumer groups: which members it has, and which of them may consume
 * which partition. A rebalance is cooperative: each change decides again which member should have
 * which partition (`assign.ts`), grants what is free at once, and leaves the rest with its owner
 * until the owner releases it, leaves or is expelled. Partitions that stay are not touched.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { assign } from "./assign.ts";
import {
  grantedPartition,
  type GroupGeneration,
  groupGeneration,
  reserveGenerationMethod,
  strategy,
} from "../protocol/groups.ts";
import { memberFields } from "../protocol/method.ts";
import { command, decision } from "./command.ts";
import { type ConsumerGroup, type GroupMember, type GroupPartition } from "./group_records.ts";
import { type GroupsState, type GroupsView, shareOf } from "./group_state.ts";

export const joinFields = t.record({
  ...memberFields,
  client: t.label,
  topics: t.list(t.name),
  strategy,
  sessionTimeoutMs: t.whole,
  /** Name of a place in the group; null for none. */
  instance: t.nullable(t.name),
});
export type JoinFields = t.Decoded<typeof joinFields>;

/**
 * A member comes, or comes again with other topics. The first one decides on the strategy. One that
 * comes for a named place which another member has takes it over.
 */
export const joinGroup = command({
  name: "groups.join",
  // Members had no instance at first.
  fields: t.grown(joinFields, { fields: 6, added: [null] }),
  answer: groupGeneration,
  apply(state: GroupsState, fields, { timeMs }) {
    const crowd = new Crowd(state, fields.group, timeMs);
    if (crowd.admit(fields, false)) return crowd.settle();
    return { generation: state.groups.get(fields.group)!.generation };
  },
});

/** Partitions that all groups divide, counted once for all groups that are joined in a command. */
export class DividedPartitions {
  private sum: number | null = null;

  constructor(private readonly groups: ReadonlyMap<string, ConsumerGroup>) {}

  /** Those of all groups but one. */
  beside(groupName: string): number {
    this.sum ??= [...this.groups.values()].reduce((sum, group) => sum + group.partitions.length, 0);
    return this.sum - this.sizeOf(groupName);
  }

  /** Takes note of what `change` does to one group. */
  during<T>(groupName: string, change: () => T): T {
    const before = this.sizeOf(groupName);
    const result = change();
    if (this.sum !== null) this.sum += this.sizeOf(groupName) - before;
    return result;
  }

  private sizeOf(groupName: string): number {
    return this.groups.get(groupName)?.partitions.length ?? 0;
  }
}

/** A member in the place of another one, under a generation that fences that one. */
interface Takeover {
  readonly former: string;
  readonly id: string;
  readonly generation: number;
}

/**
 * The members that join a group in one command. What they are judged by is counted once, and the
 * partitions of those whose places are taken change hands at the end: a client may send thousands
 * of joins at a time, and with each of them all members and partitions would be looked at again.
 */
export class Crowd {
  private group: ConsumerGroup;
  private divides = false;
  private readonly takeovers: Takeover[] = [];
  /** How many members subscribe to each topic. */
  private readonly subscribers = new Map<string, number>();
  /** Partitions of the topics that have subscribers. */
  private partitions = 0;

  constructor(
    private readonly state: GroupsState,
    groupName: string,
    private readonly timeMs: number,
    private readonly divided = new DividedPartitions(state.groups),
  ) {
    this.group = state.groups.get(groupName) ?? newGroup(state, groupName, timeMs);
    for (const { topics } of this.group.members) this.count(topics, 1);
  }

  /**
   * Takes a member in; false where it is one already. `returning`: its topics need not exist.
   * `exclusive`: it may replace only a suspended member of its instance. Throws the refusal.
   */
  admit(fields: JoinFields, returning: boolean, exclusive = false): boolean {
    refuseImpossible(this.state, fields, returning);
    const { members: present } = this.group;
    const { member: id, client, sessionTimeoutMs, strategy, instance } = fields;
    const replaced = instance === null
      ? undefined
      : present.find((member) => member.instance === instance && member.id !== id);
    if (exclusive && replaced?.isSuspended === false) {
      const reason =
        `member ${replaced.id} still uses instance ${instance}; stop that process first`;
      throw new TrilogError("fenced", `Cannot join group ${fields.group}: ${reason}`);
    }
    const before = present.find((member) => member.id === id);
    const leaving = [before, replaced].filter((member) => member !== undefined);
    const others = leaving.length === 0
      ? present
      : present.filter((member) => !leaving.includes(member));
    const topics = [...new Set(fields.topics)].sort();
    this.refuseTooMany(others, fields, this.partitionsWith(topics, leaving));
    if (before?.topics.join() === topics.join() && !before.isSuspended) return false;
    const joinedAtMs = before?.joinedAtMs ?? this.timeMs;
    const session = { sessionTimeoutMs, joinedAtMs, instance, isSuspended: false };
    const member: GroupMember = { id, client, topics, ...session };
    const after = others.findIndex((other) => other.id > id);
    const members = others.toSpliced(after < 0 ? others.length : after, 0, member);
    this.group = { ...this.group, strategy, members };
    for (const { topics } of leaving) this.count(topics, -1);
    this.count(topics, 1);
    if (replaced !== undefined) this.takeOver(replaced.id, id);
    // Where both subscribe to the same topics, no other member is asked for anything.
    const isSame = before === undefined && replaced?.topics.join() === topics.join();
    this.divides ||= !isSame;
    return true;
  }

  /** Stores the group with its new members; throws where there are too many groups. */
  settle(): GroupGeneration {
    const { state, timeMs, divided } = this;
    const group = { ...this.group, partitions: this.handedOver() };
    if (this.divides) return divided.during(group.name, () => change(state, group, timeMs));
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

  /** Partitions to divide once a member has these topics, and others have gone. */
  private partitionsWith(topics: readonly string[], leaving: readonly GroupMember[]): number {
    for (const member of leaving) this.count(member.topics, -1);
    this.count(topics, 1);
    const { partitions } = this;
    this.count(topics, -1);
    for (const member of leaving) this.count(member.topics, 1);
    return partitions;
  }

  private takeOver(former: string, id: string): void {
    const generation = this.state.nextNumber(GENERATIONS);
    this.takeovers.push({ former, id, generation });
    this.group = { ...this.group, generation };
  }

  /** The partitions once the last member that took a place has what the first one had there. */
  private handedOver(): readonly GroupPartition[] {
    const { partitions } = this.group;
    if (this.takeovers.length === 0) return partitions;
    const heirs = new Map<string, Omit<Takeover, "former">>();
    for (const { former, id, generation } of this.takeovers.toReversed()) {
      heirs.set(former, heirs.get(id) ?? { id, generation });
    }
    return partitions.map((partition): GroupPartition => {
      const target = heirs.get(partition.target ?? "")?.id ?? partition.target;
      const heir = heirs.get(partition.owner);
      if (heir === undefined) return { ...partition, target };
      const { id, generation } = heir;
      return { ...partition, owner: id, generation, target };
    });
  }

  private refuseTooMany(
    others: readonly GroupMember[],
    fields: JoinFields,
    partitions: number,
  ): void {
    const { state, group } = this;
    const refuse = (reason: string) =>
      new TrilogError("invalid_argument", `Cannot join group ${group.name}: ${reason}`);
    if (state.kafkaGroups.get(group.name)?.members.length) throw refuse("Kafka clients use it");
    if (others.length > 0 && group.strategy !== fields.strategy) {
      throw refuse(`its members divide partitions by ${group.strategy}`);
    }
    if (others.length >= limits.groupMembers) throw refuse(`it has ${others.length} members`);
    if (partitions > limits.groupPartitions) {
      throw refuse(`it would have ${partitions} partitions, more than ${limits.groupPartitions}`);
    }
    if (partitions > group.partitions.length) this.refuseFullTable(partitions);
  }

  /** One client could make groups of all partitions until the managers have no memory left. */
  private refuseFullTable(partitions: number): void {
    const { name } = this.group;
    const sum = this.divided.beside(name) + partitions;
    const most = shareOf(this.state, limits.groupsPartitions);
    if (sum <= most) return;
    throw new TrilogError(
      "too_many_groups",
      `Cannot join group ${name}: all groups together would consume ${sum} partitions, more ` +
        `than ${most}`,
    );
  }
}

export const groupMember = t.record(memberFields);
/** A member by its name. */
export type GroupMemberName = t.Decoded<typeof groupMember>;

/** A member goes: what it had is free. To leave twice does no harm. */
export const leaveGroup = command({
  name: "groups.leave",
  fields: groupMember,
  answer: groupGeneration,
  apply: (state: GroupsState, fields, { timeMs }) => removeMember(state, fields, timeMs),
});

/**
 * A static member stops without leaving (member epoch -2 of KIP-848). It keeps its partitions until
 * its session expires or another process joins under its instance. Those that it was asked to give up
 * are released.
 */
export const suspendMember = command({
  name: "groups.suspend_member",
  since: THIRD_LEVEL,
  fields: groupMember,
  answer: t.record<Record<never, never>>({}),
  apply(state: GroupsState, { group: name, member }, { timeMs }) {
    const group = requireGroup(state, "leave", name);
    const members = group.members.map((one) =>
      one.id === member ? { ...one, isSuspended: true } : one
    );
    state.groups.set(name, { ...group, members });
    const partitions = group.partitions.filter(({ target }) => target !== member);
    release(state, [{ group: name, member, partitions }], timeMs);
    return {};
  },
});

/**
 * As `groups.expel_members`, with a generation for each member: in logs of earlier versions. A group
 * is divided again for each of them, which takes seconds where there are hundreds.
 */
export const expelMembers = decision({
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

export const releaseFields = t.record({
  ...memberFields,
  partitions: t.list(grantedPartition),
});
export type ReleaseFields = t.Decoded<typeof releaseFields>;

/** A member will never again consume these under these generations. */
export const releasePartitions = command({
  name: "groups.release",
  fields: releaseFields,
  answer: groupGeneration,
  apply(state: GroupsState, fields, { timeMs }) {
    requireGroup(state, "release partitions of", fields.group);
    release(state, [fields], timeMs);
    return { generation: state.groups.get(fields.group)!.generation };
  },
});

/**
 * Grants released partitions to the members that they are meant for. Each release counts by itself:
 * one that names what its member does not have any more, or a group that is gone, changes nothing.
 */
export function release(
  state: GroupsState,
  releases: readonly ReleaseFields[],
  timeMs: number,
): void {
  /** Partitions of the groups concerned, by Raft group; null for one that no member is to have. */
  const present = new Map<string, Map<string, GroupPartition | null>>();
  const changed = new Map<string, number>();
  for (const { group: name, member, partitions } of releases) {
    const group = state.groups.get(name);
    if (group === undefined) continue;
    const owned = present.get(name) ??
      new Map<string, GroupPartition | null>(group.partitions.map((one) => [one.groupId, one]));
    present.set(name, owned);
    const released = partitions.filter(({ groupId, generation }) => {
      const partition = owned.get(groupId);
      return partition?.owner === member && partition.generation === generation;
    });
    if (released.length === 0) continue;
    const generation = state.nextNumber(GENERATIONS);
    changed.set(name, generation);
    for (const { groupId } of released) {
      const { target } = owned.get(groupId)!;
      owned.set(groupId, target === null ? null : { groupId, owner: target, generation, target });
    }
  }
  for (const [name, generation] of changed) {
    const partitions = [...present.get(name)!.values()].filter((partition) => partition !== null);
    const group = state.groups.get(name)!;
    state.groups.set(name, { ...group, partitions, generation, changedAtMs: timeMs });
  }
}

/** Topics have changed: divides the partitions that there are now. */
export const settleGroups = command({
  name: "groups.settle",
  fields: t.record({ groups: t.list(t.name) }),
  answer: groupGeneration,
  apply(state: GroupsState, { groups }, { timeMs }) {
    let generation = 0;
    for (const groupName of groups) {
      const group = state.groups.get(groupName);
      if (group === undefined || isSettled(state, group)) continue;
      ({ generation } = change(state, group, timeMs));
    }
    return { generation };
  },
});

/**
 * A generation for a reset, while the group has no members: higher than that of any member before
 * it, lower than that of any after it.
 */
export const reserveGeneration = command({
  name: "groups.reserve",
  audit: ({ group, topic }) => `reset group ${group} in topic ${topic}`,
  fields: reserveGenerationMethod.fields,
  answer: reserveGenerationMethod.answer,
  apply(state: GroupsState, { group: groupName, topic }, { timeMs }) {
    const group = state.groups.get(groupName) ?? newGroup(state, groupName, timeMs);
    requireEmpty(state, "reset", groupName);
    const topics = [...new Set([...group.topics, topic])].sort();
    const { generation } = change(state, { ...group, topics }, timeMs);
    return { generation, born: state.groups.get(groupName)!.born };
  },
});

/** Whether a group divides all partitions that there are to divide, and no others. */
export function isSettled(state: GroupsView, group: ConsumerGroup): boolean {
  const divided = new Set(group.partitions.map(({ groupId }) => groupId));
  return groupTopics(state, group).every(({ partitions }) =>
    partitions.every((groupId) => divided.has(groupId))
  ) && group.partitions.every(({ groupId }) => state.partitionOf(groupId) !== undefined);
}

/** How many partitions a group divides when it is settled. */
export function partitionsToDivide(state: GroupsView, group: ConsumerGroup): number {
  return groupTopics(state, group).reduce((sum, { partitions }) => sum + partitions.length, 0);
}

/** Existing topics that members subscribe to, by name; no more partitions than a group may have. */
function groupTopics(state: GroupsView, { members }: Pick<ConsumerGroup, "members">) {
  const names = [...new Set(members.flatMap(({ topics }) => topics))].sort();
  let room = limits.groupPartitions;
  return names.flatMap((topicName) => {
    const topic = state.topics.get(topicName);
    if (topic === undefined) return [];
    const partitions = topic.partitions.slice(0, room).map(({ groupId }) => groupId);
    room -= partitions.length;
    return [{ name: topicName, partitions }];
  });
}

function removeMember(
  state: GroupsState,
  { group: groupName, member }: GroupMemberName,
  timeMs: number,
): GroupGeneration {
  const group = requireGroup(state, "leave", groupName);
  const members = group.members.filter(({ id }) => id !== member);
  if (members.length === group.members.length) return { generation: group.generation };
  return change(state, { ...group, members }, timeMs);
}

/** Divides the partitions again, grants what is free and stores the group. */
export function change(state: GroupsState, group: ConsumerGroup, timeMs: number): GroupGeneration {
  refuseTooMany(state, group.name);
  const generation = state.nextNumber(GENERATIONS);
  const { members, strategy } = group;
  const topics = groupTopics(state, group);
  const living = new Set(members.map(({ id }) => id));
  const owned = new Map(
    group.partitions.filter(({ owner }) => living.has(owner)).map((one) => [one.groupId, one]),
  );
  const holders = new Map([...owned].map(([groupId, { owner }]) => [groupId, owner]));
  const targets = assign(strategy, members, topics, holders);
  const existing = new Set(topics.flatMap(({ partitions }) => partitions));
  const partitions: GroupPartition[] = [];
  for (const groupId of [...new Set([...existing, ...owned.keys()])].sort()) {
    const target = targets.get(groupId) ?? null;
    const present = owned.get(groupId);
    if (present !== undefined) {
      // A topic that was deleted has nothing that a member could release.
      const gone = target === null && state.partitionOf(groupId) === undefined;
      if (!gone) partitions.push({ ...present, target });
    } else if (target !== null) partitions.push({ groupId, owner: target, generation, target });
  }
  const known = new Set([...group.topics, ...topics.map(({ name }) => name)]);
  const kept = [...known].filter((topic) => state.topics.has(topic)).sort();
  state.groups.set(group.name, {
    ...group,
    generation,
    topics: kept.slice(0, limits.topicPartitions),
    partitions,
    changedAtMs: timeMs,
  });
  return { generation };
}

/** One counter for every change of any group: a group that was forgotten never gets a number again. */
export const GENERATIONS = "generation";

/** A group that the next change of this command stores. */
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
  };
}

function refuseTooMany(state: GroupsState, groupName: string): void {
  const most = shareOf(state, limits.groups);
  if (state.groups.has(groupName) || state.groups.size < most) return;
  const owner = state.groupsShare === 1 ? "the cluster" : "its home";
  throw new TrilogError(
    "too_many_groups",
    `Cannot create group ${groupName}: ${owner} has ${most} groups; delete one first`,
  );
}

export function requireGroup(state: GroupsView, act: string, groupName: string): ConsumerGroup {
  const group = state.groups.get(groupName);
  if (group !== undefined) return group;
  const message = `Cannot ${act} group ${groupName}: there is no such group`;
  throw new TrilogError("no_such_group", message);
}

/** Throws `group_not_empty` while a group has members of any kind. */
export function requireEmpty(state: GroupsState, act: string, groupName: string): void {
  const count = state.memberCount(groupName);
  if (count === 0) return;
  const members = `${count} active ${count === 1 ? "member" : "members"}`;
  throw new TrilogError("group_not_empty", `Cannot ${act} group ${groupName}: it has ${members}`);
}

/** Throws `invalid_argument` for a member with too many topics; managers take none without any. */
export function refuseTopicCount(
  { groupsShare }: Pick<GroupsView, "groupsShare">,
  { group, topics }: Pick<JoinFields, "group" | "topics">,
): void {
  const [least, most] = groupsShare === 1 ? [1, limits.memberTopics] : [0, limits.homeTopics];
  if (topics.length >= least && topics.length <= most) return;
  const reason = `a member subscribes to ${least} to ${most} topics`;
  throw new TrilogError("invalid_argument", `Cannot join group ${group}: ${reason}`);
}

function refuseImpossible(state: GroupsState, fields: JoinFields, returning: boolean): void {
  const act = `join group ${fields.group}`;
  const { shortestSessionMs, longestSessionMs } = limits;
  const refuse = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot ${act}: ${reason}`);
  if (fields.sessionTimeoutMs < shortestSessionMs || fields.sessionTimeoutMs > longestSessionMs) {
    throw refuse(
      `a session timeout is from ${shortestSessionMs} to ${longestSessionMs} milliseconds`,
    );
  }
  refuseTopicCount(state, fields);
  const missing = fields.topics.find((topic) => !state.topics.has(topic));
  if (missing !== undefined && !returning) {
    throw new TrilogError("no_such_topic", `Cannot ${act}: there is no topic ${missing}`);
  }
}
