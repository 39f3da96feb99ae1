/** PURE. Methods of managers for clients: what there is, and changes of topics. */

import * as t from "../../base/codec.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import {
  type AnswerOf,
  changed,
  commandMethod,
  type Form,
  partitionFields,
  readMethod,
  type RequestOf,
  serverFields,
} from "./method.ts";

/** `linearizable` sees every write answered before the read began; `stale` answers at once. */
export type Consistency = "linearizable" | "stale";
export const consistency: t.Codec<Consistency> = t.word("linearizable", "stale");

/** A method that asks the managers for what they have; `answer`: the fields of the answer. */
export function questionMethod<Answer extends Form>(methodName: string, answer: Answer) {
  return readMethod(methodName, { consistency }, answer);
}

// The client library's declarations are made of these types, which therefore are written out; their
// codecs must agree with them to compile.

/** How much of each partition of a topic is kept; 0 means no limit. */
export interface TopicSettings {
  readonly retentionBytes: number;
  readonly retentionMs: number;
}
export const topicSettings: t.Codec<TopicSettings> = t.record({
  retentionBytes: t.whole,
  retentionMs: t.whole,
});

export interface PartitionMetadata {
  readonly partition: number;
  /** Raft group that is this partition; never reused. */
  readonly groupId: string;
  /** Rises when the group is recovered with loss; requests with another one are refused. */
  readonly epoch: number;
  /** Brokers that should hold a replica; the first is the preferred leader. */
  readonly replicas: readonly string[];
  /** Last known leader: a hint, null where none was ever reported. */
  readonly leader: string | null;
  readonly leaderTerm: number;
}
const partitionMetadata: t.Codec<PartitionMetadata> = t.record({
  partition: t.whole,
  ...partitionFields,
  replicas: t.list(t.token),
  leader: t.nullable(t.token),
  leaderTerm: t.whole,
});

export interface TopicMetadata {
  readonly name: string;
  readonly settings: TopicSettings;
  /** Sorted by number, without gaps. */
  readonly partitions: readonly PartitionMetadata[];
}
const topicMetadata: t.Codec<TopicMetadata> = t.record({
  name: t.name,
  settings: topicSettings,
  partitions: t.list(partitionMetadata),
});

/** Orders partitions by topic, then by number. */
export function byPlace<T extends { topic: string; partition: number }>(left: T, right: T): number {
  if (left.topic !== right.topic) return left.topic < right.topic ? -1 : 1;
  return left.partition - right.partition;
}

export interface BrokerMetadata {
  readonly id: string;
  readonly replicaId: string;
  readonly address: string;
  /** Failure domain; empty where none was given. */
  readonly rack: string;
  /** False once the managers have declared it dead. */
  readonly alive: boolean;
  /** Where clients outside a port mapping reach it; empty or absent where it has no such address. */
  readonly publicAddress?: string;
}
const brokerMetadata: t.Codec<BrokerMetadata> = t.record({
  ...serverFields,
  rack: t.label,
  alive: t.flag,
  publicAddress: t.since(THIRD_LEVEL, t.label, ""),
});

export interface ManagerMetadata {
  readonly id: string;
  readonly replicaId: string;
  readonly address: string;
  /** Whether the answering manager takes this one for the leader. */
  readonly leader: boolean;
}
const managerMetadata: t.Codec<ManagerMetadata> = t.record({
  ...serverFields,
  leader: t.flag,
});

export interface ClusterMetadata {
  readonly clusterId: string;
  /** Rises with each change; a client never replaces its metadata by an older version. */
  readonly version: number;
  /** Sorted by name, as are brokers and managers. */
  readonly topics: readonly TopicMetadata[];
  readonly brokers: readonly BrokerMetadata[];
  readonly managers: readonly ManagerMetadata[];
}
const clusterMetadata: t.Codec<ClusterMetadata> = t.record({
  clusterId: t.token,
  version: t.whole,
  topics: t.list(topicMetadata),
  brokers: t.list(brokerMetadata),
  managers: t.list(managerMetadata),
});

export const metadataMethod = readMethod("manager.metadata", {
  /** Topics wanted; null for all. Those that do not exist are missing from the answer. */
  topics: t.nullable(t.list(t.name)),
  consistency,
}, clusterMetadata);
export type MetadataRequest = RequestOf<typeof metadataMethod>;

/** The same for clients that go on asking: what has not changed is not sent again. */
export const metadataUpdateMethod = readMethod("manager.metadata_update", {
  /** Topics wanted; those that do not exist are missing from the answer. */
  topics: t.list(t.name),
  consistency,
  /** Version of what the client has of these topics; 0: it has nothing. */
  knownVersion: t.whole,
}, {
  /** Null where nothing is newer than the known version. */
  metadata: t.nullable(clusterMetadata),
});
export type MetadataUpdateRequest = RequestOf<typeof metadataUpdateMethod>;
export type MetadataUpdate = AnswerOf<typeof metadataUpdateMethod>;

export const createTopicMethod = commandMethod("manager.create_topic", {
  name: t.text,
  /** From 1 to `limits.topicPartitions`. */
  partitions: t.whole,
  settings: topicSettings,
}, changed);

export const alterTopicMethod = commandMethod("manager.alter_topic", {
  name: t.text,
  /** New number of partitions, not below the present one; null leaves it. */
  partitions: t.nullable(t.whole),
  /** Null leaves the limit, 0 lifts it. */
  retentionBytes: t.nullable(t.whole),
  retentionMs: t.nullable(t.whole),
}, changed);

/** Puts a partition's replicas elsewhere; what has to happen then goes on by itself. */
export const movePartitionMethod = commandMethod("manager.move_partition", {
  topic: t.text,
  partition: t.whole,
  /**
   * Names of brokers, the preferred leader first: the identities that have these names when the
   * command is applied.
   */
  brokers: t.list(t.text),
}, changed);

export const deleteTopicMethod = commandMethod("manager.delete_topic", { name: t.text }, changed);
