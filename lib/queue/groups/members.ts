/**
 * MACHINE. Members of the consumer groups of a home, and which partitions they have. The commands are
 * those by which the managers coordinated groups before (`../metadata/group_commands.ts`); the topics are
 * those that the home's leader has recorded.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, levelOf, THIRD_LEVEL } from "../../base/levels.ts";
import { mixOf } from "../../base/mix.ts";
import { type Packable, unpack } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { encodeRefusal, encodeSuccess } from "../metadata/command.ts";
import { groupCommands } from "../metadata/group_commands.ts";
import type { ConsumerGroup, GroupPartition, KafkaGroup } from "../metadata/group_records.ts";
import type { GroupsState, GroupTopic } from "../metadata/group_state.ts";
import { GENERATIONS } from "../metadata/groups.ts";
import { decodeMoved, encodeMoved } from "../metadata/moved_groups.ts";
import { AnsweredRequests, storedRequest } from "../metadata/requests.ts";
import { sortedValues } from "../metadata/state.ts";
import { AddedPartitions, storedAddedPartitions } from "./added_partitions.ts";
import type { CommandOf } from "./commands.ts";

/** The member that all members of a Kafka group are to positions: any may commit for any other. */
export const KAFKA_MEMBERS = "kafka";
/** More than were ever given out between two copies of a log. */
const LEAP = 1_000_000;

const commands = new Map(groupCommands.map((command) => [command.name, command]));

/** The identity under which a member commits. */
interface Claimant {
  readonly group: string;
  readonly generation: number;
  readonly member: string;
}

export class HomeMembers implements GroupsState {
  /** Names are spread evenly, though not quite: homes may differ by this. */
  readonly groupsShare = 1 / 4;
  readonly counters = new Map<string, number>([[GENERATIONS, 1]]);
  readonly topics = new Map<string, GroupTopic>();
  readonly groups = new Map<string, ConsumerGroup>();
  readonly kafkaGroups = new Map<string, KafkaGroup>();
  readonly requests = new AnsweredRequests();
  /** Whether the home has taken over what the managers had. */
  isWhole = false;
  /** The last epoch of the home that has begun here. */
  epoch = 1;
  /** That of the cluster's metadata from which the topics are. */
  version = 0;
  placementVersion = 0;
  private readonly places = new Map<string, { topic: GroupTopic; partition: number }>();
  private readonly added = new AddedPartitions();
  private readonly granted = new WeakMap<ConsumerGroup, ReadonlyMap<string, GroupPartition>>();

  /** The next generation: it rises with each change of any group. */
  get latest(): number {
    return this.counters.get(GENERATIONS)!;
  }

  /** Carries out a command; gives its answer, or the refusal. */
  run(bytes: Uint8Array, context: ApplyContext): Uint8Array {
    try {
      const [requestId, name, fields] = unpack(bytes) as readonly [string, string, Packable];
      const command = commands.get(name);
      if (command === undefined || (command.since ?? FIRST_LEVEL) > levelOf(context)) {
        throw new TrilogError("malformed", "Cannot change groups: there is no such command");
      }
      return this.requests.once(requestId, name, context.timeMs, () => {
        const decoded = command.fields.decode(fields, name, levelOf(context));
        return encodeSuccess(command.answer.encode(command.apply(this, decoded, context)));
      });
    } catch (thrown) {
      if (thrown instanceof TrilogError) return encodeRefusal(thrown);
      throw thrown;
    }
  }

  learn(
    { version, topics }: Pick<CommandOf<"topics">, "version" | "topics">,
    level: number = FIRST_LEVEL,
  ): void {
    if (version < this.version) return;
    // The first record lists the old topics of imported groups, so none of its partitions is added.
    if (level >= THIRD_LEVEL && this.version > 0) {
      for (const { name, partitions } of topics) {
        const before = idsOf(this.topics.get(name) ?? { name, partitions: [] });
        this.added.topicChanged(name, before, partitions ?? [], this.groups.values());
      }
    }
    this.version = version;
    this.placementVersion += 1;
    for (const { name, partitions } of topics) {
      for (const { groupId } of this.topics.get(name)?.partitions ?? []) {
        this.places.delete(groupId);
      }
      this.topics.delete(name);
      if (partitions === null) continue;
      const topic = { name, partitions: partitions.map((groupId) => ({ groupId })) };
      this.topics.set(name, topic);
      for (const [partition, groupId] of partitions.entries()) {
        this.places.set(groupId, { topic, partition });
      }
    }
  }

  /** Applied once: a repeat would undo later changes. */
  adopt({ isFirst, isLast, generation, groups }: Omit<CommandOf<"adopt_groups">, "kind">): void {
    if (this.isWhole) return;
    if (isFirst) {
      this.groups.clear();
      this.kafkaGroups.clear();
    }
    for (const packed of groups) {
      const { group, kafka } = decodeMoved(packed.slice());
      this.groups.set(group.name, group);
      if (kafka !== null) this.kafkaGroups.set(group.name, kafka);
    }
    this.counters.set(GENERATIONS, Math.max(this.latest, generation));
    this.isWhole = isLast;
  }

  leap({ epoch }: CommandOf<"leap">): void {
    if (epoch <= this.epoch) return;
    this.epoch = epoch;
    this.counters.set(GENERATIONS, this.latest + LEAP);
  }

  nextNumber(purpose: "generation"): number {
    const number = this.counters.get(purpose)!;
    this.counters.set(purpose, number + 1);
    return number;
  }

  partitionOf(groupId: string): { topic: GroupTopic; partition: number } | undefined {
    return this.places.get(groupId);
  }

  isAddedPartition(group: string, topic: string, partition: number): boolean {
    return this.added.has(group, topic, partition);
  }

  memberCount(group: string): number {
    const own = this.groups.get(group)?.members.length ?? 0;
    return own + (this.kafkaGroups.get(group)?.members.length ?? 0);
  }

  removeGroup(group: string): void {
    this.groups.delete(group);
    this.kafkaGroups.delete(group);
    this.added.removeGroup(group);
  }

  /** Names of the groups that consume, or have consumed, the topic of this partition. */
  consumersOf(groupId: string): string[] {
    const topic = this.partitionOf(groupId)?.topic.name;
    return [...this.groups.values()]
      .filter(({ topics }) => topic !== undefined && topics.includes(topic))
      .map(({ name }) => name);
  }

  /** Generation in which a group was made; 0 where there is none. */
  bornOf(group: string): number {
    return this.groups.get(group)?.born ?? 0;
  }

  /** Whether a member has a partition, which may be nobody's; throws `fenced` where another one has it. */
  isOwner(groupId: string, { group: name, generation, member }: Claimant): boolean {
    const group = this.groups.get(name);
    if (group === undefined) return false;
    const isKafka = (this.kafkaGroups.get(name)?.members.length ?? 0) > 0;
    const grant = isKafka
      ? { owner: KAFKA_MEMBERS, generation: group.generation }
      : this.grantsOf(group).get(groupId);
    if (grant?.owner === member && grant.generation === generation) return true;
    if (grant === undefined) return false;
    const state = `${grant.owner} has the partition in generation ${grant.generation}`;
    const message =
      `Cannot go on as ${member} of group ${name} in generation ${generation}: ${state}`;
    throw new TrilogError("fenced", message);
  }

  /** Throws `fenced` where a classic Kafka group has members, but not this one. */
  requireClassicMember(group: string, memberId: string): void {
    const members = this.kafkaGroups.get(group)?.members ?? [];
    if (members.length === 0 || members.some(({ joined }) => joined.id === memberId)) return;
    const reason = `${memberId} is no longer a member`;
    throw new TrilogError("fenced", `Cannot commit offsets of group ${group}: ${reason}`);
  }

  private grantsOf(group: ConsumerGroup): ReadonlyMap<string, GroupPartition> {
    const known = this.granted.get(group);
    if (known !== undefined) return known;
    const grants = new Map(group.partitions.map((one) => [one.groupId, one]));
    this.granted.set(group, grants);
    return grants;
  }

  checksum(): number {
    const { groups, kafkaGroups, topics, latest, version } = this;
    return mixOf(groups.size, kafkaGroups.size, topics.size, latest, version);
  }

  store(): Packable {
    return storedMembers.encode({
      generation: this.latest,
      isWhole: this.isWhole,
      epoch: this.epoch,
      version: this.version,
      topics: sortedValues(this.topics).map((topic) => ({ ...topic, partitions: idsOf(topic) })),
      groups: sortedValues(this.groups).map((group) =>
        encodeMoved(group, this.kafkaGroups.get(group.name) ?? null)
      ),
      requests: this.requests.stored(),
      added: this.added.store(),
    });
  }

  static restore(packed: Packable): HomeMembers {
    const stored = storedMembers.decode(packed, "members");
    const members = new HomeMembers();
    members.learn(stored);
    members.adopt({ ...stored, isFirst: true, isLast: stored.isWhole });
    members.epoch = stored.epoch;
    members.requests.load(stored.requests);
    members.added.load(stored.added);
    return members;
  }
}

/** Group ids of a topic's partitions. */
export function idsOf({ partitions }: GroupTopic): string[] {
  return partitions.map(({ groupId }) => groupId);
}

const storedMembers = t.record({
  generation: t.whole,
  isWhole: t.flag,
  epoch: t.whole,
  version: t.whole,
  topics: t.list(t.record({ name: t.name, partitions: t.list(t.token) })),
  groups: t.list(t.binary),
  requests: t.list(storedRequest),
  added: t.since(THIRD_LEVEL, storedAddedPartitions, null),
});
