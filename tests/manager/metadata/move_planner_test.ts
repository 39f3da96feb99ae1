/**
 * These tests check the planning of automatic replica moves, by applying plans until none is left.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { drain } from "../../../lib/manager/metadata/drains.ts";
import { applyPlannedMoves, movePartition } from "../../../lib/manager/metadata/moves.ts";
import { serverOf } from "../../../lib/manager/metadata/placement.ts";
import type { Partition, PartitionKind } from "../../../lib/manager/metadata/state.ts";
import {
  type MovePlanOptions,
  movingPartitions,
  planMoves,
} from "../../../lib/manager/metadata/move_planner.ts";
import { COORDINATOR_PARTITIONS, COORDINATOR_TOPIC } from "../../../lib/protocol/jobs/work.ts";
import { type Cluster, clusterOf, leaderReport } from "./fixture.ts";
import { processorMs } from "../../support/processor_time.ts";

const off: MovePlanOptions = {
  isDeadTooLong: () => false,
  rebalancing: "off",
  maxConcurrentMoves: 4,
};
const auto: MovePlanOptions = { ...off, rebalancing: "auto" };
const all: MovePlanOptions = { ...off, rebalancing: "all" };

function partitions(cluster: Cluster): Partition[] {
  return cluster.machine.state.sortedTopics().flatMap((topic) => topic.partitions);
}

/** Makes every partition's leader report the assigned replicas as its voters. */
function reportVoters(cluster: Cluster): void {
  const reports = partitions(cluster).map(({ raftGroupId, replicas: voters, ...known }) => {
    const next = { term: known.leaderTerm + 1, membershipIndex: known.membershipIndex + 1 };
    return leaderReport({ raftGroupId, leader: voters[0], voters, ...next });
  });
  cluster.report({ partitions: reports });
}

/** Returns a stable cluster with the brokers b1 to bN and one topic. */
function stableCluster(brokers: number, count: number): Cluster {
  const cluster = clusterOf(brokers).withTopic("t", count);
  reportVoters(cluster);
  return cluster;
}

/** Returns a cluster with the brokers b1 to bN in the given racks. */
function inRacks(racks: readonly string[]): Cluster {
  const cluster = clusterOf(0);
  for (const [at, rack] of racks.entries()) cluster.register(`b${at + 1}`, `r-b${at + 1}`, rack);
  return cluster;
}

/** Plans and applies moves until none is left, and returns how many partitions each step moved. */
function applyPlans(cluster: Cluster, options: MovePlanOptions): number[] {
  const steps: number[] = [];
  for (;;) {
    const moves = planMoves(cluster.machine.state, options);
    if (moves.length === 0) return steps;
    assert(steps.length < 500, "the plan comes to an end");
    steps.push(moves.length);
    cluster.run(applyPlannedMoves, { term: 1, moves });
    reportVoters(cluster);
  }
}

/** Returns the numbers of replicas and preferred leaderships, by broker name. */
function loads(cluster: Cluster): Record<string, [number, number]> {
  const { state } = cluster.machine;
  return Object.fromEntries(
    state.sortedBrokers().map(({ id, replicaId }) => [id, [
      partitions(cluster).filter(({ replicas }) => replicas.includes(replicaId)).length,
      partitions(cluster).filter(({ replicas }) => replicas[0] === replicaId).length,
    ]]),
  );
}

Deno.test("user partitions are spread evenly, wherever the coordinator partitions are", () => {
  const cluster = stableCluster(3, 5);
  cluster.createTopic(COORDINATOR_TOPIC, COORDINATOR_PARTITIONS);
  for (const id of ["b4", "b5"]) cluster.register(id);
  reportVoters(cluster);
  applyPlans(cluster, auto);
  const { state } = cluster.machine;
  const spread = (kind: PartitionKind) =>
    state.sortedBrokers().map(({ replicaId }) => state.loadOf(replicaId, kind));
  assertEquals(spread("messages"), Array(5).fill({ replicas: 3, leaders: 1 }));
  assertEquals(spread("homes").map(({ replicas }) => replicas).sort(), [10, 10, 10, 9, 9]);
});

Deno.test("nothing is planned for a balanced cluster", () => {
  for (const options of [off, auto, all]) {
    assertEquals(planMoves(stableCluster(3, 6).machine.state, options), []);
  }
});

Deno.test("brokers that joined get their share, a few partitions at a time", () => {
  const cluster = stableCluster(3, 10);
  cluster.register("b4");
  cluster.register("b5");
  assertEquals(planMoves(cluster.machine.state, off), []);
  const steps = applyPlans(cluster, auto);
  assertEquals(steps.slice(0, 3), [4, 4, 4]);
  assertEquals(Object.values(loads(cluster)), Array(5).fill([6, 2]));
});

Deno.test("moves in progress count towards the limit on concurrent moves", () => {
  const cluster = stableCluster(3, 10);
  cluster.register("b4");
  const moves = planMoves(cluster.machine.state, auto);
  assertEquals(moves.length, 4);
  cluster.run(applyPlannedMoves, { term: 1, moves });
  assertEquals(movingPartitions(cluster.machine.state).length, 4);
  assertEquals(planMoves(cluster.machine.state, auto), []);
});

Deno.test("all replicas leave a drained broker, and no other broker is overloaded", () => {
  const cluster = stableCluster(4, 8);
  cluster.run(drain, { broker: "b1", draining: true });
  assertEquals(loads(cluster).b1[1], 0, "leaderships go at once");
  reportVoters(cluster);
  applyPlans(cluster, off);
  const { b1, ...others } = loads(cluster);
  assertEquals(b1, [0, 0]);
  assertEquals(Object.values(others).map(([replicas]) => replicas), [8, 8, 8]);
});

Deno.test("a dead broker is replaced only after the delay, and keeps no leadership", () => {
  const cluster = stableCluster(4, 8);
  cluster.declareDead("r-b2");
  assertEquals(planMoves(cluster.machine.state, auto), [], "it may return");
  const before = loads(cluster).b2[0];
  assert(before > 0);
  applyPlans(cluster, { ...auto, isDeadTooLong: (id) => id === "r-b2" });
  assertEquals(loads(cluster).b2, [0, 0]);
  for (const { replicas } of partitions(cluster)) assertEquals(new Set(replicas).size, 3);
});

Deno.test("a dead broker stays assigned if there is no other broker or no majority", () => {
  const cluster = stableCluster(3, 2);
  cluster.declareDead("r-b2");
  const options = { ...auto, isDeadTooLong: () => true };
  assertEquals(planMoves(cluster.machine.state, options), []);
  cluster.register("b4");
  cluster.register("b5");
  cluster.declareDead("r-b3");
  assertEquals(planMoves(cluster.machine.state, options), [], "there is no replica to copy from");
});

Deno.test("a replica is not placed on a broker that is still deleting a former replica of it", () => {
  const cluster = stableCluster(4, 1);
  const [{ raftGroupId, replicas, placedVersion }] = partitions(cluster);
  const free = ["r-b1", "r-b2", "r-b3", "r-b4"].find((id) => !replicas.includes(id))!;
  const moved = { raftGroupId, placedVersion, replicas: [free, replicas[0], replicas[1]] };
  cluster.run(applyPlannedMoves, { term: 1, moves: [moved] });
  reportVoters(cluster);
  const retirement = { epoch: 1, placedVersion: partitions(cluster)[0].placedVersion };
  cluster.report({ retired: [{ raftGroupId, replicaId: replicas[2], ...retirement }] });
  assertEquals(cluster.tombstones(), [`${replicas[2]} ${raftGroupId}`]);
  cluster.declareDead(free);
  const options = { ...auto, isDeadTooLong: (id: string) => id === free };
  assertEquals(planMoves(cluster.machine.state, options), []);
  cluster.report({
    tombstones: [{
      raftGroupId,
      replicaId: replicas[2],
      version: cluster.machine.state.placementVersion,
    }],
  });
  assertEquals(planMoves(cluster.machine.state, options).length, 1);
});

Deno.test("a partition that an operator moved is rebalanced only on an operator's request", () => {
  const cluster = stableCluster(3, 3);
  cluster.register("b4");
  for (const partition of [0, 1, 2]) {
    cluster.run(movePartition, { topic: "t", partition, brokers: ["b1", "b2", "b3"] });
  }
  reportVoters(cluster);
  assertEquals(planMoves(cluster.machine.state, auto), []);
  applyPlans(cluster, all);
  const counts = Object.values(loads(cluster)).map(([replicas]) => replicas);
  assertEquals(counts.toSorted(), [2, 2, 2, 3]);
});

Deno.test("balancing never puts more replicas of a partition into one rack", () => {
  const cluster = inRacks(["east", "east", "west", "west", "north"]).withTopic("t", 12);
  reportVoters(cluster);
  cluster.register("b6", "r-b6", "north");
  applyPlans(cluster, auto);
  const { state } = cluster.machine;
  for (const { replicas } of partitions(cluster)) {
    assertEquals(new Set(replicas.map((id) => state.brokerOf(id)!.rack)).size, 3);
  }
  const counts = Object.values(loads(cluster)).map(([replicas]) => replicas);
  assertEquals(counts, [6, 6, 6, 6, 6, 6]);
});

Deno.test("replicas that share a rack are spread again when a broker of another rack is free", () => {
  const cluster = inRacks(["east", "east", "west", "west", "north", "north"]).withTopic("t", 15);
  reportVoters(cluster);
  const { state } = cluster.machine;
  const shared = () =>
    partitions(cluster).filter(({ replicas }) =>
      new Set(replicas.map((id) => state.brokerOf(id)!.rack)).size < 3
    ).length;
  assertEquals(shared(), 0);
  for (const broker of ["b5", "b6"]) cluster.run(drain, { broker, draining: true });
  applyPlans(cluster, auto);
  assertEquals(shared(), 15, "two racks are left");
  for (const broker of ["b5", "b6"]) cluster.run(drain, { broker, draining: false });
  applyPlans(cluster, auto);
  assertEquals(shared(), 0);
  const counts = Object.values(loads(cluster)).map(([replicas]) => replicas);
  assert(Math.max(...counts) - Math.min(...counts) <= 1, `${counts}`);
});

Deno.test("a plan of another term, or for another placement, changes nothing", () => {
  const cluster = stableCluster(3, 10);
  cluster.register("b4");
  const moves = planMoves(cluster.machine.state, auto);
  const before = cluster.machine.snapshot();
  cluster.run(applyPlannedMoves, { term: 2, moves });
  assertEquals(cluster.machine.snapshot(), before);
  const later = moves.map((move) => ({ ...move, placedVersion: move.placedVersion + 1 }));
  cluster.run(applyPlannedMoves, { term: 1, moves: later });
  assertEquals(cluster.machine.snapshot(), before);
});

Deno.test("leaders end up balanced, even if the busiest broker shares no partition with the least busy one", () => {
  for (let seed = 0; seed < 400; seed += 1) {
    const random = new Prng(seed);
    const cluster = stableCluster(random.between(3, 5), random.between(3, 14));
    const before = cluster.machine.state.brokers.size;
    const joined = random.between(1, 3);
    for (let at = 1; at <= joined; at += 1) cluster.register(`b${before + at}`);
    applyPlans(cluster, auto);
    const leads = Object.values(loads(cluster)).map(([, leaders]) => leaders);
    assert(Math.max(...leads) - Math.min(...leads) <= 1, `seed ${seed}: ${leads}`);
  }
});

Deno.test("after any broker changes, planning terminates with even loads and no lost replicas", () => {
  for (let seed = 0; seed < 40; seed += 1) {
    const random = new Prng(seed);
    const racks = random.chance(0.5) ? ["", "", ""] : ["east", "west", "north"];
    const rackOf = (number: number) => racks[number % racks.length];
    const brokers = random.between(4, 7);
    const cluster = inRacks(Array.from({ length: brokers }, (_, at) => rackOf(at + 1)));
    cluster.createTopic("t", random.between(1, 12));
    reportVoters(cluster);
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
      reportVoters(cluster);
      if (!random.chance(0.5)) applyPlans(cluster, auto);
    }
    applyPlans(cluster, auto);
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

Deno.test("thousands of partitions are planned and drained without blocking the managers", () => {
  const cluster = clusterOf(4);
  for (const topic of ["a", "b", "c", "d", "e", "f"]) cluster.createTopic(topic, 600);
  reportVoters(cluster);
  cluster.register("b5");
  const startMs = processorMs();
  assert(planMoves(cluster.machine.state, { ...all, maxConcurrentMoves: Infinity }).length > 2_000);
  cluster.run(drain, { broker: "b1", draining: true });
  // Scanning all partitions for each move would take ten seconds.
  assert(processorMs() - startMs < 2_000, `${Math.round(processorMs() - startMs)} ms`);
});

Deno.test("a small rack among hundreds of brokers does not block the leading manager", () => {
  const rackOf = (number: number) => number <= 4 ? "a" : number % 2 === 0 ? "b" : "c";
  const cluster = inRacks(Array.from({ length: 200 }, (_, at) => rackOf(at + 1)));
  for (const topic of ["t1", "t2", "t3", "t4"]) cluster.createTopic(topic, 1_000);
  reportVoters(cluster);
  const startMs = processorMs();
  planMoves(cluster.machine.state, auto);
  const tookMs = Math.round(processorMs() - startMs);
  // The small rack's brokers have the most replicas and no other broker may take them, so every
  // pair of brokers is tried.
  assert(tookMs < 1_000, `${tookMs} ms`);
});

Deno.test("a server with several brokers has one replica of each partition, through every kind of move", () => {
  const cluster = stableCluster(4, 8);
  const { state } = cluster.machine;
  for (const id of ["b1-2", "b1-3"]) cluster.register(id, `r-${id}`, "", "b1");
  const servers = () =>
    partitions(cluster).map(({ replicas }) =>
      new Set(replicas.map((id) => serverOf(state.brokerOf(id)!))).size
    );
  applyPlans(cluster, auto);
  assertEquals(servers(), Array(8).fill(3));
  assert(loads(cluster)["b1-2"][0] > 0 && loads(cluster)["b1-3"][0] > 0, "its brokers share");
  const byHand = { topic: "t", partition: 0, brokers: ["b1", "b1-2", "b2"] };
  assertThrows(() => cluster.run(movePartition, byHand), TrilogError, "b1, b1-2 are on one server");
  const { raftGroupId, placedVersion } = cluster.partition("t");
  const replicas = ["r-b1", "r-b1-2", "r-b2"];
  cluster.run(applyPlannedMoves, { term: 1, moves: [{ raftGroupId, placedVersion, replicas }] });
  assertEquals(servers(), Array(8).fill(3), "an older plan is passed over");
  cluster.run(drain, { broker: "b1", draining: true });
  applyPlans(cluster, auto);
  assertEquals([loads(cluster).b1[0], ...servers()], [0, ...Array(8).fill(3)]);
  cluster.declareDead("r-b2");
  applyPlans(cluster, { ...all, isDeadTooLong: () => true });
  assertEquals(servers(), Array(8).fill(3), "of three servers each has a copy");
  // A standalone broker registers again as part of another broker's server.
  cluster.register("b3", "r-b3", "", "b1");
  applyPlans(cluster, { ...all, isDeadTooLong: () => true });
  cluster.register("b5");
  applyPlans(cluster, { ...all, isDeadTooLong: () => true });
  assertEquals(servers(), Array(8).fill(3));
});
