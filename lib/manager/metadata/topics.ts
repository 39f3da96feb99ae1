/**
 * MACHINE. This module defines the commands that create, alter and delete topics. New partitions
 * are placed on brokers while the command is applied.
 */

import * as t from "../../base/encoding/codec.ts";
import { levelOf, QUEUE_AFFINITY_LEVEL } from "../../base/levels.ts";
import { WORKFLOWS_LEVEL } from "../../base/stored_levels.ts";
import { isValidName, limits } from "../../base/limits.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { createTopicMethod, deleteTopicMethod, topicAlteration } from "../../protocol/metadata.ts";
import { votersOf } from "../../protocol/cluster/voters.ts";
import { COORDINATOR_PARTITIONS, COORDINATOR_TOPIC } from "../../protocol/jobs/work.ts";
import { holdsIds, type TopicOption } from "../../protocol/topics/topic_options.ts";
import { change } from "./command.ts";
import { replicationFactorOf } from "./replication_factor.ts";
import {
  cheapest,
  completePlacements,
  countServers,
  isUsable,
  LEADER_RANK,
  type Load,
  type PlacementBroker,
  placePartitions,
  serverOf,
} from "./placement.ts";
import {
  type Broker,
  kindOf,
  type MetadataState,
  type MetadataView,
  type Partition,
  type PartitionKind,
  type Topic,
} from "./state.ts";
import {
  followedCoordinator,
  queuesOf,
  withActingLeader,
  withoutQueues,
} from "./queue_affinity.ts";
import { setFirstOffsets } from "./first_offsets.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import { type Action, type ActionName } from "../../base/refusals/actions.ts";

export const createTopic = change({
  name: "topics.create",
  audit: ({ name, partitions }) => `create topic ${name}, partitions: ${partitions}`,
  fields: createTopicMethod.fields,
  conclusive: createTopicMethod.conclusive,
  apply(state, fields, context) {
    insertTopic(state, fields, context);
    setFirstOffsets(state, fields.name, 0);
  },
});

/** Creates a topic whose partitions begin at offset 0. The caller stores its `options`. */
export function insertTopic(
  state: MetadataState,
  fields: t.Decoded<typeof createTopicMethod.fields>,
  context: ApplyContext,
  options: readonly TopicOption[] = [],
): void {
  const action: Action = { action: "create_topic", subject: fields.name };
  if (!isValidName(fields.name)) {
    throw refusal("invalid_topic_name");
  }
  if (state.topics.has(fields.name)) {
    throw refusal("topic_exists", action);
  }
  refusePartitionCount(action, fields.partitions);
  refuseTooManyPartitions(action, state, fields.partitions, limits.partitions);
  refuseTooFewBrokers(action, state);
  const number = state.nextNumber("topic");
  state.touch(true);
  const placements = placeTopic(state, fields, options, levelOf(context));
  state.setTopic({
    name: fields.name,
    number,
    createdAtMs: context.timeMs,
    settings: fields.settings,
    partitions: newPartitions(state, number, 0, placements),
  });
}

export const alterTopic = change({
  name: "topics.alter",
  audit: ({ name }) => `alter topic ${name}`,
  fields: t.record(topicAlteration),
  apply(state, fields, context) {
    const topic = existingTopic(state, "alter_topic", fields.name);
    const action: Action = { action: "alter_topic", subject: topic.name };
    const currentCount = topic.partitions.length;
    const newCount = fields.partitions ?? currentCount;
    if (newCount < currentCount) {
      throw refusal("fewer_partitions", { ...action, count: currentCount });
    }
    refusePartitionCount(action, newCount);
    refuseTooManyPartitions(action, state, newCount - currentCount, limits.partitions);
    if (newCount > currentCount) {
      refuseTooFewBrokers(action, state);
      if (levelOf(context) >= WORKFLOWS_LEVEL && !fields.movesIds) {
        refuseMovingHeldIds(state, topic.name);
      }
    }
    const settings = {
      retentionBytes: fields.retentionBytes ?? topic.settings.retentionBytes,
      retentionMs: fields.retentionMs ?? topic.settings.retentionMs,
    };
    state.touch(true);
    const placements = spread(state, kindOf(topic), newCount - currentCount, levelOf(context));
    const added = newPartitions(state, topic.number, currentCount, placements);
    state.setTopic({ ...topic, settings, partitions: [...topic.partitions, ...added] });
    setFirstOffsets(state, topic.name, currentCount);
  },
});

/** Each partition checks only its own ids, and the number of partitions decides which has an id. */
function refuseMovingHeldIds(state: MetadataState, name: string): void {
  if (!holdsIds(state.topicOptions.get(name) ?? [])) return;
  throw refusal("topic_holds_ids", { topic: name });
}

/**
 * Deletes a topic, and creates a tombstone (an instruction to delete a replica) for every broker
 * that may have data of the topic.
 */
export const deleteTopic = change({
  name: "topics.delete",
  audit: ({ name }) => `delete topic ${name}`,
  fields: t.record({ name: t.text }),
  conclusive: deleteTopicMethod.conclusive,
  apply(state, fields, { timeMs }) {
    const topic = existingTopic(state, "delete_topic", fields.name);
    state.touch(true);
    state.noteDeletion(topic.name, timeMs);
    for (const { raftGroupId, epoch, placed } of topic.partitions) {
      for (const replicaId of placed) {
        state.setTombstone({ raftGroupId, epoch, replicaId, version: state.placementVersion });
      }
    }
    state.removeTopic(topic);
  },
});

/**
 * Returns the brokers with their numbers of replicas and preferred leaderships, as input for
 * `placement.ts`.
 */
export function placementBrokers(state: MetadataView, kind: PartitionKind): PlacementBroker[] {
  return state.sortedBrokers().map((broker) => ({
    replicaId: broker.replicaId,
    server: serverOf(broker),
    rack: broker.rack,
    alive: broker.alive,
    draining: state.draining.has(broker.id),
    leaderRank: rankOf(state, broker),
    ...state.loadOf(broker.replicaId, kind),
  }));
}

function rankOf(state: MetadataView, { id, rack }: Broker): number {
  if (rack !== state.leaderRack) return LEADER_RANK.ordinary;
  return state.isOnProbation(id) ? LEADER_RANK.onProbation : LEADER_RANK.inLeaderRack;
}

/**
 * Returns the brokers that can take new replicas. The records are copies, which a planner may
 * modify.
 */
export function usableLoads(state: MetadataView, kind: PartitionKind): Load[] {
  return placementBrokers(state, kind).filter(isUsable);
}

/**
 * Returns the coordinator partitions. The first queue is usually older than they are, so until they
 * exist, it returns the placements that they would get now.
 */
export function coordinatorPlacements(
  state: MetadataView,
): readonly Pick<Partition, "replicas" | "leader">[] {
  const existing = state.topics.get(COORDINATOR_TOPIC)?.partitions;
  if (existing !== undefined) return existing;
  const servers = countServers(state.brokers.values().filter(({ id }) => !state.draining.has(id)));
  if (servers < replicationFactorOf(state)) return [];
  return spread(state, "homes", COORDINATOR_PARTITIONS, QUEUE_AFFINITY_LEVEL)
    .map((replicas) => ({ replicas, leader: null }));
}

function placeTopic(
  state: MetadataView,
  { name, partitions }: { readonly name: string; readonly partitions: number },
  options: readonly TopicOption[],
  level: number,
): (readonly string[])[] {
  const coordinator = followedCoordinator(name, partitions, options);
  const replicas = coordinator === null || level < QUEUE_AFFINITY_LEVEL
    ? null
    : placeQueue(state, coordinator);
  return replicas === null ? spread(state, kindOf({ name }), partitions, level) : [replicas];
}

/** Returns the usable replicas of a coordinator partition with further ones, or null if it has none. */
function placeQueue(state: MetadataView, coordinator: number): readonly string[] | null {
  const placement = coordinatorPlacements(state).at(coordinator);
  if (placement === undefined) return null;
  const brokers = placementBrokers(state, "messages");
  const usable = withActingLeader(state, placement)
    .flatMap((id) => brokers.filter((broker) => broker.replicaId === id && isUsable(broker)));
  const count = replicationFactorOf(state);
  // A broker may have joined the server of another since the coordinator was placed.
  const kept = usable
    .filter(({ server }, at) => usable.findIndex((other) => other.server === server) === at)
    .map(({ replicaId }) => replicaId).slice(0, count);
  // Of two replicas, only the first votes, so its server is not a matter of choice.
  if (kept.length === 0 || (count === 2 && kept.join() !== placement.replicas.join())) return null;
  return completePlacements(brokers, [kept], count)[0];
}

function spread(
  state: MetadataView,
  kind: PartitionKind,
  count: number,
  level: number,
): string[][] {
  if (count === 0) return [];
  const replicationFactor = replicationFactorOf(state);
  const all = placementBrokers(state, kind);
  const omitsQueues = kind === "messages" && level >= QUEUE_AFFINITY_LEVEL;
  const brokers = omitsQueues ? withoutQueues(all, queuesOf(state)) : all;
  return replicationFactor === 2
    ? placeOnTwoServers(state, brokers, count)
    : placePartitions(brokers, count, replicationFactor);
}

function newPartitions(
  state: MetadataState,
  topicNumber: number,
  first: number,
  placements: readonly (readonly string[])[],
): Partition[] {
  return placements.map((replicas, index) => ({
    raftGroupId: `p/${topicNumber}/${first + index}`,
    epoch: 1,
    replicas,
    placedVersion: state.placementVersion,
    initialMembers: votersOf(replicas),
    placed: replicas,
    retired: [],
    leader: null,
    leaderTerm: 0,
    membershipIndex: 0,
    voters: [],
    startOffset: 0,
    endOffset: 0,
    durableReplicas: [],
    quarantined: [],
  }));
}

/**
 * Places partitions in a cluster of two servers. Every partition has its only voter on the same
 * server, so the loss of the other server stops no partition.
 */
function placeOnTwoServers(
  state: MetadataView,
  brokers: readonly PlacementBroker[],
  count: number,
): string[][] {
  const [oldest] = state.sortedBrokers().filter(({ id }) => !state.draining.has(id))
    .sort((left, right) =>
      Number(right.alive) - Number(left.alive) || left.registeredAtMs - right.registeredAtMs
    );
  const loads = brokers.filter(({ draining }) => !draining)
    .map((broker) => ({ ...broker }));
  const isOldest = ({ server }: PlacementBroker) => server === serverOf(oldest);
  const servers = [loads.filter(isOldest), loads.filter((load) => !isOldest(load))];
  return Array.from({ length: count }, () =>
    servers.map((brokers) => {
      const load = cheapest(brokers, ({ alive, replicas }) => [Number(!alive), replicas]);
      load.replicas += 1;
      return load.replicaId;
    }));
}

export function existingTopic(state: MetadataState, action: ActionName, topicName: string): Topic {
  const topic = state.topics.get(topicName);
  if (topic !== undefined) return topic;
  throw refusal("topic_missing", { action, subject: isValidName(topicName) ? topicName : null });
}

function refusePartitionCount(action: Action, partitions: number): void {
  if (partitions >= 1 && partitions <= limits.topicPartitions) return;
  throw refusal("invalid_partition_count", { ...action, partitions, max: limits.topicPartitions });
}

/**
 * Throws `too_many_partitions` if adding `added` partitions would give the cluster more than
 * `max`.
 */
export function refuseTooManyPartitions(
  action: Action,
  { partitionCount }: Pick<MetadataView, "partitionCount">,
  added: number,
  max: number,
): void {
  if (added <= 0 || partitionCount + added <= max) return;
  throw refusal("too_many_partitions", { ...action, count: partitionCount, max });
}

export function refuseTooFewBrokers(action: Action, state: MetadataState): void {
  const brokers = [...state.brokers.values()].filter(({ id }) => !state.draining.has(id));
  const usableServers = countServers(brokers);
  const liveServers = countServers(brokers.filter(({ alive }) => alive));
  if (usableServers === 0 && state.minReplicas < limits.partitionReplicas) {
    // The error is retryable, because a server that has just started registers its broker a moment
    // later.
    throw refusal("no_broker_yet", action);
  }
  const needed = replicationFactorOf(state);
  // A majority of the voters must be alive. The refusal below states the numbers of usable and of
  // live servers, followed by the required number of each.
  const neededAlive = needed < limits.partitionReplicas ? 1 : Math.floor(needed / 2) + 1;
  if (usableServers >= needed && liveServers >= neededAlive) return;
  const drained = [...state.draining].sort().join(", ");
  const unit = usableServers < brokers.length ? "servers" : "brokers";
  const counts = {
    servers: usableServers,
    running: liveServers,
    needed,
    neededRunning: neededAlive,
  };
  throw drained === ""
    ? refusal(`too_few_${unit}`, { ...action, ...counts })
    : refusal(`too_few_undrained_${unit}`, { ...action, ...counts, drained });
}
