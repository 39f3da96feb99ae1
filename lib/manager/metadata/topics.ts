/**
 * MACHINE. This module defines the commands that create, alter and delete topics. New partitions
 * are placed on brokers while the command is applied.
 */

import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { WORKFLOWS_LEVEL } from "../../base/stored_levels.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { isValidName, limits, NAME_RULE } from "../../base/limits.ts";
import { alterTopicMethod, createTopicMethod, deleteTopicMethod } from "../../protocol/metadata.ts";
import { votersOf } from "../../protocol/cluster/voters.ts";
import { holdsIds } from "../../protocol/topics/topic_options.ts";
import { change } from "./command.ts";
import { replicationFactorOf } from "./replication_factor.ts";
import {
  cheapest,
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
import { setFirstOffsets } from "./first_offsets.ts";

export const createTopic = change({
  name: "topics.create",
  audit: ({ name, partitions }) => `create topic ${name}, partitions: ${partitions}`,
  fields: createTopicMethod.fields,
  conclusive: createTopicMethod.conclusive,
  apply(state, fields, { timeMs }) {
    const action = `create topic ${fields.name}`;
    if (!isValidName(fields.name)) {
      throw new TrilogError("invalid_topic", `Cannot create topic: ${NAME_RULE}`);
    }
    if (state.topics.has(fields.name)) {
      throw new TrilogError("topic_exists", `Cannot ${action}: it exists`);
    }
    refusePartitionCount(action, fields.partitions);
    refuseTooManyPartitions(action, state, fields.partitions, limits.partitions);
    refuseTooFewBrokers(action, state);
    const number = state.nextNumber("topic");
    state.touch(true);
    state.setTopic({
      name: fields.name,
      number,
      createdAtMs: timeMs,
      settings: fields.settings,
      partitions: newPartitions(state, { name: fields.name, number }, 0, fields.partitions),
    });
  },
});

export const alterTopic = change({
  name: "topics.alter",
  audit: ({ name }) => `alter topic ${name}`,
  fields: alterTopicMethod.fields,
  apply(state, fields, context) {
    const topic = existingTopic(state, "alter", fields.name);
    const action = `alter topic ${topic.name}`;
    const currentCount = topic.partitions.length;
    const newCount = fields.partitions ?? currentCount;
    if (newCount < currentCount) {
      throw new TrilogError(
        "invalid_argument",
        `Cannot ${action}: it has ${currentCount} partitions, which cannot become fewer`,
      );
    }
    refusePartitionCount(action, newCount);
    refuseTooManyPartitions(action, state, newCount - currentCount, limits.partitions);
    if (newCount > currentCount) {
      refuseTooFewBrokers(action, state);
      if (levelOf(context) >= WORKFLOWS_LEVEL) refuseMovingHeldIds(state, topic.name);
    }
    const settings = {
      retentionBytes: fields.retentionBytes ?? topic.settings.retentionBytes,
      retentionMs: fields.retentionMs ?? topic.settings.retentionMs,
    };
    state.touch(true);
    const added = newPartitions(state, topic, currentCount, newCount - currentCount);
    state.setTopic({ ...topic, settings, partitions: [...topic.partitions, ...added] });
    setFirstOffsets(state, topic.name, currentCount);
  },
});

/** Each partition checks only its own ids, and the number of partitions decides which has an id. */
function refuseMovingHeldIds(state: MetadataState, name: string): void {
  if (!holdsIds(state.topicOptions.get(name) ?? [])) return;
  const command = `trilog topic alter ${argumentWord(name)} --hold-ids`;
  const reason = "it holds the ids of a workflow's jobs, and each of those could then start a " +
    `second job. When no repeated id is expected, run \`${command} off\`, add the partitions, ` +
    `and run \`${command} on\``;
  throw new TrilogError("invalid_argument", `Cannot add partitions to topic ${name}: ${reason}`);
}

/**
 * Deletes a topic, and creates a tombstone (an instruction to delete a replica) for every broker
 * that may have data of the topic.
 */
export const deleteTopic = change({
  name: "topics.delete",
  audit: ({ name }) => `delete topic ${name}`,
  fields: deleteTopicMethod.fields,
  conclusive: deleteTopicMethod.conclusive,
  apply(state, fields, { timeMs }) {
    const topic = existingTopic(state, "delete", fields.name);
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

function newPartitions(
  state: MetadataState,
  topic: Pick<Topic, "name" | "number">,
  first: number,
  count: number,
): Partition[] {
  if (count === 0) return [];
  const replicationFactor = replicationFactorOf(state);
  const brokers = placementBrokers(state, kindOf(topic));
  const placements = replicationFactor === 2
    ? placeOnTwoServers(state, brokers, count)
    : placePartitions(brokers, count, replicationFactor);
  return placements.map((replicas, index) => ({
    raftGroupId: `p/${topic.number}/${first + index}`,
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

export function existingTopic(state: MetadataState, action: string, topicName: string): Topic {
  const topic = state.topics.get(topicName);
  if (topic !== undefined) return topic;
  const nameSuffix = isValidName(topicName) ? ` ${topicName}` : "";
  throw new TrilogError(
    "no_such_topic",
    `Cannot ${action} topic${nameSuffix}: there is none of that name`,
  );
}

function refusePartitionCount(action: string, partitions: number): void {
  if (partitions >= 1 && partitions <= limits.topicPartitions) return;
  throw new TrilogError(
    "invalid_argument",
    `Cannot ${action}: ${partitions} partitions are not from 1 to ${limits.topicPartitions}`,
  );
}

/**
 * Throws `too_many_partitions` if adding `added` partitions would give the cluster more than
 * `max`.
 */
export function refuseTooManyPartitions(
  action: string,
  { partitionCount }: Pick<MetadataView, "partitionCount">,
  added: number,
  max: number,
): void {
  if (added <= 0 || partitionCount + added <= max) return;
  const state = `the cluster has ${partitionCount} partitions and may have ${max}`;
  throw new TrilogError("too_many_partitions", `Cannot ${action}: ${state}`);
}

export function refuseTooFewBrokers(action: string, state: MetadataState): void {
  const brokers = [...state.brokers.values()].filter(({ id }) => !state.draining.has(id));
  const usableServers = countServers(brokers);
  const liveServers = countServers(brokers.filter(({ alive }) => alive));
  if (usableServers === 0 && state.minReplicas < limits.partitionReplicas) {
    // The error is retryable, because a server that has just started registers its broker a moment
    // later.
    throw new TrilogError("unavailable", `Cannot ${action}: no broker is registered yet`);
  }
  const needed = replicationFactorOf(state);
  // A majority of the voters must be alive. The refusal below states the numbers of usable and of
  // live servers, followed by the required number of each.
  const neededAlive = needed < limits.partitionReplicas ? 1 : Math.floor(needed / 2) + 1;
  if (usableServers >= needed && liveServers >= neededAlive) return;
  const drained = [...state.draining].sort().join(", ");
  const label = usableServers < brokers.length ? "servers with brokers" : "registered brokers";
  throw new TrilogError(
    "not_enough_brokers",
    `Cannot ${action}: ${label}: ${usableServers}, alive: ${liveServers}; ` +
      `${needed} and ${neededAlive} are needed` +
      (drained === "" ? "" : ` (not counted, since they are drained: ${drained})`),
  );
}
