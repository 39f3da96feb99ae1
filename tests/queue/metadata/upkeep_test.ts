/** What the leading manager moves by itself, planned step by step until nothing is left. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { drain } from "../../../lib/queue/metadata/drains.ts";
import { place, rearrange } from "../../../lib/queue/metadata/moves.ts";
import { serverOf } from "../../../lib/queue/metadata/placement.ts";
import type { Partition, PartitionKind } from "../../../lib/queue/metadata/state.ts";
import { onTheirWay, planUpkeep, type UpkeepWish } from "../../../lib/queue/metadata/upkeep.ts";
import { HOMES, HOMES_TOPIC } from "../../../lib/queue/protocol/work.ts";
import { type Cluster, clusterOf, said } from "./fixture.ts";
import { processorMs } from "../../processor_time.ts";

const off: UpkeepWish = { givenUp: () => false, rebalancing: "off", atOnce: 4 };
const auto: UpkeepWish = { ...off, rebalancing: "auto" };
const all: UpkeepWish = { ...off, rebalancing: "all" };

function partitions(cluster: Cluster): Partition[] {
  return cluster.machine.state.sortedTopics().flatMap((topic) => topic.partitions);
}

/** Has every partition's leader make the wanted replicas its voters. */
function settle(cluster: Cluster): void {
  const reports = partitions(cluster).map(({ groupId, replicas: voters, ...known }) => {
    const next = { term: known.leaderTerm + 1, membershipIndex: known.membershipIndex + 1 };
    return said({ groupId, leader: voters[0], voters, ...next });
  });
  cluster.report({ partitions: reports });
}

/** A settled cluster of brokers b1 to bN with one topic. */
function settled(brokers: number, count: number): Cluster {
  const cluster = clusterOf(brokers).withTopic("t", count);
  settle(cluster);
  return cluster;
}

/** Brokers b1 to bN, each in its rack. */
function inRacks(racks: readonly string[]): Cluster {
  const cluster = clusterOf(0);
  for (const [at, rack] of racks.entries()) cluster.register(`b${at + 1}`, `r-b${at + 1}`, rack);
  return cluster;
}

/** Plans and carries out until nothing is left; returns how many partitions each step moved. */
function carryOut(cluster: Cluster, wish: UpkeepWish): number[] {
  const steps: number[] = [];
  for (;;) {
    const moves = planUpkeep(cluster.machine.state, wish);
    if (moves.length === 0) return steps;
    assert(steps.length < 500, "the plan comes to an end");
    steps.push(moves.length);
    cluster.run(rearrange, { term: 1, moves });
    settle(cluster);
  }
}

/** Replicas and preferred leaders by broker name. */
function loads(cluster: Cluster): Record<string, [number, number]> {
  const { state } = cluster.machine;
  return Object.fromEntries(
    state.sortedBrokers().map(({ id, replicaId }) => [id, [
      partitions(cluster).filter(({ replicas }) => replicas.includes(replicaId)).length,
      partitions(cluster).filter(({ replicas }) => replicas[0] === replicaId).length,
    ]]),
  );
}

Deno.test("messages are spread evenly, wherever the homes of groups are", () => {
  const cluster = settled(3, 5);
  cluster.createTopic(HOMES_TOPIC, HOMES);
  for (const id of ["b4", "b5"]) cluster.register(id);
  settle(cluster);
  carryOut(cluster, auto);
  const { state } = cluster.machine;
  const spread = (kind: PartitionKind) =>
    state.sortedBrokers().map(({ replicaId }) => state.loadOf(replicaId, kind));
  assertEquals(spread("messages"), Array(5).fill({ replicas: 3, leaders: 1 }));
  assertEquals(spread("homes").map(({ replicas }) => replicas).sort(), [10, 10, 10, 9, 9]);
});

Deno.test("where all is even nothing is planned", () => {
  for (const wish of [off, auto, all]) {
    assertEquals(planUpkeep(settled(3, 6).machine.state, wish), []);
  }
});

Deno.test("brokers that joined get their share, a few partitions at a time", () => {
  const cluster = settled(3, 10);
  cluster.register("b4");
  cluster.register("b5");
  assertEquals(planUpkeep(cluster.machine.state, off), []);
  const steps = carryOut(cluster, auto);
  assertEquals(steps.slice(0, 3), [4, 4, 4]);
  assertEquals(Object.values(loads(cluster)), Array(5).fill([6, 2]));
});

Deno.test("what is on its way takes the place of further moves", () => {
  const cluster = settled(3, 10);
  cluster.register("b4");
  const moves = planUpkeep(cluster.machine.state, auto);
  assertEquals(moves.length, 4);
  cluster.run(rearrange, { term: 1, moves });
  assertEquals(onTheirWay(cluster.machine.state).length, 4);
  assertEquals(planUpkeep(cluster.machine.state, auto), []);
});

Deno.test("a drained broker is left by all its replicas, and no other broker is overloaded", () => {
  const cluster = settled(4, 8);
  cluster.run(drain, { broker: "b1", draining: true });
  assertEquals(loads(cluster).b1[1], 0, "leaderships go at once");
  settle(cluster);
  carryOut(cluster, off);
  const { b1, ...others } = loads(cluster);
  assertEquals(b1, [0, 0]);
  assertEquals(Object.values(others).map(([replicas]) => replicas), [8, 8, 8]);
});

Deno.test("a dead broker is replaced only once it is given up, and keeps no leadership", () => {
  const cluster = settled(4, 8);
  cluster.declareDead("r-b2");
  assertEquals(planUpkeep(cluster.machine.state, auto), [], "it may return");
  const before = loads(cluster).b2[0];
  assert(before > 0);
  carryOut(cluster, { ...auto, givenUp: (id) => id === "r-b2" });
  assertEquals(loads(cluster).b2, [0, 0]);
  for (const { replicas } of partitions(cluster)) assertEquals(new Set(replicas).size, 3);
});

Deno.test("without another broker, or without a majority, a dead one keeps its place", () => {
  const cluster = settled(3, 2);
  cluster.declareDead("r-b2");
  const wish = { ...auto, givenUp: () => true };
  assertEquals(planUpkeep(cluster.machine.state, wish), []);
  cluster.register("b4");
  cluster.register("b5");
  cluster.declareDead("r-b3");
  assertEquals(planUpkeep(cluster.machine.state, wish), [], "there is no replica to copy from");
});

Deno.test("a replica is put where its former broker has nothing left to delete", () => {
  const cluster = settled(4, 1);
  const [{ groupId, replicas, placedVersion }] = partitions(cluster);
  const free = ["r-b1", "r-b2", "r-b3", "r-b4"].find((id) => !replicas.includes(id))!;
  const moved = { groupId, placedVersion, replicas: [free, replicas[0], replicas[1]] };
  cluster.run(rearrange, { term: 1, moves: [moved] });
  settle(cluster);
  const retirement = { epoch: 1, placedVersion: partitions(cluster)[0].placedVersion };
  cluster.report({ retired: [{ groupId, replicaId: replicas[2], ...retirement }] });
  assertEquals(cluster.tombstones(), [`${replicas[2]} ${groupId}`]);
  cluster.declareDead(free);
  const wish = { ...auto, givenUp: (id: string) => id === free };
  assertEquals(planUpkeep(cluster.machine.state, wish), []);
  cluster.report({
    buried: [{ groupId, replicaId: replicas[2], version: cluster.machine.state.placementVersion }],
  });
  assertEquals(planUpkeep(cluster.machine.state, wish).length, 1);
});

Deno.test("what a person placed is evened out only when a person wants it", () => {
  const cluster = settled(3, 3);
  cluster.register("b4");
  for (const partition of [0, 1, 2]) {
    cluster.run(place, { topic: "t", partition, brokers: ["b1", "b2", "b3"] });
  }
  settle(cluster);
  assertEquals(planUpkeep(cluster.machine.state, auto), []);
  carryOut(cluster, all);
  const counts = Object.values(loads(cluster)).map(([replicas]) => replicas);
  assertEquals(counts.toSorted(), [2, 2, 2, 3]);
});

Deno.test("evening out never puts more replicas of a partition into one rack", () => {
  const cluster = inRacks(["east", "east", "west", "west", "north"]).withTopic("t", 12);
  settle(cluster);
  cluster.register("b6", "r-b6", "north");
  carryOut(cluster, auto);
  const { state } = cluster.machine;
  for (const { replicas } of partitions(cluster)) {
    assertEquals(new Set(replicas.map((id) => state.brokerOf(id)!.rack)).size, 3);
  }
  const counts = Object.values(loads(cluster)).map(([replicas]) => replicas);
  assertEquals(counts, [6, 6, 6, 6, 6, 6]);
});

Deno.test("replicas that share a rack are spread again when a broker of another rack is free", () => {
  const cluster = inRacks(["east", "east", "west", "west", "north", "north"]).withTopic("t", 15);
  settle(cluster);
  const { state } = cluster.machine;
  const shared = () =>
    partitions(cluster).filter(({ replicas }) =>
      new Set(replicas.map((id) => state.brokerOf(id)!.rack)).size < 3
    ).length;
  assertEquals(shared(), 0);
  for (const broker of ["b5", "b6"]) cluster.run(drain, { broker, draining: true });
  carryOut(cluster, auto);
  assertEquals(shared(), 15, "two racks are left");
  for (const broker of ["b5", "b6"]) cluster.run(drain, { broker, draining: false });
  carryOut(cluster, auto);
  assertEquals(shared(), 0);
  const counts = Object.values(loads(cluster)).map(([replicas]) => replicas);
  assert(Math.max(...counts) - Math.min(...counts) <= 1, `${counts}`);
});

Deno.test("a plan of another term, or for another placement, changes nothing", () => {
  const cluster = settled(3, 10);
  cluster.register("b4");
  const moves = planUpkeep(cluster.machine.state, auto);
  const before = cluster.machine.snapshot();
  cluster.run(rearrange, { term: 2, moves });
  assertEquals(cluster.machine.snapshot(), before);
  const later = moves.map((move) => ({ ...move, placedVersion: move.placedVersion + 1 }));
  cluster.run(rearrange, { term: 1, moves: later });
  assertEquals(cluster.machine.snapshot(), before);
});

Deno.test("leaders are even in the end, also where one that leads much shares no partition with one that leads little", () => {
  for (let seed = 0; seed < 400; seed += 1) {
    const random = new Prng(seed);
    const cluster = settled(random.between(3, 5), random.between(3, 14));
    const before = cluster.machine.state.brokers.size;
    const joined = random.between(1, 3);
    for (let at = 1; at <= joined; at += 1) cluster.register(`b${before + at}`);
    carryOut(cluster, auto);
    const leads = Object.values(loads(cluster)).map(([, leaders]) => leaders);
    assert(Math.max(...leads) - Math.min(...leads) <= 1, `seed ${seed}: ${leads}`);
  }
});

Deno.test("whatever happens to brokers, upkeep comes to an end with even loads and nothing lost", () => {
  for (let seed = 0; seed < 40; seed += 1) {
    const random = new Prng(seed);
    const racks = random.chance(0.5) ? ["", "", ""] : ["east", "west", "north"];
    const rackOf = (number: number) => racks[number % racks.length];
    const brokers = random.between(4, 7);
    const cluster = inRacks(Array.from({ length: brokers }, (_, at) => rackOf(at + 1)));
    cluster.createTopic("t", random.between(1, 12));
    settle(cluster);
    const { state } = cluster.machine;
    const drained = new Set<string>();
    for (let step = 0; step < 6; step += 1) {
      const number = random.between(1, 9);
      const id = `b${number}`;
      const staying = state.sortedBrokers().filter((broker) => !drained.has(broker.id));
      const mayDrain = staying.length > 3 && state.brokers.has(id);
      if (random.chance(0.5)) cluster.register(id, `r-${id}`, rackOf(number));
      else if (mayDrain) {
        cluster.run(drain, { broker: id, draining: true });
        drained.add(id);
      }
      settle(cluster);
      if (!random.chance(0.5)) carryOut(cluster, auto);
    }
    carryOut(cluster, auto);
    for (const { replicas } of partitions(cluster)) assertEquals(new Set(replicas).size, 3);
    const final = Object.entries(loads(cluster));
    for (const [id, load] of final) if (drained.has(id)) assertEquals(load, [0, 0]);
    const counts = final.filter(([id]) => !drained.has(id)).map(([, [replicas]]) => replicas);
    if (racks[0] === "") {
      assert(Math.max(...counts) - Math.min(...counts) <= 1, `seed ${seed}: ${counts}`);
    }
    const staying = state.sortedBrokers().filter(({ id }) => !drained.has(id));
    const free = new Set(staying.map(({ rack, id }) => rack || id)).size;
    for (const { replicas } of partitions(cluster)) {
      const used = replicas.map((id) => state.brokerOf(id)!);
      assertEquals(new Set(used.map(({ rack, id }) => rack || id)).size, Math.min(3, free));
    }
  }
});

Deno.test("thousands of partitions are planned and drained without stopping the managers", () => {
  const cluster = clusterOf(4);
  for (const topic of ["a", "b", "c", "d", "e", "f"]) cluster.createTopic(topic, 600);
  settle(cluster);
  cluster.register("b5");
  const startMs = processorMs();
  assert(planUpkeep(cluster.machine.state, { ...all, atOnce: Infinity }).length > 2_000);
  cluster.run(drain, { broker: "b1", draining: true });
  // Both took ten seconds when each move looked at all partitions.
  assert(processorMs() - startMs < 2_000, `${Math.round(processorMs() - startMs)} ms`);
});

Deno.test("a small rack among hundreds of brokers does not stop the leading manager", () => {
  const rackOf = (number: number) => number <= 4 ? "a" : number % 2 === 0 ? "b" : "c";
  const cluster = inRacks(Array.from({ length: 200 }, (_, at) => rackOf(at + 1)));
  for (const topic of ["t1", "t2", "t3", "t4"]) cluster.createTopic(topic, 1_000);
  settle(cluster);
  const startMs = processorMs();
  planUpkeep(cluster.machine.state, auto);
  const tookMs = Math.round(processorMs() - startMs);
  // The small rack's brokers have most, and no other may take that: all pairs were tried in vain.
  assert(tookMs < 1_000, `${tookMs} ms`);
});

Deno.test("a server with several brokers has one copy of each partition, through every kind of move", () => {
  const cluster = settled(4, 8);
  const { state } = cluster.machine;
  for (const id of ["b1-2", "b1-3"]) cluster.register(id, `r-${id}`, "", "b1");
  const servers = () =>
    partitions(cluster).map(({ replicas }) =>
      new Set(replicas.map((id) => serverOf(state.brokerOf(id)!))).size
    );
  carryOut(cluster, auto);
  assertEquals(servers(), Array(8).fill(3));
  assert(loads(cluster)["b1-2"][0] > 0 && loads(cluster)["b1-3"][0] > 0, "its brokers share");
  const byHand = { topic: "t", partition: 0, brokers: ["b1", "b1-2", "b2"] };
  assertThrows(() => cluster.run(place, byHand), TrilogError, "b1, b1-2 are on one server");
  const { groupId, placedVersion } = cluster.partition("t");
  const replicas = ["r-b1", "r-b1-2", "r-b2"];
  cluster.run(rearrange, { term: 1, moves: [{ groupId, placedVersion, replicas }] });
  assertEquals(servers(), Array(8).fill(3), "an older plan is passed over");
  cluster.run(drain, { broker: "b1", draining: true });
  carryOut(cluster, auto);
  assertEquals([loads(cluster).b1[0], ...servers()], [0, ...Array(8).fill(3)]);
  cluster.declareDead("r-b2");
  carryOut(cluster, { ...all, givenUp: () => true });
  assertEquals(servers(), Array(8).fill(3), "of three servers each has a copy");
  // A broker that was one by itself says that it is on the server of another.
  cluster.register("b3", "r-b3", "", "b1");
  carryOut(cluster, { ...all, givenUp: () => true });
  cluster.register("b5");
  carryOut(cluster, { ...all, givenUp: () => true });
  assertEquals(servers(), Array(8).fill(3));
});
