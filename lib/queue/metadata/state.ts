/**
 * MACHINE. What the managers agree on. Records are never changed in place: a change replaces a
 * record, so a reader may keep what it was given. Only the command files of this folder change the
 * state, and only while a committed command is applied.
 */

import { assert } from "../../base/assert.ts";
import * as t from "../../base/codec.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { partitionFields } from "../protocol/method.ts";
import {
  type KeptMoment,
  type NodeNumber,
  type RestoredTopic,
  topicSettings,
} from "../protocol/mod.ts";
import { outlivesTopic, type TopicOption } from "../protocol/topic_options.ts";
import { type AuditEntry, type UserRecord, userRecord } from "../protocol/users.ts";
import type { ConsumerGroup, KafkaGroup } from "./group_records.ts";
import { AnsweredRequests } from "./requests.ts";
import { HOMES_TOPIC } from "../protocol/work.ts";

export const brokerCodec = t.record({
  /** Name that its operator gave it; kept when its identity changes. */
  id: t.name,
  replicaId: t.token,
  address: t.token,
  /** Failure domain; empty where none was given. */
  rack: t.label,
  registeredAtMs: t.whole,
  /** False once the leader has declared it dead. */
  alive: t.flag,
  /** Leader's stamp of the entry that last changed `alive`. */
  aliveSinceMs: t.whole,
  /** Identities of the same name that lost their disk, oldest first: never admitted again. */
  superseded: t.list(t.token),
  /** Name of the server that it is a part of; empty where it is one by itself. */
  server: t.since(2, t.label, ""),
  /** Its address outside a port mapping; empty where it has none. */
  publicAddress: t.since(THIRD_LEVEL, t.label, ""),
});
export type Broker = t.Decoded<typeof brokerCodec>;

const fullPartition = t.record({
  /** Raft group, `p/<topic number>/<partition>`; topic numbers are never reused. */
  groupId: t.token,
  /** From 1; rises when the group is recovered with loss. */
  epoch: t.whole,
  /** Replica ids of the brokers that should be voters; the first is the preferred leader. */
  replicas: t.list(t.token),
  /** Placement version (see {@link MetadataState}) in which `replicas` last changed. */
  placedVersion: t.whole,
  /** Voters of the group's first membership. */
  founders: t.list(t.token),
  /** Every replica id that may still have data of this group: ever wanted, not yet retired. */
  placed: t.list(t.token),
  /** Replica ids that were asked to delete their replica; wanted again, they join blank. */
  retired: t.list(t.token),
  /** Last reported leader and its term; null and 0 before the first report. */
  leader: t.nullable(t.token),
  leaderTerm: t.whole,
  /** Newest committed membership that was reported; 0 and empty before the first report. */
  membershipIndex: t.whole,
  voters: t.list(t.token),
  /** Highest reported offsets: lower bounds of the truth, kept for recovery and for people. */
  startOffset: t.whole,
  endOffset: t.whole,
  /**
   * Replica ids that reported their replica's files as durable, in this epoch. For these the
   * `founders` mark is void: a founding happens once in a replica's life.
   */
  begun: t.list(t.token),
  /** Replica ids whose replica has rotted or is gone, and takes no part until it is rebuilt. */
  quarantined: t.list(t.token),
});
export type Partition = t.Decoded<typeof fullPartition>;
/** Until these are reported nothing is known of `begun` and `quarantined`, as in older snapshots. */
const partitionCodec = t.grown(fullPartition, { fields: 13, added: [[], []] });

export const topicCodec = t.record({
  name: t.name,
  /** Never reused, unlike the name. */
  number: t.whole,
  createdAtMs: t.whole,
  settings: topicSettings,
  /** By partition number. */
  partitions: t.list(partitionCodec),
});
export type Topic = t.Decoded<typeof topicCodec>;

export const tombstoneCodec = t.record({
  ...partitionFields,
  replicaId: t.token,
  /** Placement version that brought it. */
  version: t.whole,
});
/** Leave for one broker to delete its replica of one group, until it reports that it is gone. */
export type Tombstone = t.Decoded<typeof tombstoneCodec>;

export const recoveryCodec = t.record({
  /** In the epoch that the recovery began. */
  ...partitionFields,
  /** The only replica whose log goes on in that epoch. */
  survivor: t.token,
  /** Offsets go on here at the lowest: the highest that was known. */
  endOffset: t.whole,
});
/** A partition that was recovered with loss; see `recoveries.ts`. */
export type Recovery = t.Decoded<typeof recoveryCodec>;

const fullRegistration = t.record({
  /** Never given to another of its kind. */
  id: t.whole,
  topic: t.name,
  /** Distinguishes the topic from a later one of the same name. */
  topicNumber: t.whole,
  /** The only partition that a consumer reads; null for all, and for producers. */
  partition: t.nullable(t.whole),
  /** Partitions that the topic had when this was made. */
  partitions: t.whole,
  /** A consumer that is being deleted. */
  retired: t.flag,
  /** Stamp of its making or of a later use, to within an hour. */
  usedAtMs: t.whole,
});
/** A producer or consumer of the HTTP API; see `registrations.ts`. */
export type Registration = t.Decoded<typeof fullRegistration>;
/** Uses were not noted at first. */
export const registrationCodec = t.grown(fullRegistration, { fields: 6, added: [0] });

export const stagedUserCodec = t.record({
  /** The restore's id, a space, and the user's name. */
  key: t.text,
  restoreId: t.token,
  user: userRecord,
});
/** A user whom a restore will add when it opens its topics; see `restores.ts`. */
export type StagedUser = t.Decoded<typeof stagedUserCodec>;

/** A partition with the topic it belongs to. */
export interface PlacedPartition {
  readonly topic: Topic;
  readonly partition: number;
}

/** What a broker has by the wanted replicas of all partitions. */
export interface BrokerLoad {
  readonly replicas: number;
  /** Partitions whose preferred leader it is. */
  readonly leaders: number;
}

/** The moments of `history.ts` that are kept, within bounds of time and of size. */
class Moments {
  private kept: KeptMoment[] = [];
  private characters = 0;

  /** Oldest first. */
  get list(): readonly KeptMoment[] {
    return this.kept;
  }

  add(moment: KeptMoment): void {
    this.kept.push(moment);
    this.characters += moment.seen.length;
    const oldestMs = moment.timeMs - limits.historyMs;
    let gone = 0;
    while (this.characters > limits.historyCharacters || this.kept[gone].timeMs < oldestMs) {
      this.characters -= this.kept[gone].seen.length;
      gone += 1;
    }
    // A reader may have the list.
    if (gone > 0) this.kept = this.kept.slice(gone);
  }
}

/** What numbers are given out for; see {@link MetadataState.counters}. */
export const numbered = ["topic", "producer", "consumer", "generation", "users", "node"] as const;
type Numbered = typeof numbered[number];

type Changing =
  | "nextNumber"
  | "touch"
  | "noteDeletion"
  | `set${string}`
  | `remove${"Broker" | "Topic" | "Group" | "TombstonesOf"}`;
type ForReaders<Part> = Part extends Map<infer Key, infer Value> ? ReadonlyMap<Key, Value>
  : Part extends Set<infer Item> ? ReadonlySet<Item>
  : Part extends (infer Item)[] ? readonly Item[]
  : Part extends Moments ? Pick<Moments, "list">
  : Part extends AnsweredRequests ? Pick<AnsweredRequests, "size" | "has" | "get" | "stored">
  : Part;

/** The state for readers: only the command files change it. */
export type MetadataView = {
  readonly [Name in Exclude<keyof MetadataState, Changing>]: ForReaders<MetadataState[Name]>;
};

export class MetadataState {
  /** See `GroupsView`. */
  readonly groupsShare: number = 1;
  /** Empty before the cluster is initialised. */
  clusterId = "";
  /** Rises with each change that clients can see. */
  version = 0;
  /** The version of the last change that brokers must act on. */
  placementVersion = 0;
  /** Partitions may have no fewer replicas; see `copies.ts`. */
  fewestCopies: number = limits.partitionReplicas;
  /** Next numbers to hand out, by purpose; never go back. */
  readonly counters = new Map<string, number>();
  readonly brokers = new Map<string, Broker>();
  readonly topics = new Map<string, Topic>();
  /** Settings beside retention, of topics that have some; sorted by name. */
  readonly topicOptions = new Map<string, readonly TopicOption[]>();
  /** The topics of restores that have not ended, by name. */
  readonly restoredTopics = new Map<string, RestoredTopic>();
  readonly stagedUsers = new Map<string, StagedUser>();
  /** Stamps of deletions that this manager has applied, by name: no part of the state. */
  readonly deletedTopics = new Map<string, number>();
  readonly tombstones = new Map<string, Tombstone>();
  readonly requests = new AnsweredRequests();
  /** By id, which is the order in which they were made. */
  readonly producers = new Map<number, Registration>();
  readonly consumers = new Map<number, Registration>();
  readonly groups = new Map<string, ConsumerGroup>();
  /** Members of those that Kafka clients consume in, or did last. */
  readonly kafkaGroups = new Map<string, KafkaGroup>();
  /** Names of brokers that are being emptied. */
  readonly draining = new Set<string>();
  /** Identities of brokers that were removed from the cluster: never admitted again. */
  readonly removed = new Set<string>();
  /** Groups that a person placed: they are not moved just to even out the load. */
  readonly pinned = new Set<string>();
  /** The last recovery of each group that had one. */
  readonly recoveries = new Map<string, Recovery>();
  /** Milliseconds of silence that leaders have counted, of living brokers, by replica id. */
  readonly silences = new Map<string, number>();
  /** Numbers of brokers by name, for protocols that identify servers by a number. */
  readonly nodeNumbers = new Map<string, NodeNumber>();
  readonly users = new Map<string, UserRecord>();
  /** Administrative acts, oldest first. */
  readonly audit: AuditEntry[] = [];
  /** How the cluster was; see `history.ts`. */
  readonly history = new Moments();
  /** Partitions of all topics. Derived, never stored, as are the fields below. */
  partitionCount = 0;
  /** By replica id. To count them for each of a thousand new topics would stop every manager. */
  private readonly loads = {
    messages: new Map<string, BrokerLoad>(),
    homes: new Map<string, BrokerLoad>(),
  };
  private readonly topicNames = new Map<number, string>();
  private readonly brokerIds = new Map<string, string>();

  /** The next number of a counter, from 1. */
  nextNumber(purpose: Numbered): number {
    const number = this.counters.get(purpose) ?? 1;
    this.counters.set(purpose, number + 1);
    return number;
  }

  /** A change that clients can see, and with `placement` one that brokers act on. */
  touch(placement: boolean): void {
    this.version += 1;
    if (placement) this.placementVersion = this.version;
  }

  setBroker(broker: Broker): void {
    const before = this.brokers.get(broker.id);
    if (before !== undefined) this.brokerIds.delete(before.replicaId);
    if (before !== undefined && before.replicaId !== broker.replicaId) {
      this.silences.delete(before.replicaId);
    }
    if (!broker.alive) this.silences.delete(broker.replicaId);
    this.brokers.set(broker.id, broker);
    this.brokerIds.set(broker.replicaId, broker.id);
  }

  removeBroker({ id, replicaId }: Broker): void {
    this.brokers.delete(id);
    this.brokerIds.delete(replicaId);
    this.silences.delete(replicaId);
    this.draining.delete(id);
  }

  setTopic(topic: Topic): void {
    const before = this.topics.get(topic.name)?.partitions ?? [];
    this.partitionCount += topic.partitions.length - before.length;
    topic.partitions.forEach((partition, number) => {
      if (partition === before[number]) return;
      if (number < before.length) this.addLoad(topic, before[number], -1);
      this.addLoad(topic, partition, 1);
    });
    this.topics.set(topic.name, topic);
    this.topicNames.set(topic.number, topic.name);
  }

  removeTopic(topic: Topic): void {
    this.partitionCount -= topic.partitions.length;
    this.topics.delete(topic.name);
    this.topicNames.delete(topic.number);
    this.restoredTopics.delete(topic.name);
    const lasting = this.topicOptions.get(topic.name)?.filter(outlivesTopic) ?? [];
    if (lasting.length > 0) this.topicOptions.set(topic.name, lasting);
    else this.topicOptions.delete(topic.name);
    for (const partition of topic.partitions) {
      const { groupId } = partition;
      this.addLoad(topic, partition, -1);
      this.pinned.delete(groupId);
      this.recoveries.delete(groupId);
    }
    for (const registered of [this.producers, this.consumers]) {
      for (const { id, topicNumber } of registered.values()) {
        if (topicNumber === topic.number) registered.delete(id);
      }
    }
  }

  /** The latest deletions are remembered. */
  noteDeletion(topic: string, timeMs: number): void {
    this.deletedTopics.delete(topic);
    this.deletedTopics.set(topic, timeMs);
    if (this.deletedTopics.size <= limits.deletedTopics) return;
    this.deletedTopics.delete(this.deletedTopics.keys().next().value!);
  }

  /** Replaces the record of a partition that exists. */
  setPartition(changed: Partition): void {
    const placed = this.partitionOf(changed.groupId);
    assert(placed !== undefined, "a changed partition's topic exists");
    const { topic, partition } = placed;
    this.setTopic({ ...topic, partitions: topic.partitions.with(partition, changed) });
  }

  /** The identity will delete nothing any more. */
  removeTombstonesOf(replicaId: string): void {
    for (const [key, tombstone] of this.tombstones) {
      if (tombstone.replicaId === replicaId) this.tombstones.delete(key);
    }
  }

  setTombstone(tombstone: Tombstone): void {
    this.tombstones.set(tombstoneKey(tombstone.replicaId, tombstone.groupId), tombstone);
  }

  sortedBrokers(): Broker[] {
    return sortedValues(this.brokers);
  }

  sortedTopics(): Topic[] {
    return sortedValues(this.topics);
  }

  brokerOf(replicaId: string): Broker | undefined {
    const id = this.brokerIds.get(replicaId);
    return id === undefined ? undefined : this.brokers.get(id);
  }

  loadOf(replicaId: string, kind: PartitionKind): BrokerLoad {
    return this.loads[kind].get(replicaId) ?? { replicas: 0, leaders: 0 };
  }

  /** How many members a consumer group has, whatever clients they are. */
  memberCount(group: string): number {
    const own = this.groups.get(group)?.members.length ?? 0;
    return own + (this.kafkaGroups.get(group)?.members.length ?? 0);
  }

  removeGroup(group: string): void {
    this.groups.delete(group);
    this.kafkaGroups.delete(group);
  }

  private addLoad(topic: Topic, { replicas: replicaIds }: Partition, change: 1 | -1): void {
    const kind = kindOf(topic);
    replicaIds.forEach((replicaId, place) => {
      const { replicas, leaders } = this.loadOf(replicaId, kind);
      this.loads[kind].set(replicaId, {
        replicas: replicas + change,
        leaders: place === 0 ? leaders + change : leaders,
      });
    });
  }

  partitionOf(groupId: string): PlacedPartition | undefined {
    const match = /^p\/(\d+)\/(\d+)$/.exec(groupId);
    if (match === null) return undefined;
    const topic = this.topics.get(this.topicNames.get(Number(match[1])) ?? "");
    const partition = Number(match[2]);
    if (topic?.partitions[partition]?.groupId !== groupId) return undefined;
    return { topic, partition };
  }

  recordOf(groupId: string): Partition | undefined {
    const placed = this.partitionOf(groupId);
    return placed?.topic.partitions[placed.partition];
  }
}

/**
 * Each kind is spread over the brokers by itself. Homes of groups cost little: a broker that has many
 * must get its share of the messages all the same.
 */
export type PartitionKind = "messages" | "homes";

export function kindOf({ name }: Pick<Topic, "name">): PartitionKind {
  return name === HOMES_TOPIC ? "homes" : "messages";
}

/** Sorts tombstones by broker, then by group. */
export function tombstoneKey(replicaId: string, groupId: string): string {
  return `${replicaId} ${groupId}`;
}

/** Values in the order of their keys, by code unit: the same on every machine. */
export function sortedValues<T>(map: ReadonlyMap<string, T>): T[] {
  return [...map.keys()].sort().map((key) => map.get(key) as T);
}
