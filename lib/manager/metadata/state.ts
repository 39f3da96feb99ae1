/**
 * MACHINE. This module defines the cluster metadata that the managers replicate. Records are
 * immutable. A change replaces a record, so a reader may keep a reference to one. Only commands
 * change the state, and only while a committed entry is being applied.
 */

import { assert } from "../../base/assert.ts";
import * as t from "../../base/encoding/codec.ts";
import { COMBINED_SERVERS_LEVEL, PUBLIC_ADDRESSES_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { partitionFields } from "../../protocol/method.ts";
import {
  type HistorySample,
  type NodeNumber,
  type RestoredTopic,
  type TopicOrigin,
  topicSettings,
} from "../../protocol/mod.ts";
import { outlivesTopic, type TopicOption } from "../../protocol/topics/topic_options.ts";
import { type StoredAuditEntry, type UserRecord, userRecord } from "../../protocol/users.ts";
import { LevelOneGroupState } from "./migrations/level_1_group_state.ts";
import { RequestResults } from "./requests.ts";
import { TopicChanges } from "./topic_changes.ts";
import { COORDINATOR_TOPIC } from "../../protocol/jobs/work.ts";
import { StoredRefusals } from "./stored_refusals.ts";

export const brokerCodec = t.record({
  /**
   * The name that the operator chose. It stays the same when the broker's identity (`replicaId`)
   * changes.
   */
  id: t.name,
  replicaId: t.token,
  address: t.token,
  /** The failure domain, or an empty string if none was configured. */
  rack: t.label,
  registeredAtMs: t.whole,
  /**
   * Whether the broker is alive. It is false after the leader of the managers has declared it dead.
   */
  alive: t.flag,
  /** The timestamp of the log entry that last changed `alive`. */
  aliveSinceMs: t.whole,
  /**
   * The earlier replica ids of this broker, whose disks were lost, oldest first. They are never
   * admitted again.
   */
  superseded: t.list(t.token),
  /** The name of the server that the broker is part of, or an empty string if it runs alone. */
  server: t.since(COMBINED_SERVERS_LEVEL, t.label, ""),
  /**
   * The address at which clients reach the broker through a port mapping, or an empty string if
   * there is none.
   */
  publicAddress: t.since(PUBLIC_ADDRESSES_LEVEL, t.label, ""),
});
export type Broker = t.Decoded<typeof brokerCodec>;

const fullPartition = t.record({
  /** The Raft group id, `p/<topic number>/<partition>`. Topic numbers are never reused. */
  raftGroupId: t.token,
  /** The epoch, which starts at 1 and increases with each unclean recovery. */
  epoch: t.whole,
  /**
   * The assigned replicas, which are the replica ids that should be voters. The first is the
   * preferred leader.
   */
  replicas: t.list(t.token),
  /** The placement version (see {@link MetadataState}) in which `replicas` last changed. */
  placedVersion: t.whole,
  /** The voters of the initial membership, which bootstrap the Raft group. */
  initialMembers: t.list(t.token),
  /**
   * The replica ids that may still have data of this partition, because they were once assigned and
   * have not been ordered to delete their replica yet.
   */
  placed: t.list(t.token),
  /**
   * The replica ids that were told to delete their replica. If one is assigned again, it joins with
   * an empty log.
   */
  retired: t.list(t.token),
  /** The last reported leader and its term. They are null and 0 before the first report. */
  leader: t.nullable(t.token),
  leaderTerm: t.whole,
  /**
   * The log index and the voters of the latest reported committed membership. They are 0 and empty
   * before the first report.
   */
  membershipIndex: t.whole,
  voters: t.list(t.token),
  /**
   * The highest reported offsets. They are lower bounds, and are used for recovery and for display.
   */
  startOffset: t.whole,
  endOffset: t.whole,
  /**
   * The replica ids that have reported durable files in this epoch. Such a replica must not
   * bootstrap again, even if it is in `initialMembers`.
   */
  durableReplicas: t.list(t.token),
  /**
   * The replica ids whose replica is corrupt or missing, and does not participate until it is
   * rebuilt.
   */
  quarantined: t.list(t.token),
});
export type Partition = t.Decoded<typeof fullPartition>;
/**
 * Older snapshots lack `durableReplicas` and `quarantined`, which then stay empty until brokers report them.
 */
const partitionCodec = t.extended(fullPartition, { fields: 13, added: [[], []] });

export const topicCodec = t.record({
  name: t.name,
  /** A unique number for the topic. Unlike the name, it is never reused. */
  number: t.whole,
  createdAtMs: t.whole,
  settings: topicSettings,
  /** The partitions, indexed by partition number. */
  partitions: t.list(partitionCodec),
});
export type Topic = t.Decoded<typeof topicCodec>;

export const tombstoneCodec = t.record({
  ...partitionFields,
  replicaId: t.token,
  /** The placement version in which the tombstone was created. */
  version: t.whole,
});
/**
 * An instruction for one broker to delete its replica of one partition. It is kept until the broker
 * reports that the replica is gone.
 */
export type Tombstone = t.Decoded<typeof tombstoneCodec>;

export const recoveryCodec = t.record({
  /** The partition, with the epoch that the recovery started. */
  ...partitionFields,
  /** The only replica whose log continues in that epoch. */
  survivor: t.token,
  /**
   * The lowest offset at which the new epoch may continue. It is at least the highest offset that
   * was known.
   */
  endOffset: t.whole,
});
/** An unclean recovery of a partition; see `recoveries.ts`. */
export type Recovery = t.Decoded<typeof recoveryCodec>;

const fullRegistration = t.record({
  /**
   * The id. A producer's id is never reused for another producer, and a consumer's id is never
   * reused for another consumer.
   */
  id: t.whole,
  topic: t.name,
  /** The topic's number, which distinguishes it from a later topic with the same name. */
  topicNumber: t.whole,
  /**
   * The only partition that a consumer reads. It is null for a consumer of all partitions and for a
   * producer.
   */
  partition: t.nullable(t.whole),
  /** The number of partitions that the topic had when the registration was created. */
  partitions: t.whole,
  /** Whether this is a consumer that is being deleted. */
  retired: t.flag,
  /** The log timestamp of the registration's creation or last use, accurate to within an hour. */
  usedAtMs: t.whole,
});
/** A producer or consumer of the HTTP API; see `./registrations.ts`. */
export type Registration = t.Decoded<typeof fullRegistration>;
/** Older records lack the `usedAtMs` field. */
export const registrationCodec = t.extended(fullRegistration, { fields: 6, added: [0] });

export const stagedUserCodec = t.record({
  /** The restore's id, a space, and the user's name. */
  key: t.text,
  restoreId: t.token,
  user: userRecord,
});
/** A user that a restore will add when it opens its topics; see `restores.ts`. */
export type StagedUser = t.Decoded<typeof stagedUserCodec>;

export const backupRoutineCodec = t.record({
  everyMs: t.whole,
  setUpAtMs: t.whole,
  /** The dates at which the latest routine backup and the latest stored one began. */
  begunAtMs: t.nullable(t.whole),
  storedAtMs: t.nullable(t.whole),
});
export type BackupRoutine = t.Decoded<typeof backupRoutineCodec>;

export const probationCodec = t.record({
  broker: t.name,
  /** It is false once the broker may lead again. The record then stays to recognise a relapse. */
  isActive: t.flag,
  relapses: t.whole,
  /** The metadata version in which the record last changed. */
  version: t.whole,
});
/** The recent failures of a broker in the leader rack or in a near rack; see `leader_rack.ts`. */
export type Probation = t.Decoded<typeof probationCodec>;

export const overloadCodec = t.record({
  rack: t.label,
  /** The log timestamp until which the rack gets no queues. */
  untilMs: t.whole,
  relapses: t.whole,
});
/** The last overload of a rack that led queues; see `near_racks.ts`. */
export type Overload = t.Decoded<typeof overloadCodec>;

/** A partition with the topic it belongs to. */
export interface PartitionInTopic {
  readonly topic: Topic;
  readonly partition: number;
}

/** The load of a broker, according to the assigned replicas of all partitions. */
export interface BrokerLoad {
  readonly replicas: number;
  /** The number of partitions whose preferred leader is this broker. */
  readonly leaders: number;
}

/**
 * The four seconds between two confirmations and an ordinary election take less. An outage of ten
 * seconds takes more, although a leader still appends entries just after it has lost its majority.
 */
const MIN_OUTAGE_MS = 8_000;

/** The samples of the cluster's state (see `history.ts`), limited by age and by total size. */
class SampleHistory {
  /** The last time at which the managers are known to have had a majority, or null. */
  majorityMs: number | null = null;
  private moments: HistorySample[] = [];
  private characters = 0;

  /** The samples, oldest first. */
  get list(): readonly HistorySample[] {
    return this.moments;
  }

  /** Whether no sample of the cluster's state has been stored since the last outage. */
  get endsWithOutage(): boolean {
    return this.moments.at(-1)?.seen.startsWith('{"outageMs":') ?? false;
  }

  /** Records an outage if the previous confirmation is too old. */
  confirmMajority(timeMs: number): void {
    const outageMs = timeMs - (this.majorityMs ?? timeMs);
    if (outageMs >= MIN_OUTAGE_MS) this.add({ timeMs, seen: JSON.stringify({ outageMs }) });
    this.majorityMs = timeMs;
  }

  add(moment: HistorySample): void {
    this.moments.push(moment);
    this.characters += moment.seen.length;
    const oldestMs = moment.timeMs - limits.historyMs;
    let expired = 0;
    while (this.characters > limits.historyCharacters || this.moments[expired].timeMs < oldestMs) {
      this.characters -= this.moments[expired].seen.length;
      expired += 1;
    }
    // The array is replaced rather than shortened, because a reader may hold a reference to it.
    if (expired > 0) this.moments = this.moments.slice(expired);
  }
}

/** The names of the counters; see {@link MetadataState.counters}. */
export const counterNames = [
  "topic",
  "producer",
  "consumer",
  "generation",
  "users",
  "node",
] as const;
type CounterName = typeof counterNames[number];

type MutatingMethod =
  | "nextNumber"
  | "touch"
  | "noteDeletion"
  | "renameTopic"
  | `set${string}`
  | `remove${"Broker" | "Topic" | "Group" | "TombstonesOf"}`;
type ReadOnly<Part> = Part extends Map<infer Key, infer Value> ? ReadonlyMap<Key, Value>
  : Part extends Set<infer Item> ? ReadonlySet<Item>
  : Part extends (infer Item)[] ? readonly Item[]
  : Part extends SampleHistory
    ? Readonly<Pick<SampleHistory, "list" | "majorityMs" | "endsWithOutage">>
  : Part extends TopicChanges ? Pick<TopicChanges, "since">
  : Part extends RequestResults ? Pick<RequestResults, "size" | "has" | "get" | "stored">
  : Part extends StoredRefusals ? Pick<StoredRefusals, "size" | "stored">
  : Part;

/** A read-only view of the state, for all code other than commands. */
export type MetadataView = {
  readonly [Name in Exclude<keyof MetadataState, MutatingMethod>]: ReadOnly<MetadataState[Name]>;
};

export class MetadataState extends LevelOneGroupState {
  /** The cluster id, or an empty string before the cluster is initialised. */
  clusterId = "";
  /** The metadata version, which increases with each change that clients can see. */
  version = 0;
  /**
   * The placement version, which is the metadata version of the last change that brokers must act
   * on.
   */
  placementVersion = 0;
  /** The minimum replication factor; see `replication_factor.ts`. */
  minReplicas: number = limits.partitionReplicas;
  /** The number of replicas that an operator has set, or null if none has; see `replica_count.ts`. */
  chosenReplicas: number | null = null;
  /** The rack whose brokers should lead, or null; see `leader_rack.ts`. */
  leaderRack: string | null = null;
  /** Whether an operator has forbidden near racks. */
  isFollowingOff = false;
  /** The racks that should lead some coordinator partitions, by Raft group id; see `near_racks.ts`. */
  readonly nearRacks = new Map<string, string>();
  readonly overloads = new Map<string, Overload>();
  /** The probations of registered brokers, by name. */
  readonly probations = new Map<string, Probation>();
  /** The retention time for new topics, or 0 for no limit; see `default_retention.ts`. */
  defaultRetentionMs = 0;
  /** The next value of each counter, by name. Counters never decrease. */
  readonly counters = new Map<string, number>();
  readonly brokers = new Map<string, Broker>();
  readonly topics = new Map<string, Topic>();
  /**
   * The options other than retention, for each topic that has any. Each list is sorted by option
   * name.
   */
  readonly topicOptions = new Map<string, readonly TopicOption[]>();
  /** The topics of restores that have not ended, by name. */
  readonly restoredTopics = new Map<string, RestoredTopic>();
  readonly stagedUsers = new Map<string, StagedUser>();
  /** It is null if the cluster expects no backups; see `backup_routine.ts`. */
  backupRoutine: BackupRoutine | null = null;
  /** The id of the cluster whose clients may continue with this one; see `restores.ts`. */
  restoredFrom: string | null = null;
  readonly topicOrigins = new Map<string, TopicOrigin>();
  /** The highest range of offsets that a finished restore or a jump has chosen, or 0. */
  offsetRange = 0;
  /** Whether the cluster has taken the place of a lost one, whose streams may be created again. */
  hasReplacedCluster = false;
  /** Whether the cluster refuses applications. It is set only together with the cluster id. */
  isClosed = false;
  /** The first offsets other than 0, by Raft group id; see `first_offsets.ts`. */
  readonly firstOffsets = new Map<string, number>();
  /**
   * The log timestamps of the topic deletions that this manager has applied, by topic name. They
   * are not stored in snapshots, so an early checkpoint waits until they have lapsed.
   */
  readonly deletedTopics = new Map<string, number>();
  readonly tombstones = new Map<string, Tombstone>();
  readonly requests = new RequestResults();
  readonly refusals = new StoredRefusals();
  /** The registrations by id, which is also the order of their creation. */
  readonly producers = new Map<number, Registration>();
  readonly consumers = new Map<number, Registration>();
  /** The names of the brokers that are being drained. */
  readonly draining = new Set<string>();
  /** The replica ids of removed brokers, which are never admitted again. */
  readonly removed = new Set<string>();
  /**
   * The Raft group ids of the partitions that an operator has moved. Automatic rebalancing leaves
   * them in place.
   */
  readonly pinned = new Set<string>();
  /** The last unclean recovery of each partition that has had one, by Raft group id. */
  readonly recoveries = new Map<string, Recovery>();
  /**
   * The milliseconds without a heartbeat that leaders have counted for live brokers, by replica id.
   */
  readonly silences = new Map<string, number>();
  /** The number of each broker, by name, for protocols that identify servers by number. */
  readonly nodeNumbers = new Map<string, NodeNumber>();
  readonly users = new Map<string, UserRecord>();
  /** The audit log of administrative operations, oldest first. */
  readonly audit: StoredAuditEntry[] = [];
  /** The recent samples of the cluster's state; see `history.ts`. */
  readonly history = new SampleHistory();
  /**
   * The total number of partitions. This field and those below are derived, and are never stored.
   */
  partitionCount = 0;
  /** A command that changes what readers see of a topic, but not its record, must add it here. */
  readonly topicChanges = new TopicChanges();
  /**
   * The load of each broker, by replica id. It is maintained incrementally, because recounting it
   * for each of a thousand new topics would block every manager.
   */
  private readonly loads = {
    messages: new Map<string, BrokerLoad>(),
    homes: new Map<string, BrokerLoad>(),
  };
  private readonly topicNames = new Map<number, string>();
  private readonly brokerIds = new Map<string, string>();

  /** Returns the next value of a counter, starting at 1, and increments the counter. */
  nextNumber(purpose: CounterName): number {
    const number = this.counters.get(purpose) ?? 1;
    this.counters.set(purpose, number + 1);
    return number;
  }

  /**
   * Increments the metadata version. If `placement` is set, brokers must act on the change, so the
   * placement version is updated too.
   */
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
    this.probations.delete(id);
  }

  isOnProbation(brokerName: string): boolean {
    return this.probations.get(brokerName)?.isActive === true;
  }

  setTopic(topic: Topic): void {
    this.topicChanges.record(topic.name, this.version);
    this.storeTopic(topic);
  }

  /** Changes only the topic itself, and not the records that name it. */
  renameTopic(topic: Topic, name: string): void {
    this.setTopic({ ...topic, partitions: [] });
    for (const partition of topic.partitions) this.addLoad(topic, partition, -1);
    this.topics.delete(topic.name);
    this.setTopic({ ...topic, name });
  }

  private storeTopic(topic: Topic): void {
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
    this.topicChanges.record(topic.name, this.version);
    this.partitionCount -= topic.partitions.length;
    this.topics.delete(topic.name);
    this.topicNames.delete(topic.number);
    this.restoredTopics.delete(topic.name);
    this.topicOrigins.delete(topic.name);
    const retainedOptions = this.topicOptions.get(topic.name)?.filter(outlivesTopic) ?? [];
    if (retainedOptions.length > 0) this.topicOptions.set(topic.name, retainedOptions);
    else this.topicOptions.delete(topic.name);
    for (const partition of topic.partitions) {
      const { raftGroupId } = partition;
      this.addLoad(topic, partition, -1);
      this.pinned.delete(raftGroupId);
      this.recoveries.delete(raftGroupId);
      this.firstOffsets.delete(raftGroupId);
    }
    for (const registered of [this.producers, this.consumers]) {
      for (const { id, topicNumber } of registered.values()) {
        if (topicNumber === topic.number) registered.delete(id);
      }
    }
  }

  /** Records the deletion of a topic. Only the most recent deletions are kept. */
  noteDeletion(topic: string, timeMs: number): void {
    this.deletedTopics.delete(topic);
    this.deletedTopics.set(topic, timeMs);
    if (this.deletedTopics.size <= limits.deletedTopics) return;
    this.deletedTopics.delete(this.deletedTopics.keys().next().value!);
  }

  /** Replaces the record of a partition that exists. New offsets alone are no change of its topic. */
  setPartition(changed: Partition, hasOnlyNewOffsets: boolean = false): void {
    const placed = this.partitionOf(changed.raftGroupId);
    assert(placed !== undefined, "a changed partition's topic exists");
    const { topic, partition } = placed;
    if (!hasOnlyNewOffsets) this.topicChanges.record(topic.name, this.version);
    this.storeTopic({ ...topic, partitions: topic.partitions.with(partition, changed) });
  }

  /**
   * Removes the tombstones of a replica id that has left the cluster and will never process them.
   */
  removeTombstonesOf(replicaId: string): void {
    for (const [key, tombstone] of this.tombstones) {
      if (tombstone.replicaId === replicaId) this.tombstones.delete(key);
    }
  }

  setTombstone(tombstone: Tombstone): void {
    this.tombstones.set(tombstoneKey(tombstone.replicaId, tombstone.raftGroupId), tombstone);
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

  private addLoad(topic: Topic, { replicas: replicaIds }: Partition, change: 1 | -1): void {
    const kind = kindOf(topic);
    replicaIds.forEach((replicaId, index) => {
      const { replicas, leaders } = this.loadOf(replicaId, kind);
      this.loads[kind].set(replicaId, {
        replicas: replicas + change,
        leaders: index === 0 ? leaders + change : leaders,
      });
    });
  }

  partitionOf(raftGroupId: string): PartitionInTopic | undefined {
    const match = /^p\/(\d+)\/(\d+)$/.exec(raftGroupId);
    if (match === null) return undefined;
    const topic = this.topics.get(this.topicNames.get(Number(match[1])) ?? "");
    const partition = Number(match[2]);
    if (topic?.partitions[partition]?.raftGroupId !== raftGroupId) return undefined;
    return { topic, partition };
  }

  recordOf(raftGroupId: string): Partition | undefined {
    const placed = this.partitionOf(raftGroupId);
    return placed?.topic.partitions[placed.partition];
  }
}

/**
 * The kinds of partitions, which are balanced over the brokers separately. Coordinator partitions
 * (`homes`) cause little load, so a broker that has many of them must still get its share of user
 * partitions (`messages`).
 */
export type PartitionKind = "messages" | "homes";

export function kindOf({ name }: Pick<Topic, "name">): PartitionKind {
  return name === COORDINATOR_TOPIC ? "homes" : "messages";
}

/** Returns the existing topics among `names`, or all topics if it is null. */
export function existingTopics(state: MetadataView, names: readonly string[] | null): Topic[] {
  return names?.flatMap((name) => state.topics.get(name) ?? []) ?? [...state.topics.values()];
}

/** Returns the key of a tombstone, which sorts by broker and then by partition. */
export function tombstoneKey(replicaId: string, raftGroupId: string): string {
  return `${replicaId} ${raftGroupId}`;
}

/**
 * Returns the values of a map sorted by key. Keys are compared by code unit, so the order is the
 * same on every machine.
 */
export function sortedValues<T>(map: ReadonlyMap<string, T>): T[] {
  return [...map.keys()].sort().map((key) => map.get(key) as T);
}
