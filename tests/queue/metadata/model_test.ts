/** Random commands against the machine, with a check of everything after each of them. */

import { assert, assertEquals } from "@std/assert";
import { concatBytes } from "../../../lib/base/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { decodeAnswer, encodeCommand } from "../../../lib/queue/metadata/command.ts";
import { noteMoment } from "../../../lib/queue/metadata/history.ts";
import type { MetadataView } from "../../../lib/queue/metadata/state.ts";
import { draws } from "./draws.ts";
import { clusterOf } from "./fixture.ts";

/** What holds in every state. */
function checkState(state: MetadataView): void {
  const current = new Set(state.sortedBrokers().map((broker) => broker.replicaId));
  const superseded = new Set(state.sortedBrokers().flatMap((broker) => broker.superseded));
  assertEquals(current.size, state.brokers.size, "identities are not shared");
  for (const id of superseded) assert(!current.has(id), "a superseded identity stays out");
  assert(state.placementVersion <= state.version);
  const groups = new Set<string>();
  for (const topic of state.topics.values()) {
    topic.partitions.forEach((partition, number) => {
      assertEquals(partition.groupId, `p/${topic.number}/${number}`);
      assert(!groups.has(partition.groupId), "a group is one partition");
      groups.add(partition.groupId);
      assertEquals(new Set(partition.replicas).size, 3);
      const { begun, quarantined, placed } = partition;
      assert(begun.every((id) => placed.includes(id)), "only a placed replica has begun");
      assert(quarantined.every((id) => begun.includes(id)), "only one that began is quarantined");
      for (const id of partition.replicas) {
        assert(current.has(id), "wanted replicas are on registered brokers");
        assert(partition.placed.includes(id), "what is wanted may have data");
        assert(!state.tombstones.has(`${id} ${partition.groupId}`), "the wanted is not deleted");
      }
      for (const id of partition.placed) assert(!superseded.has(id), "a lost disk has no data");
      assert(partition.startOffset <= partition.endOffset);
      assertEquals(state.partitionOf(partition.groupId), { topic, partition: number });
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
  for (const { groupId, epoch } of state.recoveries.values()) {
    assertEquals(state.recordOf(groupId)?.epoch, epoch, "the last recovery is remembered");
  }
  for (const tombstone of state.tombstones.values()) {
    assert(current.has(tombstone.replicaId), "a tombstone has a broker that obeys it");
    assert(tombstone.version <= state.placementVersion);
  }
}

/** What holds between a state and the next. */
function checkStep(before: Snapshot, after: Snapshot, seen: Map<string, string>): void {
  assert(after.version >= before.version && after.placementVersion >= before.placementVersion);
  if (after.placed !== before.placed) assert(after.placementVersion > before.placementVersion);
  for (const [groupId, epoch] of before.epochs) {
    assert((after.epochs.get(groupId) ?? epoch) >= epoch, "epochs never go back");
  }
  for (const [groupId, topic] of after.groups) {
    const earlier = seen.get(groupId);
    assert(earlier === undefined || earlier === topic, `group ${groupId} is never reused`);
    seen.set(groupId, topic);
  }
}

interface Snapshot {
  readonly version: number;
  readonly placementVersion: number;
  /** All that brokers act on, as text. */
  readonly placed: string;
  readonly epochs: ReadonlyMap<string, number>;
  /** Topic by group, with the time that distinguishes a topic from its namesake. */
  readonly groups: ReadonlyMap<string, string>;
}

function look(state: MetadataView): Snapshot {
  const topics = state.sortedTopics();
  const placed = topics.map(({ name, settings, partitions }) => [
    name,
    settings,
    partitions.map((one) => [one.groupId, one.epoch, one.replicas, one.founders]),
  ]);
  const brokers = state.sortedBrokers().map((one) => [one.id, one.replicaId, one.address]);
  return {
    version: state.version,
    placementVersion: state.placementVersion,
    placed: JSON.stringify([placed, brokers]),
    epochs: new Map(
      topics.flatMap(({ partitions }) => partitions.map(({ groupId, epoch }) => [groupId, epoch])),
    ),
    groups: new Map(
      topics.flatMap((topic) =>
        topic.partitions.map(({ groupId }) => [groupId, `${topic.name} ${topic.createdAtMs}`])
      ),
    ),
  };
}

Deno.test("random commands keep every invariant, and replicas restored at any point stay equal", () => {
  const done = new Map<string, number>();
  for (let seed = 0; seed < 90; seed += 1) {
    const random = new Prng(seed);
    const cluster = clusterOf(random.between(0, 4));
    let twin = cluster.restored();
    const seen = new Map<string, string>();
    let before = look(cluster.machine.state);
    for (let step = 0; step < 120; step += 1) {
      const [command, fields] = random.pick(draws)(random, cluster.machine.state);
      const requestId = random.chance(0.3) ? `q${random.below(20)}` : "";
      const bytes = encodeCommand(command, fields, requestId);
      const snapshot = cluster.machine.snapshot();
      const frozen = cluster.machine.freeze();
      const answer = cluster.apply(bytes);
      if (step % 4 === 0) {
        assertEquals(concatBytes([...frozen]), snapshot, "a frozen state shows no later command");
      }
      const timeMs = 1_700_000_000_000 + cluster.index;
      const context = { index: cluster.index, term: 1, timeMs, level: HIGHEST_LEVEL };
      assertEquals(twin.apply(bytes, context), answer, `seed ${seed} step ${step}`);
      try {
        decodeAnswer(command, answer);
        done.set(command.name, (done.get(command.name) ?? 0) + 1);
      } catch (thrown) {
        assert(thrown instanceof TrilogError);
        assertEquals(cluster.machine.snapshot(), snapshot, "a refusal changes nothing");
      }
      checkState(cluster.machine.state);
      for (const { groupId } of cluster.machine.state.tombstones.values()) {
        const what = cluster.machine.state.partitionOf(groupId) ? "retired" : "deleted";
        done.set(what, (done.get(what) ?? 0) + 1);
      }
      const after = look(cluster.machine.state);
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

Deno.test("a frozen state shows no moment that is noted while its checkpoint is written", () => {
  const cluster = clusterOf(1);
  cluster.run(noteMoment, { term: 1, seen: "before" });
  const [snapshot, frozen] = [cluster.machine.snapshot(), cluster.machine.freeze()];
  cluster.run(noteMoment, { term: 1, seen: "after" });
  assertEquals(concatBytes([...frozen]), snapshot);
});
