/**
 * These tests apply random commands to the metadata state machine and check all invariants after
 * each command.
 */

import { assert, assertEquals } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { decodeCommandResult, encodeCommand } from "../../../lib/manager/metadata/command.ts";
import { recordHistorySample } from "../../../lib/manager/metadata/history.ts";
import type { MetadataView } from "../../../lib/manager/metadata/state.ts";
import { commandGenerators } from "./random_commands.ts";
import { clusterOf } from "./fixture.ts";
import { pack, unpack } from "../../../lib/base/encoding/msgpack.ts";

/** Checks the invariants of a single state. */
function checkState(state: MetadataView): void {
  const current = new Set(state.sortedBrokers().map((broker) => broker.replicaId));
  const superseded = new Set(state.sortedBrokers().flatMap((broker) => broker.superseded));
  assertEquals(current.size, state.brokers.size, "identities are not shared");
  for (const id of superseded) assert(!current.has(id), "a superseded identity stays out");
  assert(state.placementVersion <= state.version);
  const groups = new Set<string>();
  for (const topic of state.topics.values()) {
    topic.partitions.forEach((partition, number) => {
      assertEquals(partition.raftGroupId, `p/${topic.number}/${number}`);
      assert(!groups.has(partition.raftGroupId), "a group is one partition");
      groups.add(partition.raftGroupId);
      assertEquals(new Set(partition.replicas).size, 3);
      const { durableReplicas, quarantined, placed } = partition;
      assert(durableReplicas.every((id) => placed.includes(id)), "only a placed replica has begun");
      assert(
        quarantined.every((id) => durableReplicas.includes(id)),
        "only one that began is quarantined",
      );
      for (const id of partition.replicas) {
        assert(current.has(id), "wanted replicas are on registered brokers");
        assert(partition.placed.includes(id), "what is wanted may have data");
        assert(
          !state.tombstones.has(`${id} ${partition.raftGroupId}`),
          "the wanted is not deleted",
        );
      }
      for (const id of partition.placed) assert(!superseded.has(id), "a lost disk has no data");
      assert(partition.startOffset <= partition.endOffset);
      assertEquals(state.partitionOf(partition.raftGroupId), { topic, partition: number });
    });
  }
  const wanted = [...state.topics.values()].flatMap(({ partitions }) => partitions)
    .map(({ replicas }) => replicas);
  for (const id of current) {
    const replicas = wanted.filter((ids) => ids.includes(id)).length;
    const leaders = wanted.filter(([first]) => first === id).length;
    assertEquals(
      state.loadOf(id, "messages"),
      { replicas, leaders },
      "loads follow the placements",
    );
  }
  for (const { topic, topicNumber } of [...state.producers.values(), ...state.consumers.values()]) {
    assertEquals(state.topics.get(topic)?.number, topicNumber, "registrations go with their topic");
  }
  for (const id of state.removed) assert(!current.has(id), "the removed stay out");
  for (const id of state.draining) assert(state.brokers.has(id), "only brokers are drained");
  for (const { raftGroupId, epoch } of state.recoveries.values()) {
    assertEquals(state.recordOf(raftGroupId)?.epoch, epoch, "the last recovery is remembered");
  }
  for (const tombstone of state.tombstones.values()) {
    assert(current.has(tombstone.replicaId), "a tombstone has a broker that obeys it");
    assert(tombstone.version <= state.placementVersion);
  }
}

/** Checks the invariants between a state and its successor. */
function checkStep(before: Snapshot, after: Snapshot, seen: Map<string, string>): void {
  assert(after.version >= before.version && after.placementVersion >= before.placementVersion);
  if (after.placed !== before.placed) assert(after.placementVersion > before.placementVersion);
  for (const [raftGroupId, epoch] of before.epochs) {
    assert((after.epochs.get(raftGroupId) ?? epoch) >= epoch, "epochs never go back");
  }
  for (const [raftGroupId, topic] of after.groups) {
    const earlier = seen.get(raftGroupId);
    assert(earlier === undefined || earlier === topic, `group ${raftGroupId} is never reused`);
    seen.set(raftGroupId, topic);
  }
}

interface Snapshot {
  readonly version: number;
  readonly placementVersion: number;
  /** A text form of all state that brokers act on. */
  readonly placed: string;
  readonly epochs: ReadonlyMap<string, number>;
  /**
   * The topic of each Raft group, with the creation time that distinguishes topics of the same
   * name.
   */
  readonly groups: ReadonlyMap<string, string>;
}

function summarise(state: MetadataView): Snapshot {
  const topics = state.sortedTopics();
  const placed = topics.map(({ name, settings, partitions }) => [
    name,
    settings,
    partitions.map((one) => [one.raftGroupId, one.epoch, one.replicas, one.initialMembers]),
  ]);
  const brokers = state.sortedBrokers().map((one) => [one.id, one.replicaId, one.address]);
  return {
    version: state.version,
    placementVersion: state.placementVersion,
    placed: JSON.stringify([placed, brokers]),
    epochs: new Map(
      topics.flatMap(({ partitions }) =>
        partitions.map(({ raftGroupId, epoch }) => [raftGroupId, epoch])
      ),
    ),
    groups: new Map(
      topics.flatMap((topic) =>
        topic.partitions.map((
          { raftGroupId },
        ) => [raftGroupId, `${topic.name} ${topic.createdAtMs}`])
      ),
    ),
  };
}

function withoutRefusals(snapshot: Uint8Array): Uint8Array {
  return pack(unpack(snapshot.subarray(1)).filter(([section]) => section !== "refusals"));
}

Deno.test("random commands keep every invariant, and replicas restored at any point stay equal", () => {
  const done = new Map<string, number>();
  for (let seed = 0; seed < 90; seed += 1) {
    const random = new Prng(seed);
    const cluster = clusterOf(random.between(0, 4));
    let twin = cluster.restored();
    const seen = new Map<string, string>();
    let before = summarise(cluster.machine.state);
    for (let step = 0; step < 120; step += 1) {
      const [command, fields] = random.pick(commandGenerators)(random, cluster.machine.state);
      const requestId = random.chance(0.3) ? `q${random.below(20)}` : "";
      const bytes = encodeCommand(command, fields, requestId);
      const snapshot = cluster.machine.snapshot();
      const frozen = cluster.machine.freeze();
      const response = cluster.apply(bytes);
      if (step % 4 === 0) {
        assertEquals(concatBytes([...frozen]), snapshot, "a frozen state shows no later command");
      }
      const timeMs = 1_700_000_000_000 + cluster.index;
      const context = { index: cluster.index, term: 1, timeMs, level: HIGHEST_LEVEL };
      assertEquals(twin.apply(bytes, context), response, `seed ${seed} step ${step}`);
      try {
        decodeCommandResult(command, response);
        done.set(command.name, (done.get(command.name) ?? 0) + 1);
      } catch (thrown) {
        assert(thrown instanceof TrilogError);
        assertEquals(
          withoutRefusals(cluster.machine.snapshot()),
          withoutRefusals(snapshot),
          "a refusal changes nothing else",
        );
      }
      checkState(cluster.machine.state);
      for (const { raftGroupId } of cluster.machine.state.tombstones.values()) {
        const what = cluster.machine.state.partitionOf(raftGroupId) ? "retired" : "deleted";
        done.set(what, (done.get(what) ?? 0) + 1);
      }
      const after = summarise(cluster.machine.state);
      checkStep(before, after, seen);
      before = after;
      assertEquals(twin.snapshot(), cluster.machine.snapshot(), `seed ${seed} step ${step}`);
      if (random.chance(0.1)) twin = cluster.restored();
    }
  }
  const topics = ["topics.create", "topics.delete", "topics.alter"];
  const leaving = ["brokers.drain", "brokers.remove", "partitions.rearrange", "partitions.recover"];
  for (const name of [...topics, ...leaving, "partitions.place", "retired", "deleted"]) {
    assert((done.get(name) ?? 0) > 20, `${name} happened ${done.get(name)} times`);
  }
  for (const word of ["register", "retire", "forget"]) {
    const times = done.get(`registrations.${word}`) ?? 0;
    assert(times > 5, `registrations.${word} happened ${times} times`);
  }
});

Deno.test("a frozen state omits history samples that are added while its checkpoint is written", () => {
  const cluster = clusterOf(1);
  cluster.run(recordHistorySample, { term: 1, seen: "before" });
  const [snapshot, frozen] = [cluster.machine.snapshot(), cluster.machine.freeze()];
  cluster.run(recordHistorySample, { term: 1, seen: "after" });
  assertEquals(concatBytes([...frozen]), snapshot);
});
