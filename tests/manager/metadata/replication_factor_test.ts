/**
 * These tests check the replication factor of partitions in clusters with fewer than three servers,
 * and as they grow.
 */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import {
  requiredMinReplicas,
  setMinReplicas,
} from "../../../lib/manager/metadata/replication_factor.ts";
import { drain } from "../../../lib/manager/metadata/drains.ts";
import { applyPlannedMoves } from "../../../lib/manager/metadata/moves.ts";
import { type MovePlanOptions, planMoves } from "../../../lib/manager/metadata/move_planner.ts";
import { type Cluster, clusterOf, leaderReport } from "./fixture.ts";

const planOptions: MovePlanOptions = {
  isDeadTooLong: () => false,
  rebalancing: "auto",
  maxConcurrentMoves: 4,
};

/** Returns a cluster whose only manager has set the minimum replication factor to one. */
function small(brokers: number): Cluster {
  const cluster = clusterOf(brokers);
  cluster.run(setMinReplicas, { term: 1, minimum: 1 });
  return cluster;
}

function drainBroker(cluster: Cluster, broker: string): void {
  cluster.run(drain, { broker, draining: true });
}

/** Makes the partition's leader report these voters. */
function reportVoters(cluster: Cluster, voters: readonly string[]): void {
  const membershipIndex = cluster.partition("t").membershipIndex + 1;
  cluster.report({
    partitions: [leaderReport({ leader: voters[0], term: 1, membershipIndex, voters })],
  });
}

/** Applies the planned moves and returns the resulting replicas. */
function applyPlan(cluster: Cluster, more: Partial<MovePlanOptions> = {}): readonly string[] {
  const moves = planMoves(cluster.machine.state, { ...planOptions, ...more });
  cluster.run(applyPlannedMoves, { term: 1, moves });
  return cluster.partition("t").replicas;
}

Deno.test("a topic has one replica on one broker, and a second, non-voting one on two brokers", () => {
  const one = small(1);
  one.createTopic("t");
  assertEquals(one.partition("t").replicas, ["r-b1"]);
  const two = small(2);
  two.createTopic("t", 4);
  for (const partition of [0, 1, 2, 3]) {
    const { replicas, initialMembers } = two.partition("t", partition);
    assertEquals([replicas, initialMembers], [["r-b1", "r-b2"], ["r-b1"]]);
  }
  assertThrows(() => small(0).createTopic("t"), TrilogError, "no broker is registered yet");
  assertThrows(() => clusterOf(2).createTopic("t"), TrilogError, "it needs 3, of which 2 must");
});

Deno.test("partitions gain replicas as brokers join, and leaders are balanced only afterwards", () => {
  const cluster = small(1).withTopic("t");
  cluster.register("b2");
  assertEquals(applyPlan(cluster), ["r-b1"], "it has no leader yet");
  reportVoters(cluster, ["r-b1"]);
  assertEquals(applyPlan(cluster, { copyBudgetBytes: 0 }), ["r-b1"], "others are being copied");
  assertEquals(applyPlan(cluster), ["r-b1", "r-b2"]);
  assertEquals(applyPlan(cluster), ["r-b1", "r-b2"]);
  cluster.register("b3");
  assertEquals(applyPlan(cluster), ["r-b1", "r-b2", "r-b3"]);
});

Deno.test("a small partition gains its replica before a large one", () => {
  const cluster = small(1);
  const ids = ["logs", "mail"].map((topic) => {
    cluster.createTopic(topic);
    const { raftGroupId } = cluster.partition(topic);
    const report = { raftGroupId, leader: "r-b1", term: 1, membershipIndex: 1, voters: ["r-b1"] };
    cluster.report({ partitions: [leaderReport(report)] });
    return raftGroupId;
  });
  cluster.register("b2");
  const sizeOf = (id: string) => id === ids[0] ? 2 ** 30 : 0;
  const moves = planMoves(cluster.machine.state, { ...planOptions, sizeOf, copyBudgetBytes: 1 });
  assertEquals(moves.map(({ raftGroupId }) => raftGroupId), [ids[1]]);
});

Deno.test("either of two brokers can be drained", () => {
  const cluster = small(2).withTopic("t");
  reportVoters(cluster, ["r-b1"]);
  drainBroker(cluster, "b1");
  assertEquals(cluster.partition("t").replicas, ["r-b2", "r-b1"]);
  reportVoters(cluster, ["r-b2"]);
  assertEquals(applyPlan(cluster), ["r-b2"]);
  assertThrows(
    () => drainBroker(cluster, "b2"),
    TrilogError,
    "needs 1 other running brokers for its replicas, but the cluster has 0",
  );
});

Deno.test("a growing cluster requires three replicas once it has three brokers", () => {
  const cluster = small(2);
  assertEquals(requiredMinReplicas(cluster.machine.state, 3), 1, "topics can be made meanwhile");
  cluster.register("b3");
  assertEquals(requiredMinReplicas(cluster.machine.state, 3), 3);
  assertEquals(requiredMinReplicas(cluster.machine.state, 1), 1);
  assertEquals(requiredMinReplicas(clusterOf(1).machine.state, 3), 3);
});

Deno.test("the minimum replication factor is stored in snapshots, but only if it was set", () => {
  const cluster = small(1);
  const restored = cluster.restored();
  assertEquals(restored.state.minReplicas, 1);
  const usual = clusterOf(1);
  const before = usual.machine.snapshot();
  usual.run(setMinReplicas, { term: 1, minimum: 3 });
  assertEquals(usual.machine.snapshot(), before);
});

Deno.test("the brokers of one server hold one replica of each partition between them", () => {
  const cluster = small(1);
  cluster.register("b1-2", "r-b1-2", "", "b1");
  cluster.createTopic("t", 4);
  const copies = () => [0, 1, 2, 3].map((partition) => cluster.partition("t", partition).replicas);
  assertEquals(copies().map(({ length }) => length), [1, 1, 1, 1]);
  assertEquals(copies().filter(([id]) => id === "r-b1").length, 2);
  cluster.register("b2");
  cluster.createTopic("u", 4);
  for (const partition of [0, 1, 2, 3]) {
    const { replicas, initialMembers } = cluster.partition("u", partition);
    assertEquals(
      [replicas[1], initialMembers],
      ["r-b2", [replicas[0]]],
      "all vote on the older server",
    );
  }
  for (const broker of ["b1-2", "b2"]) drainBroker(cluster, broker);
  assertThrows(() => drainBroker(cluster, "b1"), TrilogError, "needs 1 other running");
});

Deno.test("a server's replicas are balanced over its brokers, and never leave the server for balancing", () => {
  const cluster = small(1).withTopic("t", 4);
  for (const partition of [0, 1, 2, 3]) {
    const { raftGroupId } = cluster.partition("t", partition);
    cluster.report({ partitions: [leaderReport({ raftGroupId, term: 1, voters: ["r-b1"] })] });
  }
  cluster.register("b1-2", "r-b1-2", "", "b1");
  const moves = planMoves(cluster.machine.state, planOptions);
  assertEquals(moves.map(({ replicas }) => replicas), [["r-b1-2"], ["r-b1-2"]]);
});
