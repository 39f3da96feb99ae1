/** What managers answer, made from the metadata. Pure. */

import type {
  Assignments,
  BrokerMetadata,
  BrokerStatus,
  LedPartition,
  PartitionStatus,
  TopicMetadata,
} from "../protocol/mod.ts";
import { isUntilDone } from "../protocol/topic_options.ts";
import { compactionOf } from "../protocol/compaction.ts";
import type { Leader } from "./heartbeats.ts";
import { type Broker, kindOf, type MetadataView, type Partition, type Topic } from "./state.ts";

/**
 * Topics for clients: all but the homes of groups, or those of the given names that exist; sorted by
 * name.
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
    partitions: partitions.map(({ groupId, epoch, replicas, leader, leaderTerm }, partition) => ({
      partition,
      groupId,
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

/** What one broker should host, and all that it needs for that. */
export function assignmentsView(state: MetadataView, replicaId: string): Assignments {
  const brokers = state.sortedBrokers();
  return {
    version: state.placementVersion,
    replicas: [...state.topics.values()].flatMap((topic) => assignedOf(state, topic, replicaId))
      .sort((left, right) => left.groupId < right.groupId ? -1 : 1),
    tombstones: [...state.tombstones.values()]
      .filter((tombstone) => tombstone.replicaId === replicaId)
      .map(({ groupId, epoch }) => ({ groupId, epoch }))
      .sort((left, right) => left.groupId < right.groupId ? -1 : 1),
    peers: brokers.flatMap((broker) =>
      [...broker.superseded, broker.replicaId].map((identity) => ({
        replicaId: identity,
        id: broker.id,
        address: broker.address,
      }))
    ),
    superseded: [...brokers.flatMap((broker) => broker.superseded), ...state.removed],
  };
}

function assignedOf(
  { recoveries, topicOptions, restoredTopics }: MetadataView,
  topic: Topic,
  replicaId: string,
): Assignments["replicas"][number][] {
  const untilDone = isUntilDone(topicOptions.get(topic.name) ?? []);
  const compaction = compactionOf(topicOptions.get(topic.name) ?? []);
  return topic.partitions.flatMap((partition, number) => {
    if (!partition.placed.includes(replicaId)) return [];
    const { groupId, epoch, replicas, founders, retired } = partition;
    const begun = partition.begun.includes(replicaId);
    const recovery = recoveries.get(groupId);
    const survives = recovery?.epoch === epoch && recovery.survivor === replicaId;
    return [{
      groupId,
      epoch,
      topic: topic.name,
      partition: number,
      replicas,
      founders,
      // Once asked to delete its replica, a broker must not begin again with the first membership:
      // it would forget the votes it gave and the entries it acknowledged as a founder.
      // The same holds once it has founded: what is missing then was lost.
      bootstrap: founders.includes(replicaId) && !retired.includes(replicaId) && !begun,
      begun,
      leaderTerm: partition.leaderTerm,
      membershipIndex: partition.membershipIndex,
      settings: topic.settings,
      recovery: survives ? { endOffset: recovery.endOffset } : null,
      untilDone,
      compaction,
      isRestoring: restoredTopics.get(topic.name)?.isOpen === false,
    }];
  });
}

/** What only the leading manager has of brokers and partitions; unknown values elsewhere. */
export interface LeaderMemory {
  /** Milliseconds since a broker's last heartbeat, or null. */
  silentMs(replicaId: string): number | null;
  /** How long commits take at a broker, in milliseconds, or null. */
  commitMs(replicaId: string): number | null;
  /** By group: replica ids of brokers that repair their replica of it. */
  repairing(): ReadonlyMap<string, readonly string[]>;
  /** What the leader of a partition last said of it. */
  led(groupId: string): LedPartition | undefined;
  /** By group: brokers that lead by their last heartbeats. */
  leaders(): ReadonlyMap<string, Leader>;
}

/**
 * The broker that leads a partition by its own last heartbeat. What was reported earlier counts only
 * where this manager has heard nothing of that broker yet.
 */
function leadersOf(memory: LeaderMemory): (partition: Partition) => string | null {
  const leaders = memory.leaders();
  return ({ groupId, epoch, leader, leaderTerm }) => {
    const found = leaders.get(groupId);
    if (found?.epoch === epoch && found.term >= leaderTerm) return found.replicaId;
    return leader !== null && memory.silentMs(leader) === null ? leader : null;
  };
}

export function brokerStatuses(state: MetadataView, memory: LeaderMemory): BrokerStatus[] {
  const leaderOf = leadersOf(memory);
  const topics = [...state.topics.values()];
  const ofMessages = topics.filter((topic) => kindOf(topic) === "messages");
  const led = tally(ofMessages, (partition) => {
    const leader = leaderOf(partition);
    return leader === null ? [] : [leader];
  });
  const hosted = tally(ofMessages, ({ replicas }) => replicas);
  const held = tally(topics, ({ placed, voters }) => [...placed, ...voters]);
  return state.sortedBrokers().map((broker) => ({
    ...brokerView(broker),
    lastHeartbeatMs: memory.silentMs(broker.replicaId),
    led: led.get(broker.replicaId) ?? 0,
    hosted: hosted.get(broker.replicaId) ?? 0,
    held: held.get(broker.replicaId) ?? 0,
    draining: state.draining.has(broker.id),
    commitMs: memory.commitMs(broker.replicaId),
  }));
}

/** By replica id: how many partitions name it, once each. */
function tally(
  topics: readonly Topic[],
  idsOf: (partition: Partition) => readonly string[],
): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { partitions } of topics) {
    for (const partition of partitions) {
      for (const id of new Set(idsOf(partition))) counts.set(id, (counts.get(id) ?? 0) + 1);
    }
  }
  return counts;
}

export function partitionStatuses(state: MetadataView, memory: LeaderMemory): PartitionStatus[] {
  const repairing = memory.repairing();
  const leaderOf = leadersOf(memory);
  return state.sortedTopics().flatMap((topic) =>
    topic.partitions.map((partition, number) => {
      const led = memory.led(partition.groupId);
      return {
        topic: topic.name,
        partition: number,
        groupId: partition.groupId,
        epoch: partition.epoch,
        leader: leaderOf(partition),
        leaderTerm: partition.leaderTerm,
        replicas: partition.replicas,
        voters: partition.voters,
        quarantined: partition.quarantined,
        repairing: repairing.get(partition.groupId) ?? [],
        startOffset: Math.max(partition.startOffset, led?.startOffset ?? 0),
        endOffset: Math.max(partition.endOffset, led?.endOffset ?? 0),
        sizeBytes: led?.sizeBytes ?? 0,
      };
    })
  );
}
