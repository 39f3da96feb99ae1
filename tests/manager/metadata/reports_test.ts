/**
 * These tests check how the managers store the brokers' reports about partitions, and how replicas
 * are retired.
 */

import { assertEquals } from "@std/assert";
import type { ErrorCode } from "../../../lib/base/errors.ts";
import { movePartition } from "../../../lib/manager/metadata/moves.ts";
import { deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import { type Cluster, clusterOf, leaderReport } from "./fixture.ts";
import { throwsWith } from "../../support/refusals.ts";

const raftGroupId = "p/1/0";

Deno.test("the leader of the latest term is kept, even if a report from an earlier term arrives later", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.report({ partitions: [leaderReport({ leader: "r-b2", term: 5 })] });
  cluster.report({ partitions: [leaderReport({ leader: "r-b3", term: 4 })] });
  const { leader, leaderTerm } = cluster.partition("logs");
  assertEquals([leader, leaderTerm], ["r-b2", 5]);
});

Deno.test("the newest committed membership is kept, even if its reporter was deposed", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.report({
    partitions: [leaderReport({ term: 5, membershipIndex: 9, voters: ["r-b1", "r-b2"] })],
  });
  cluster.report({ partitions: [leaderReport({ term: 6, membershipIndex: 3, voters: ["r-b3"] })] });
  assertEquals(cluster.partition("logs").voters, ["r-b1", "r-b2"]);
  cluster.report({
    partitions: [leaderReport({ term: 4, membershipIndex: 12, voters: ["r-b2"] })],
  });
  const { leaderTerm, voters } = cluster.partition("logs");
  assertEquals([leaderTerm, voters], [6, ["r-b2"]]);
});

Deno.test("a leader without a committed membership reports none", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.report({ partitions: [leaderReport({ membershipIndex: 0, voters: ["r-b1"] })] });
  const { leader, voters } = cluster.partition("logs");
  assertEquals([leader, voters], ["r-b1", []]);
});

Deno.test("offsets only grow, and their growth alone does not change the metadata version", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.report({ partitions: [leaderReport({ endOffset: 10 })] });
  const { version } = cluster.machine.state;
  cluster.report({ partitions: [leaderReport({ startOffset: 4, endOffset: 30 })] });
  cluster.report({ partitions: [leaderReport({ startOffset: 2, endOffset: 20 })] });
  const { startOffset, endOffset } = cluster.partition("logs");
  assertEquals([startOffset, endOffset, cluster.machine.state.version], [4, 30, version]);
});

Deno.test("reports of other epochs, unknown partitions and unknown brokers are ignored", () => {
  const cluster = clusterOf(3).withTopic("logs");
  const before = cluster.machine.snapshot();
  cluster.report({
    partitions: [
      leaderReport({ epoch: 2 }),
      leaderReport({ raftGroupId: "p/1/1" }),
      leaderReport({ raftGroupId: "p/01/0" }),
      leaderReport({ raftGroupId: "p/7/0" }),
      leaderReport({ leader: "r-unknown" }),
    ],
  });
  assertEquals(cluster.machine.snapshot(), before);
});

/** Returns a cluster in which b1 was wiped, so that its old identity is no longer assigned. */
function withReplacement(): Cluster {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.report({ partitions: [leaderReport({ leader: "r-b2" })] });
  cluster.register("b1", "r-new");
  return cluster;
}

Deno.test("a wiped broker's identity needs no tombstone, because its disk is gone", () => {
  const cluster = withReplacement();
  const voters = ["r-b2", "r-b3", "r-new"];
  cluster.report({ partitions: [leaderReport({ leader: "r-b2", membershipIndex: 7, voters })] });
  const { placedVersion } = cluster.partition("logs");
  cluster.report({ retired: [{ raftGroupId, epoch: 1, replicaId: "r-b1", placedVersion }] });
  assertEquals(cluster.tombstones(), []);
});

/** Returns a cluster in which the partition of "logs" is moving from b1 to b4. */
function withMove(): Cluster {
  const cluster = clusterOf(4).withTopic("logs");
  cluster.report({ partitions: [leaderReport({ leader: "r-b2" })] });
  cluster.move("logs", "b2", "b3", "b4");
  return cluster;
}

Deno.test("a replica is retired once it is neither assigned nor a voter of the committed membership", () => {
  const cluster = withMove();
  const { placedVersion } = cluster.partition("logs");
  const retirement = { raftGroupId, epoch: 1, replicaId: "r-b1", placedVersion };
  cluster.report({ retired: [retirement] });
  assertEquals(cluster.tombstones(), [], "it still votes");
  const voters = ["r-b2", "r-b3", "r-b4"];
  cluster.report({ partitions: [leaderReport({ term: 3, membershipIndex: 9, voters })] });
  cluster.report({ retired: [{ ...retirement, placedVersion: placedVersion - 1 }] });
  assertEquals(cluster.tombstones(), [], "it was found out for another placement");
  cluster.report({ retired: [retirement] });
  assertEquals(cluster.tombstones(), [`r-b1 ${raftGroupId}`]);
  const { placed, retired } = cluster.partition("logs");
  assertEquals([[...placed].sort(), retired], [voters, ["r-b1"]]);
});

Deno.test("a replica that is being deleted is not assigned again until it is gone", () => {
  const cluster = withMove();
  const { placedVersion } = cluster.partition("logs");
  cluster.report({
    partitions: [leaderReport({ membershipIndex: 9, voters: ["r-b2", "r-b3", "r-b4"] })],
    retired: [{ raftGroupId, epoch: 1, replicaId: "r-b1", placedVersion }],
  });
  const back = { topic: "logs", partition: 0, brokers: ["b1", "b2", "b3"] };
  throwsWith("unavailable", () => cluster.run(movePartition, back));
  const { placementVersion: version } = cluster.machine.state;
  cluster.report({ tombstones: [{ raftGroupId, replicaId: "r-b1", version }] });
  cluster.run(movePartition, back);
  assertEquals(cluster.partition("logs").retired, ["r-b1"]);
});

Deno.test("a move names three different, known brokers and an existing partition", () => {
  const cluster = clusterOf(3).withTopic("logs");
  const all = ["b1", "b2", "b3"];
  const cases: [string, number, string[], ErrorCode][] = [
    ["none", 0, all, "no_such_topic"],
    ["logs", 1, all, "no_such_partition"],
    ["logs", 0, ["b1", "b2"], "invalid_argument"],
    ["logs", 0, ["b1", "b2", "b2"], "invalid_argument"],
    ["logs", 0, ["b1", "b2", "b9"], "no_such_broker"],
  ];
  for (const [topic, partition, brokers, code] of cases) {
    throwsWith(code, () => cluster.run(movePartition, { topic, partition, brokers }));
  }
});

Deno.test("an assigned replica or a voter is never retired", () => {
  const cluster = clusterOf(3).withTopic("logs");
  const { placedVersion } = cluster.partition("logs");
  const retire = { raftGroupId, epoch: 1, replicaId: "r-b1", placedVersion };
  cluster.report({ retired: [retire] });
  cluster.report({ partitions: [leaderReport()], retired: [retire] });
  cluster.report({
    partitions: [leaderReport({ membershipIndex: 5, voters: ["r-b2", "r-b3"] })],
    retired: [retire],
  });
  assertEquals(cluster.tombstones(), []);
});

Deno.test("a tombstone is removed by a confirmation of its own version, not of an older one", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.run(deleteTopic, { name: "logs" });
  const { placementVersion: version } = cluster.machine.state;
  cluster.report({ tombstones: [{ raftGroupId, replicaId: "r-b1", version: version - 1 }] });
  assertEquals(cluster.tombstones().length, 3);
  cluster.report({ tombstones: [{ raftGroupId, replicaId: "r-b1", version }] });
  assertEquals(cluster.tombstones(), [`r-b2 ${raftGroupId}`, `r-b3 ${raftGroupId}`]);
});
