/**
 * This module generates random commands for the metadata state machine, most of which are valid in
 * its current state.
 */

import type { Prng } from "../../../lib/base/prng.ts";
import {
  declareLiveness,
  registerBroker,
  replaceBroker,
} from "../../../lib/manager/metadata/brokers.ts";
import type { AnyCommand, Command } from "../../../lib/manager/metadata/command.ts";
import { drain, removeBroker } from "../../../lib/manager/metadata/drains.ts";
import { applyPlannedMoves, movePartition } from "../../../lib/manager/metadata/moves.ts";
import { lostMajority, recover } from "../../../lib/manager/metadata/recoveries.ts";
import {
  register,
  retireConsumer,
  unregister,
} from "../../../lib/manager/metadata/registrations.ts";
import { report } from "../../../lib/manager/metadata/reports.ts";
import type { MetadataView, Partition } from "../../../lib/manager/metadata/state.ts";
import { alterTopic, createTopic, deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import { unlimited } from "./fixture.ts";

type CommandGenerator = (random: Prng, state: MetadataView) => [AnyCommand, unknown];

/** Pairs a command with its fields, so that the type checker compares the two. */
function call<Fields>(
  command: Command<Fields, unknown>,
  fields: NoInfer<Fields>,
): [AnyCommand, unknown] {
  return [command, fields];
}

const brokerIds = ["b1", "b2", "b3", "b4", "b5"];
const topicNames = ["logs", "metrics", "..", "events"];

function replicaIds(random: Prng, state: MetadataView): string[] {
  return random.shuffled(state.sortedBrokers().map((broker) => broker.replicaId));
}

function somePartition(random: Prng, state: MetadataView): Partition | undefined {
  const all = state.sortedTopics().flatMap((topic) => topic.partitions);
  return all.length === 0 ? undefined : random.pick(all);
}

/** Returns an id that usually belongs to an existing registration. */
function someId(random: Prng, registered: ReadonlyMap<number, unknown>): number {
  const known = [...registered.keys()];
  return known.length > 0 && random.chance(0.8) ? random.pick(known) : random.below(12);
}

export const commandGenerators: readonly CommandGenerator[] = [
  (random) => {
    const id = random.pick(brokerIds);
    const replicaId = random.chance(0.7)
      ? `r-${id}`
      : `r-${random.pick(brokerIds)}-${random.below(4)}`;
    const server = random.chance(0.2) ? random.pick(brokerIds) : "";
    const address = `${id}:${random.below(2)}`;
    return call(registerBroker, { id, replicaId, address, rack: "", server, publicAddress: "" });
  },
  (random, state) => {
    const id = random.pick(brokerIds);
    const replicaId = `r-${id}-${random.below(4)}`;
    const silent = random.chance(0.8) ? state.brokers.get(id)?.replicaId ?? "r" : "r-other";
    const term = random.chance(0.9) ? 1 : 2;
    const broker = { id, replicaId, address: `${id}:0`, rack: "", server: "", publicAddress: "" };
    return call(replaceBroker, { ...broker, silent, term });
  },
  (random, state) => {
    const some = replicaIds(random, state);
    const cut = random.below(some.length + 1);
    const term = random.chance(0.9) ? 1 : 2;
    return call(declareLiveness, {
      term,
      dead: some.slice(0, cut),
      alive: some.slice(cut, cut + 1),
    });
  },
  (random) =>
    call(createTopic, {
      name: random.pick(topicNames),
      partitions: random.below(4),
      settings: unlimited,
    }),
  (random) =>
    call(alterTopic, {
      name: random.pick(topicNames),
      partitions: random.chance(0.5) ? random.below(6) : null,
      retentionBytes: random.chance(0.5) ? random.below(9) : null,
      retentionMs: null,
    }),
  (random) => call(deleteTopic, { name: random.pick(topicNames) }),
  (random, state) =>
    call(movePartition, {
      topic: random.pick(topicNames),
      partition: random.below(3),
      brokers: random.shuffled(state.sortedBrokers().map(({ id }) => id)).slice(0, 3),
    }),
  (random) =>
    call(register, {
      kind: random.pick(["producer", "consumer"] as const),
      topic: random.pick(topicNames),
      partition: random.chance(0.3) ? random.below(3) : null,
      mayMakeTopic: random.below(2) === 0,
    }),
  (random, { consumers }) => call(retireConsumer, { id: someId(random, consumers) }),
  (random, { consumers }) => call(unregister, { kind: "consumer", id: someId(random, consumers) }),
  (random, { producers }) => call(unregister, { kind: "producer", id: someId(random, producers) }),
  (random) => call(drain, { broker: random.pick(brokerIds), draining: random.chance(0.6) }),
  (random) => call(removeBroker, { broker: random.pick(brokerIds) }),
  (random, state) => {
    const partition = somePartition(random, state);
    const { raftGroupId = "p/9/9", placedVersion = 0 } = partition ?? {};
    const replicas = replicaIds(random, state).slice(0, 3);
    return call(applyPlannedMoves, {
      term: 1,
      moves: [{ raftGroupId, placedVersion, replicas }],
    });
  },
  randomRecovery,
  randomReport,
];

/** Returns a recovery command, usually for a partition that has lost its majority. */
function randomRecovery(random: Prng, state: MetadataView): [AnyCommand, unknown] {
  const everywhere = state.sortedTopics().flatMap(({ name, partitions }) =>
    partitions.map((found, partition) => ({ topic: name, partition, found }))
  );
  const lost = everywhere.filter(({ found }) => lostMajority(state, found));
  const pool = lost.length > 0 ? lost : everywhere;
  const endOffset = random.below(100);
  if (pool.length === 0) return call(recover, { ...nowhere, endOffset });
  const { topic, partition, found } = random.pick(pool);
  const living = found.placed.filter((id) => state.brokerOf(id)?.alive);
  const survivor = random.pick(living.length > 0 ? living : ["r-none"]);
  const epoch = found.epoch + Number(random.chance(0.1));
  return call(recover, { topic, partition, epoch, survivor, endOffset, quorums: [] });
}
const nowhere = { topic: "logs", partition: 0, epoch: 1, survivor: "r-none", quorums: [] };

function randomReport(random: Prng, state: MetadataView): [AnyCommand, unknown] {
  const partition = somePartition(random, state);
  const raftGroupId = partition?.raftGroupId ?? "p/9/9";
  const some = replicaIds(random, state);
  const offset = random.below(100);
  const settled = random.chance(0.5) && partition !== undefined;
  return call(report, {
    partitions: [{
      raftGroupId,
      epoch: (partition?.epoch ?? 1) + Number(random.chance(0.1)),
      leader: some[0] ?? "r-none",
      term: random.below(20) + 1,
      membershipIndex: random.below(40),
      voters: settled ? partition.replicas : some.slice(0, 3),
      startOffset: random.below(offset + 1),
      endOffset: offset,
    }],
    retired: (partition?.placed ?? []).map((replicaId) => ({
      raftGroupId,
      epoch: partition!.epoch,
      replicaId,
      placedVersion: partition!.placedVersion - Number(random.chance(0.2)),
    })),
    tombstones: [...state.tombstones.values()].filter(() => random.chance(0.4)),
    replicas: [...partition?.placed ?? [], ...some.slice(0, 1)].map((replicaId) => ({
      raftGroupId,
      epoch: (partition?.epoch ?? 1) + Number(random.chance(0.1)),
      replicaId,
      quarantined: random.chance(0.2),
      placedVersion: (partition?.placedVersion ?? 1) - Number(random.chance(0.2)),
    })),
  });
}
