/** MACHINE. Commands about topics. Placement is decided here, while the command is applied. */

import { TrilogError } from "../../base/errors.ts";
import { isValidName, limits, NAME_RULE } from "../../base/limits.ts";
import { alterTopicMethod, createTopicMethod, deleteTopicMethod } from "../protocol/metadata.ts";
import { votersOf } from "../protocol/voters.ts";
import { change } from "./command.ts";
import { copiesOf } from "./copies.ts";
import {
  countServers,
  isUsable,
  least,
  type Load,
  type PlacementBroker,
  placePartitions,
  serverOf,
} from "./placement.ts";
import {
  kindOf,
  type MetadataState,
  type MetadataView,
  type Partition,
  type PartitionKind,
  type Topic,
} from "./state.ts";

export const createTopic = change({
  name: "topics.create",
  audit: ({ name, partitions }) => `create topic ${name}, partitions: ${partitions}`,
  fields: createTopicMethod.fields,
  apply(state, fields, { timeMs }) {
    const act = `create topic ${fields.name}`;
    if (!isValidName(fields.name)) {
      throw new TrilogError("invalid_topic", `Cannot create topic: ${NAME_RULE}`);
    }
    if (state.topics.has(fields.name)) {
      throw new TrilogError("topic_exists", `Cannot ${act}: it exists`);
    }
    refusePartitionCount(act, fields.partitions);
    refuseTooManyPartitions(act, state, fields.partitions, limits.partitions);
    refuseTooFewBrokers(act, state);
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
  apply(state, fields) {
    const topic = existingTopic(state, "alter", fields.name);
    const act = `alter topic ${topic.name}`;
    const present = topic.partitions.length;
    const wanted = fields.partitions ?? present;
    if (wanted < present) {
      throw new TrilogError(
        "invalid_argument",
        `Cannot ${act}: it has ${present} partitions, which cannot become fewer`,
      );
    }
    refusePartitionCount(act, wanted);
    refuseTooManyPartitions(act, state, wanted - present, limits.partitions);
    if (wanted > present) refuseTooFewBrokers(act, state);
    const settings = {
      retentionBytes: fields.retentionBytes ?? topic.settings.retentionBytes,
      retentionMs: fields.retentionMs ?? topic.settings.retentionMs,
    };
    state.touch(true);
    const added = newPartitions(state, topic, present, wanted - present);
    state.setTopic({ ...topic, settings, partitions: [...topic.partitions, ...added] });
  },
});

/** Forgets a topic and has every broker that may have data of it delete that. */
export const deleteTopic = change({
  name: "topics.delete",
  audit: ({ name }) => `delete topic ${name}`,
  fields: deleteTopicMethod.fields,
  apply(state, fields, { timeMs }) {
    const topic = existingTopic(state, "delete", fields.name);
    state.touch(true);
    state.noteDeletion(topic.name, timeMs);
    for (const { groupId, epoch, placed } of topic.partitions) {
      for (const replicaId of placed) {
        state.setTombstone({ groupId, epoch, replicaId, version: state.placementVersion });
      }
    }
    state.removeTopic(topic);
  },
});

/** Replicas and preferred leaders that each broker carries, as `placement.ts` wants it. */
export function placementBrokers(state: MetadataView, kind: PartitionKind): PlacementBroker[] {
  return state.sortedBrokers().map((broker) => ({
    replicaId: broker.replicaId,
    server: serverOf(broker),
    rack: broker.rack,
    alive: broker.alive,
    draining: state.draining.has(broker.id),
    ...state.loadOf(broker.replicaId, kind),
  }));
}

/** Brokers that may be given something, as copies for a plan to count on. */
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
  const copies = copiesOf(state);
  const brokers = placementBrokers(state, kindOf(topic));
  const placements = copies === 2
    ? placeOnTwo(state, brokers, count)
    : placePartitions(brokers, count, copies);
  return placements.map((replicas, at) => ({
    groupId: `p/${topic.number}/${first + at}`,
    epoch: 1,
    replicas,
    placedVersion: state.placementVersion,
    founders: votersOf(replicas),
    placed: replicas,
    retired: [],
    leader: null,
    leaderTerm: 0,
    membershipIndex: 0,
    voters: [],
    startOffset: 0,
    endOffset: 0,
    begun: [],
    quarantined: [],
  }));
}

/** All partitions vote on the same of two servers: then the loss of the other stops none of them. */
function placeOnTwo(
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
      const load = least(brokers, ({ alive, replicas }) => [Number(!alive), replicas]);
      load.replicas += 1;
      return load.replicaId;
    }));
}

function existingTopic(state: MetadataState, act: string, topicName: string): Topic {
  const topic = state.topics.get(topicName);
  if (topic !== undefined) return topic;
  const shown = isValidName(topicName) ? ` ${topicName}` : "";
  throw new TrilogError("no_such_topic", `Cannot ${act} topic${shown}: there is none of that name`);
}

function refusePartitionCount(act: string, partitions: number): void {
  if (partitions >= 1 && partitions <= limits.topicPartitions) return;
  throw new TrilogError(
    "invalid_argument",
    `Cannot ${act}: ${partitions} partitions are not from 1 to ${limits.topicPartitions}`,
  );
}

/** Throws `too_many_partitions` where the cluster would have more than `most` with `added`. */
export function refuseTooManyPartitions(
  act: string,
  { partitionCount }: Pick<MetadataView, "partitionCount">,
  added: number,
  most: number,
): void {
  if (added <= 0 || partitionCount + added <= most) return;
  const state = `the cluster has ${partitionCount} partitions and may have ${most}`;
  throw new TrilogError("too_many_partitions", `Cannot ${act}: ${state}`);
}

function refuseTooFewBrokers(act: string, state: MetadataState): void {
  const brokers = [...state.brokers.values()].filter(({ id }) => !state.draining.has(id));
  const staying = countServers(brokers);
  const living = countServers(brokers.filter(({ alive }) => alive));
  if (staying === 0 && state.fewestCopies < limits.partitionReplicas) {
    // A server that has just started has its broker in a moment: clients ask again.
    throw new TrilogError("unavailable", `Cannot ${act}: no broker is registered yet`);
  }
  const needed = copiesOf(state);
  // A majority of those that vote.
  const neededAlive = needed < limits.partitionReplicas ? 1 : Math.floor(needed / 2) + 1;
  if (staying >= needed && living >= neededAlive) return;
  const drained = [...state.draining].sort().join(", ");
  const counted = staying < brokers.length ? "servers with brokers" : "registered brokers";
  throw new TrilogError(
    "not_enough_brokers",
    `Cannot ${act}: ${counted}: ${staying}, alive: ${living}; ` +
      `${needed} and ${neededAlive} are needed` +
      (drained === "" ? "" : ` (not counted, since they are drained: ${drained})`),
  );
}
