/**
 * PURE. This module builds the managers' responses from the metadata. These are the metadata for
 * clients, the assignments for brokers, and the status for operators.
 */

import type {
  Assignments,
  BrokerMetadata,
  BrokerStatus,
  DiskUsage,
  LedPartition,
  PartitionStatus,
  TopicMetadata,
} from "../../protocol/mod.ts";
import { holdsIds, isEventTopic, isUntilDone } from "../../protocol/topics/topic_options.ts";
import { isProduceOption, raisedLimitOf } from "../../protocol/topics/message_limit.ts";
import { compactionOf } from "../../protocol/topics/compaction.ts";
import type { Leader } from "./heartbeats.ts";
import {
  type Broker,
  existingTopics,
  kindOf,
  type MetadataView,
  type Partition,
  type Topic,
} from "./state.ts";

/**
 * Returns the existing topics among `names`, sorted by name. If `names` is null, returns all topics
 * except the internal one.
 */
export function topicsView(state: MetadataView, names: readonly string[] | null): TopicMetadata[] {
  if (names === null) {
    return state.sortedTopics().filter((topic) => kindOf(topic) === "messages").map(topicView);
  }
  const existing = new Set(names.filter((name) => state.topics.has(name)));
  return [...existing].sort().map((name) => topicView(state.topics.get(name)!));
}

function topicView({ name, settings, partitions }: Topic): TopicMetadata {
  return {
    name,
    settings,
    partitions: partitions.map((
      { raftGroupId, epoch, replicas, leader, leaderTerm },
      partition,
    ) => ({
      partition,
      raftGroupId,
      epoch,
      replicas,
      leader,
      leaderTerm,
    })),
  };
}

export function brokersView(state: MetadataView): BrokerMetadata[] {
  return state.sortedBrokers().map((broker) => ({
    ...brokerView(broker),
    publicAddress: broker.publicAddress,
  }));
}

function brokerView({ id, replicaId, address, rack, alive }: Broker): BrokerMetadata {
  return { id, replicaId, address, rack, alive };
}

/**
 * Returns the replicas that one broker should host, the broker's tombstones (instructions to delete
 * replicas), and the addresses of its peers. With `knownVersion`, it may list the replicas of the
 * changed topics only.
 */
export function assignmentsView(
  state: MetadataView,
  replicaId: string,
  knownVersion: number = 0,
): Assignments {
  const changedTopics = state.topicChanges.since(knownVersion);
  const brokers = state.sortedBrokers();
  return {
    version: state.placementVersion,
    replicas: existingTopics(state, changedTopics).flatMap((topic) =>
      assignedReplicasOf(state, topic, replicaId)
    )
      .sort((left, right) => left.raftGroupId < right.raftGroupId ? -1 : 1),
    tombstones: [...state.tombstones.values()]
      .filter((tombstone) => tombstone.replicaId === replicaId)
      .map(({ raftGroupId, epoch }) => ({ raftGroupId, epoch }))
      .sort((left, right) => left.raftGroupId < right.raftGroupId ? -1 : 1),
    peers: brokers.flatMap((broker) =>
      [...broker.superseded, broker.replicaId].map((identity) => ({
        replicaId: identity,
        id: broker.id,
        address: broker.address,
      }))
    ),
    superseded: [...brokers.flatMap((broker) => broker.superseded), ...state.removed],
    isClosed: state.isClosed,
    changedTopics,
  };
}

function assignedReplicasOf(
  { recoveries, topicOptions, restoredTopics, firstOffsets }: MetadataView,
  topic: Topic,
  replicaId: string,
): Assignments["replicas"][number][] {
  const untilDone = isUntilDone(topicOptions.get(topic.name) ?? []);
  const compaction = compactionOf(topicOptions.get(topic.name) ?? []);
  const maxMessageBytes = raisedLimitOf(topicOptions.get(topic.name) ?? []);
  const produceOptions = (topicOptions.get(topic.name) ?? []).filter(isProduceOption);
  return topic.partitions.flatMap((partition, number) => {
    if (!partition.placed.includes(replicaId)) return [];
    const { raftGroupId, epoch, replicas, initialMembers, retired } = partition;
    const hadDurableFiles = partition.durableReplicas.includes(replicaId);
    const recovery = recoveries.get(raftGroupId);
    const survives = recovery?.epoch === epoch && recovery.survivor === replicaId;
    return [{
      raftGroupId,
      epoch,
      topic: topic.name,
      partition: number,
      replicas,
      initialMembers,
      // A broker must not bootstrap a replica again that it was ordered to delete, because the new
      // replica would lack the earlier votes and the acknowledged entries. The same applies once
      // the broker has reported durable files for the replica (`hadDurableFiles`), because missing
      // files then mean that data was lost.
      bootstrap: initialMembers.includes(replicaId) && !retired.includes(replicaId) &&
        !hadDurableFiles,
      hadDurableFiles,
      leaderTerm: partition.leaderTerm,
      membershipIndex: partition.membershipIndex,
      settings: topic.settings,
      recovery: survives ? { endOffset: recovery.endOffset } : null,
      untilDone,
      compaction,
      isRestoring: restoredTopics.get(topic.name)?.isOpen === false,
      maxMessageBytes,
      produceOptions,
      firstOffset: firstOffsets.get(raftGroupId) ?? 0,
      holdsIds: holdsIds(topicOptions.get(topic.name) ?? []),
      isEvent: isEventTopic(topicOptions.get(topic.name) ?? []),
    }];
  });
}

/** The in-memory state that only the leader of the managers has. On other managers it is empty. */
export interface LeaderMemory {
  /** Returns the milliseconds since a broker's last heartbeat, or null. */
  unresponsiveMs(replicaId: string): number | null;
  /** Returns a broker's commit latency in milliseconds, or null. */
  commitMs(replicaId: string): number | null;
  disk(replicaId: string): DiskUsage | undefined;
  /** Returns, by Raft group id, the replica ids of the brokers that are repairing their replica. */
  repairing(): ReadonlyMap<string, readonly string[]>;
  /** Returns the last report from the leader of a partition. */
  led(raftGroupId: string): LedPartition | undefined;
  /**
   * Returns, by Raft group id, the brokers that reported themselves as the leader in their last
   * heartbeats.
   */
  leaders(): ReadonlyMap<string, Leader>;
}

/**
 * Returns a function that finds a partition's leader according to the latest heartbeats. The stored
 * leader is used only if this manager has not yet received a heartbeat from that broker.
 */
function leadersOf(memory: LeaderMemory): (partition: Partition) => string | null {
  const leaders = memory.leaders();
  return ({ raftGroupId, epoch, leader, leaderTerm }) => {
    const claimed = leaders.get(raftGroupId);
    if (claimed?.epoch === epoch && claimed.term >= leaderTerm) return claimed.replicaId;
    return leader !== null && memory.unresponsiveMs(leader) === null ? leader : null;
  };
}

export function brokerStatuses(state: MetadataView, memory: LeaderMemory): BrokerStatus[] {
  const leaderOf = leadersOf(memory);
  const topics = [...state.topics.values()];
  const userTopics = topics.filter((topic) => kindOf(topic) === "messages");
  const led = tally(userTopics, (partition) => {
    const leader = leaderOf(partition);
    return leader === null ? [] : [leader];
  });
  const hosted = tally(userTopics, ({ replicas }) => replicas);
  const replicasWithData = tally(topics, ({ placed, voters }) => [...placed, ...voters]);
  return state.sortedBrokers().map((broker) => ({
    ...brokerView(broker),
    lastHeartbeatMs: memory.unresponsiveMs(broker.replicaId),
    led: led.get(broker.replicaId) ?? 0,
    hosted: hosted.get(broker.replicaId) ?? 0,
    held: replicasWithData.get(broker.replicaId) ?? 0,
    draining: state.draining.has(broker.id),
    commitMs: memory.commitMs(broker.replicaId),
    usedBytes: memory.disk(broker.replicaId)?.usedBytes ?? null,
    freeBytes: memory.disk(broker.replicaId)?.freeBytes ?? null,
  }));
}

/** Counts, for each replica id, the partitions for which `idsOf` returns it. */
function tally(
  topics: readonly Topic[],
  idsOf: (partition: Partition) => readonly string[],
): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { partitions } of topics) {
    for (const partition of partitions) {
      idsOf(partition).forEach((id, at, ids) => {
        if (ids.indexOf(id) === at) counts.set(id, (counts.get(id) ?? 0) + 1);
      });
    }
  }
  return counts;
}

export function partitionStatuses(state: MetadataView, memory: LeaderMemory): PartitionStatus[] {
  const repairing = memory.repairing();
  const leaderOf = leadersOf(memory);
  return state.sortedTopics().flatMap((topic) =>
    topic.partitions.map((partition, number) => {
      const led = memory.led(partition.raftGroupId);
      return {
        topic: topic.name,
        partition: number,
        raftGroupId: partition.raftGroupId,
        epoch: partition.epoch,
        leader: leaderOf(partition),
        leaderTerm: partition.leaderTerm,
        replicas: partition.replicas,
        voters: partition.voters,
        quarantined: partition.quarantined,
        repairing: repairing.get(partition.raftGroupId) ?? [],
        startOffset: Math.max(partition.startOffset, led?.startOffset ?? 0),
        endOffset: Math.max(partition.endOffset, led?.endOffset ?? 0),
        sizeBytes: led?.sizeBytes ?? 0,
      };
    })
  );
}
