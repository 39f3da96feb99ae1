/**
 * MACHINE. This module holds the membership state of a coordinator partition, which consists of the
 * members of its consumer groups and their partition assignments. The commands are listed in
 * `state/group_commands.ts`. The topic metadata is a copy that the partition's leader fetches from
 * the managers and writes to the log.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import {
  ADDED_PARTITIONS_LEVEL,
  COPARTITIONING_LEVEL,
  FIRST_LEVEL,
  LARGE_GROUPS_LEVEL,
  LATE_COPIES_LEVEL,
} from "../../base/stored_levels.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import { type Packable, unpack } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { encodeRefusal, encodeSuccess } from "../../manager/metadata/command.ts";
import { groupCommands } from "../../manager/metadata/groups/group_commands.ts";
import {
  type ConsumerGroup,
  decodeStoredGroup,
  encodeStoredGroup,
  type GroupPartition,
  type KafkaGroup,
} from "../../manager/metadata/groups/group_records.ts";
import type { GroupsState, GroupTopic } from "../../manager/metadata/groups/group_state.ts";
import { GENERATIONS } from "../../manager/metadata/groups/groups.ts";
import { RequestResults, storedRequest } from "../../manager/metadata/requests.ts";
import { sortedValues } from "../../manager/metadata/state.ts";
import { AddedPartitions, storedAddedPartitions } from "./added_partitions.ts";
import type { CommandOf } from "../commands.ts";
import { storedRefusal, StoredRefusals } from "../../manager/metadata/stored_refusals.ts";
import { refusal } from "../../base/refusals/refusal.ts";

/**
 * The member id under which all members of a classic Kafka group commit offsets, because any of
 * them may commit for any partition.
 */
export const CLASSIC_GROUP_MEMBER = "kafka";
/**
 * The number of generations that are skipped after an unclean recovery. The lost log entries cannot
 * have used this many generations.
 */
const RECOVERY_GENERATION_SKIP = 1_000_000;

const commands = new Map(groupCommands.map((command) => [command.name, command]));

/** The identity under which a member commits. */
interface Committer {
  readonly group: string;
  readonly generation: number;
  readonly member: string;
}

/**
 * The fraction of the managers' limits at feature level 1 that one coordinator partition may use. It
 * is more than an equal share, because group names do not hash perfectly evenly.
 */
export const COORDINATOR_SHARE = 1 / 4;

export class MembershipState implements GroupsState {
  readonly groupsShare = COORDINATOR_SHARE;
  readonly counters = new Map<string, number>([[GENERATIONS, 1]]);
  readonly topics = new Map<string, GroupTopic>();
  readonly groups = new Map<string, ConsumerGroup>();
  readonly kafkaGroups = new Map<string, KafkaGroup>();
  readonly requests = new RequestResults();
  readonly refusals = new StoredRefusals();
  /** Whether the import of groups from the managers has finished. */
  isImported = false;
  /** The latest epoch of the coordinator partition for which generations have been skipped. */
  epoch = 1;
  /** The version of the cluster metadata from which `topics` was copied. */
  version = 0;
  placementVersion = 0;
  /** It is set by the first command that is applied at feature level 3. */
  allowsLargeGroups = false;
  /** It follows from the level of each command, and is therefore not stored. */
  copartitions = false;
  private readonly partitionsById = new Map<string, { topic: GroupTopic; partition: number }>();
  private readonly added = new AddedPartitions();
  private readonly grantsCache = new WeakMap<ConsumerGroup, ReadonlyMap<string, GroupPartition>>();

  /** The next generation number, which increases with every change to any group. */
  get nextGeneration(): number {
    return this.counters.get(GENERATIONS)!;
  }

  /** Applies a group command, and returns its encoded result or refusal. */
  run(bytes: Uint8Array, context: ApplyContext): Uint8Array {
    this.allowsLargeGroups ||= levelOf(context) >= LARGE_GROUPS_LEVEL;
    this.copartitions = levelOf(context) >= COPARTITIONING_LEVEL;
    try {
      const [requestId, name, fields] = unpack(bytes) as readonly [string, string, Packable];
      const command = commands.get(name);
      if (command === undefined || (command.since ?? FIRST_LEVEL) > levelOf(context)) {
        throw new TrilogError("malformed", "Cannot change groups: there is no such command");
      }
      this.refusals.refuseCopy(requestId, name);
      return this.requests.once(requestId, name, context, () => {
        const decoded = command.fields.decode(fields, name, levelOf(context));
        const apply = () => command.apply(this, decoded, context);
        const result = this.refusals.watch(requestId, command, levelOf(context), apply);
        return encodeSuccess(command.answer.encode(result));
      });
    } catch (thrown) {
      if (thrown instanceof TrilogError) return encodeRefusal(thrown, levelOf(context));
      throw thrown;
    }
  }

  updateTopics(
    { version, topics }: Pick<CommandOf<"topics">, "version" | "topics">,
    level: number = FIRST_LEVEL,
  ): void {
    if (version < this.version) return;
    this.allowsLargeGroups ||= level >= LARGE_GROUPS_LEVEL;
    // The first `topics` command lists the topics that imported groups already consumed, so none of
    // the partitions in that command counts as added.
    if (level >= ADDED_PARTITIONS_LEVEL && this.version > 0) {
      for (const { name, partitions } of topics) {
        const before = partitionIdsOf(this.topics.get(name) ?? { name, partitions: [] });
        this.added.topicChanged(name, before, partitions ?? [], this.groups.values());
      }
    }
    this.version = version;
    this.placementVersion += 1;
    for (const { name, partitions } of topics) {
      for (const { raftGroupId } of this.topics.get(name)?.partitions ?? []) {
        this.partitionsById.delete(raftGroupId);
      }
      this.topics.delete(name);
      if (partitions === null) continue;
      const topic = { name, partitions: partitions.map((raftGroupId) => ({ raftGroupId })) };
      this.topics.set(name, topic);
      for (const [partition, raftGroupId] of partitions.entries()) {
        this.partitionsById.set(raftGroupId, { topic, partition });
      }
    }
  }

  /**
   * Imports a chunk of groups. Chunks are ignored once the import has finished, because a duplicate
   * would undo later changes.
   */
  importGroups(
    { isFirst, isLast, generation, groups }: Omit<CommandOf<"adopt_groups">, "kind">,
  ): void {
    if (this.isImported) return;
    if (isFirst) {
      this.groups.clear();
      this.kafkaGroups.clear();
    }
    for (const packed of groups) {
      const { group, kafka } = decodeStoredGroup(packed.slice());
      this.groups.set(group.name, group);
      if (kafka !== null) this.kafkaGroups.set(group.name, kafka);
    }
    this.counters.set(GENERATIONS, Math.max(this.nextGeneration, generation));
    this.isImported = isLast;
  }

  skipGenerations({ epoch }: CommandOf<"leap">): void {
    if (epoch <= this.epoch) return;
    this.epoch = epoch;
    this.counters.set(GENERATIONS, this.nextGeneration + RECOVERY_GENERATION_SKIP);
  }

  nextNumber(purpose: "generation"): number {
    const number = this.counters.get(purpose)!;
    this.counters.set(purpose, number + 1);
    return number;
  }

  partitionOf(raftGroupId: string): { topic: GroupTopic; partition: number } | undefined {
    return this.partitionsById.get(raftGroupId);
  }

  isAddedPartition(group: string, topic: string, partition: number): boolean {
    return this.added.has(group, topic, partition);
  }

  memberCount(group: string): number {
    const nativeMembers = this.groups.get(group)?.members.length ?? 0;
    return nativeMembers + (this.kafkaGroups.get(group)?.members.length ?? 0);
  }

  removeGroup(group: string): void {
    this.groups.delete(group);
    this.kafkaGroups.delete(group);
    this.added.removeGroup(group);
  }

  /**
   * Returns the names of the groups that consume, or have consumed, the topic of this partition.
   */
  consumersOf(raftGroupId: string): string[] {
    const topic = this.partitionOf(raftGroupId)?.topic.name;
    return [...this.groups.values()]
      .filter(({ topics }) => topic !== undefined && topics.includes(topic))
      .map(({ name }) => name);
  }

  /** Returns the generation in which a group was created, or 0 if the group does not exist. */
  creationGenerationOf(group: string): number {
    return this.groups.get(group)?.born ?? 0;
  }

  /**
   * Returns true if the member owns the partition and false if no member does. Throws `fenced` if
   * the partition has another owner or another generation.
   */
  isOwner(raftGroupId: string, { group: name, generation, member }: Committer): boolean {
    const group = this.groups.get(name);
    if (group === undefined) return false;
    const isKafka = (this.kafkaGroups.get(name)?.members.length ?? 0) > 0;
    const grant = isKafka
      ? { owner: CLASSIC_GROUP_MEMBER, generation: group.generation }
      : this.grantsOf(group).get(raftGroupId);
    if (grant?.owner === member && grant.generation === generation) return true;
    if (grant === undefined) return false;
    throw refusal("partition_reassigned", {
      group: name,
      member,
      generation,
      owner: String(grant.owner),
      ownerGeneration: grant.generation,
    });
  }

  /** Throws `fenced` if a classic Kafka group has members and `memberId` is not among them. */
  requireClassicMember(group: string, memberId: string): void {
    const members = this.kafkaGroups.get(group)?.members ?? [];
    if (members.length === 0 || members.some(({ joined }) => joined.id === memberId)) return;
    throw refusal("member_left", { group, member: memberId });
  }

  private grantsOf(group: ConsumerGroup): ReadonlyMap<string, GroupPartition> {
    const cached = this.grantsCache.get(group);
    if (cached !== undefined) return cached;
    const grants = new Map(group.partitions.map((grant) => [grant.raftGroupId, grant]));
    this.grantsCache.set(group, grants);
    return grants;
  }

  checksum(): number {
    const { groups, kafkaGroups, topics, nextGeneration, version } = this;
    const sum = mixOf(groups.size, kafkaGroups.size, topics.size, nextGeneration, version);
    return this.refusals.size === 0 ? sum : mixOf(sum, this.refusals.size);
  }

  store(): Packable {
    return storedMembers.encode({
      generation: this.nextGeneration,
      isImported: this.isImported,
      epoch: this.epoch,
      version: this.version,
      topics: sortedValues(this.topics).map((topic) => ({
        ...topic,
        partitions: partitionIdsOf(topic),
      })),
      groups: sortedValues(this.groups).map((group) =>
        encodeStoredGroup(group, this.kafkaGroups.get(group.name) ?? null)
      ),
      requests: this.requests.stored(),
      added: this.added.store(),
      allowsLargeGroups: this.allowsLargeGroups,
      refusals: this.refusals.size === 0 ? null : this.refusals.stored(),
    });
  }

  static restore(packed: Packable): MembershipState {
    const stored = storedMembers.decode(packed, "members");
    const members = new MembershipState();
    members.updateTopics(stored);
    members.importGroups({ ...stored, isFirst: true, isLast: stored.isImported });
    members.epoch = stored.epoch;
    members.requests.load(stored.requests);
    members.added.load(stored.added);
    members.allowsLargeGroups = stored.allowsLargeGroups;
    for (const refusal of stored.refusals ?? []) members.refusals.add(refusal);
    return members;
  }
}

/** Returns the Raft group ids of a topic's partitions. */
export function partitionIdsOf({ partitions }: GroupTopic): string[] {
  return partitions.map(({ raftGroupId }) => raftGroupId);
}

const storedMembers = t.record({
  generation: t.whole,
  isImported: t.flag,
  epoch: t.whole,
  version: t.whole,
  topics: t.list(t.record({ name: t.name, partitions: t.list(t.token) })),
  groups: t.list(t.binary),
  requests: t.list(storedRequest),
  added: t.since(ADDED_PARTITIONS_LEVEL, storedAddedPartitions, null),
  allowsLargeGroups: t.since(LARGE_GROUPS_LEVEL, t.flag, false),
  refusals: t.since(LATE_COPIES_LEVEL, t.nullable(t.list(storedRefusal)), null),
});
