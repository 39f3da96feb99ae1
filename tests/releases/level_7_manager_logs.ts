/**
 * This module generates logs of the managers of about six brokers, which change between three and five
 * replicas while partitions move and brokers fail, are drained and are removed.
 */

import { SEVENTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { Prng } from "../../lib/base/prng.ts";
import { declareLiveness, registerBroker } from "../../lib/manager/metadata/brokers.ts";
import { encodeCommand } from "../../lib/manager/metadata/command.ts";
import { drain, removeBroker } from "../../lib/manager/metadata/drains.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { applyPlannedMoves, movePartition } from "../../lib/manager/metadata/moves.ts";
import { setReplicaCount } from "../../lib/manager/metadata/replica_count.ts";
import { report } from "../../lib/manager/metadata/reports.ts";
import type { MetadataView, Partition } from "../../lib/manager/metadata/state.ts";
import { createConfiguredTopic } from "../../lib/manager/metadata/topic_options.ts";
import { alterTopic, deleteTopic } from "../../lib/manager/metadata/topics.ts";
import { HOLD_IDS } from "../../lib/protocol/topics/topic_options.ts";
import { unlimited } from "../manager/metadata/fixture.ts";
import type { Action, DrawnCommand, LogGenerator } from "./generated_logs.ts";
import { TOPICS } from "./level_5_logs.ts";

type ManagerAction = Action<MetadataMachine>;

export const BROKERS = ["b1", "b2", "b3", "b4", "b5", "b6"];
/** With this baseline, a feature counts if its command is accepted. */
const NO_CHANGE = encodeCommand(applyPlannedMoves, { term: 1, moves: [] });

function drawBrokers(random: Prng, { brokers }: MetadataView, count: number) {
  const all = [...brokers.values()];
  while (all.length > count) all.splice(random.below(all.length), 1);
  return all;
}

const register: ManagerAction = (random, { state }, { index }) => {
  const id = random.pick(BROKERS);
  if (state.brokers.has(id)) return null;
  const addresses = { address: `${id}:1`, publicAddress: "", rack: "", server: "" };
  return { bytes: encodeCommand(registerBroker, { id, replicaId: `r${index}`, ...addresses }) };
};

const declareDeaths: ManagerAction = (random, { state }, { term }) => {
  const dead = drawBrokers(random, state, random.pick([0, 0, 2])).map(({ replicaId }) => replicaId);
  const alive = [...state.brokers.values()].map(({ replicaId }) => replicaId)
    .filter((id) => !dead.includes(id));
  return { bytes: encodeCommand(declareLiveness, { term, dead, alive }) };
};

const setCount: ManagerAction = (random) => {
  const count = random.pick([3, 3, 4, 5, 5, 5]);
  return { bytes: encodeCommand(setReplicaCount, { count }), feature: `${count} replicas` };
};

const startDrain: ManagerAction = (random, { state }) => {
  const broker = random.pick(BROKERS);
  const bytes = encodeCommand(drain, { broker, draining: true });
  const live = [...state.brokers.values()].filter(({ alive }) => alive);
  if (state.chosenReplicas !== 5 || live.length > 4) return { bytes };
  return { bytes, baseline: NO_CHANGE, feature: "a drain with two dead brokers" };
};

const cancelDrain: ManagerAction = (_, { state: { draining: [broker] } }) =>
  broker === undefined ? null : { bytes: encodeCommand(drain, { broker, draining: false }) };

/** The first entries leave the brokers empty, so that they can be removed. */
const createTopic: ManagerAction = (random, { state }, { index }) => {
  if (index < 100) return null;
  const options = [{ name: HOLD_IDS, value: `${random.chance(0.5)}` }];
  const fields = { name: random.pick(TOPICS), partitions: 1, settings: unlimited, options };
  const feature = `a topic with ${state.chosenReplicas} replicas`;
  return { bytes: encodeCommand(createConfiguredTopic, fields), baseline: NO_CHANGE, feature };
};

const addPartition: ManagerAction = (random) => {
  const fields = { name: random.pick(TOPICS), retentionBytes: null, retentionMs: null };
  const bytes = encodeCommand(alterTopic, { ...fields, partitions: 2 });
  return { bytes, feature: "no new partitions with held ids" };
};

const pin: ManagerAction = (random, { state }) => {
  const brokers = drawBrokers(random, state, random.pick([3, 5])).map(({ id }) => id);
  const bytes = encodeCommand(movePartition, { topic: random.pick(TOPICS), partition: 0, brokers });
  return { bytes, baseline: NO_CHANGE, feature: `a move to ${brokers.length} brokers` };
};

function onPartition(
  draw: (partition: Partition, random: Prng, state: MetadataView) => DrawnCommand,
): ManagerAction {
  return (random, { state }) => {
    const topic = state.topics.get(random.pick(TOPICS));
    return topic === undefined ? null : draw(random.pick(topic.partitions), random, state);
  };
}

function plannedMove({ raftGroupId, placedVersion }: Partition, replicas: readonly string[]) {
  const moves = [{ raftGroupId, placedVersion, replicas }];
  return encodeCommand(applyPlannedMoves, { term: 1, moves });
}

const resize = onPartition((partition, random, state) => {
  const brokers = drawBrokers(random, state, random.pick([2, 3, 3, 4, 5, 5]));
  const kind = state.pinned.has(partition.raftGroupId) ? "pinned" : "free";
  return {
    bytes: plannedMove(partition, brokers.map(({ replicaId }) => replicaId)),
    baseline: NO_CHANGE,
    feature: `a ${kind} partition from ${partition.replicas.length} to ${brokers.length}`,
  };
});

const returnToVoters = onPartition((partition) => ({
  bytes: plannedMove(partition, partition.voters),
  feature: `a return to ${partition.voters.length} voters`,
}));

const finishMove = onPartition((partition, _, state) => {
  const { replicas: voters, membershipIndex: last } = partition;
  const update = { ...partition, leader: voters[0], term: 1, membershipIndex: last + 1, voters };
  const tombstones = [...state.tombstones.values()];
  const fields = { partitions: [update], retired: [], tombstones, replicas: [] };
  return { bytes: encodeCommand(report, fields) };
});

const REFUSALS = {
  "an even number of replicas": "the number must be 3 or 5",
  "too few servers for five replicas": "that needs 5 servers",
  "too few servers for a drain": "5 replicas need 5 other running servers",
  "too few servers for a removal": "5 replicas need 5 servers",
};

export const MANAGER_LOGS: LogGenerator<MetadataMachine> = {
  level: SEVENTH_LEVEL,
  machine: MetadataMachine,
  entries: 1_000,
  actions: [
    [20, register],
    [3, declareDeaths],
    [8, setCount],
    [4, startDrain],
    [8, cancelDrain],
    [4, (random) => ({ bytes: encodeCommand(removeBroker, { broker: random.pick(BROKERS) }) })],
    [3, createTopic],
    [1, addPartition],
    [2, (random) => ({ bytes: encodeCommand(deleteTopic, { name: random.pick(TOPICS) }) })],
    [6, pin],
    [14, resize],
    [5, returnToVoters],
    [4, finishMove],
  ],
  features: [
    "3 replicas",
    "5 replicas",
    "a topic with 5 replicas",
    "a move to 5 brokers",
    "a drain with two dead brokers",
    "a free partition from 3 to 5",
    "a free partition from 5 to 3",
    "a pinned partition from 3 to 5",
    "a pinned partition from 5 to 3",
    "a return to 3 voters",
    "a return to 5 voters",
    "no new partitions with held ids",
    ...Object.keys(REFUSALS),
  ],
  refusals: REFUSALS,
};
