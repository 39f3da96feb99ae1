/**
 * These tests check the unclean recovery of partitions, especially those that lost their majority
 * during a move.
 */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { messagesBetween, nextEpochOffset } from "../../../lib/protocol/mod.ts";
import { recover, withNewEpochOffset } from "../../../lib/manager/metadata/recoveries.ts";
import { bestSurvivor, canElect, type Survivor } from "../../../lib/manager/metadata/survivors.ts";
import { type Cluster, clusterOf, leaderReport } from "./fixture.ts";

const BEFORE = ["r-b1", "r-b2", "r-b3"];
const AFTER = ["r-b1", "r-b4", "r-b5"];

/** Returns a cluster whose metadata has a partition on b1, b2 and b3. */
function placed(): Cluster {
  const cluster = clusterOf(5).withTopic("t");
  cluster.report({ partitions: [leaderReport({ term: 1, endOffset: 5, voters: BEFORE })] });
  return cluster;
}

function recoveryRequest(quorums: readonly (readonly string[])[]) {
  return { topic: "t", partition: 0, epoch: 1, survivor: "r-b1", endOffset: 5, quorums };
}

Deno.test("during a move, the survivor's log determines which majority is lost", () => {
  for (const quorums of [[AFTER, BEFORE], [AFTER]]) {
    const cluster = placed();
    const attempt = () => cluster.run(recover, recoveryRequest(quorums));
    assertThrows(attempt, TrilogError, "is running and intact", "every majority is there");
    cluster.declareDead("r-b4", "r-b5");
    assertThrows(
      () => cluster.run(recover, recoveryRequest([BEFORE])),
      TrilogError,
      "is running and intact",
    );
    attempt();
    const { epoch, replicas } = cluster.partition("t");
    assertEquals([epoch, replicas[0]], [2, "r-b1"]);
  }
});

Deno.test("each epoch has its own range of offsets, and message counts exclude the gaps", () => {
  const second = nextEpochOffset(500, 1_000);
  assertEquals(second, 1_000_000_000_500);
  assertEquals(nextEpochOffset(0, 0), 1_000_000_000_000);
  assertEquals(nextEpochOffset(second + 7, second + 7), 2_000_000_000_507);
  assertEquals(messagesBetween(100, second + 7, 2), 407);
  assertEquals(
    messagesBetween(100, second + 7, 1),
    407,
    "a restore leaves a gap in the first epoch",
  );
  assertEquals(messagesBetween(1e12 - 5, 1e12 + 5, 1), 10, "without a gap there is but one range");
});

Deno.test("a client that sends the highest known end offset still gets a new range above it", () => {
  const { state } = placed().machine;
  const fields = recoveryRequest([]);
  assertEquals(withNewEpochOffset(state, fields).endOffset, nextEpochOffset(5, 5));
  const endOffset = nextEpochOffset(3, 5);
  assertEquals(withNewEpochOffset(state, { ...fields, endOffset }).endOffset, endOffset);
});

Deno.test("a partition that has moved away from dead brokers is not recovered because of them", () => {
  const cluster = placed();
  cluster.declareDead("r-b2", "r-b3");
  assertThrows(
    () => cluster.run(recover, recoveryRequest([AFTER])),
    TrilogError,
    "is running and intact",
  );
  cluster.run(recover, recoveryRequest([]));
  assertEquals(cluster.partition("t").epoch, 2, "without a log's word the last report counts");
});

Deno.test("a partition whose two other initial voters lost their disks continues with the third", () => {
  const cluster = clusterOf(3).withTopic("t");
  cluster.register("b2", "r-new2");
  const attempt = () => cluster.run(recover, { ...recoveryRequest([]), survivor: "r-b1" });
  assertThrows(attempt, TrilogError, "is running and intact", "two founders are there");
  cluster.register("b3", "r-new3");
  attempt();
  const { epoch, replicas, initialMembers } = cluster.partition("t");
  assertEquals([epoch, replicas[0], initialMembers], [2, "r-b1", []]);
  assertEquals(replicas.slice(1).sort(), ["r-new2", "r-new3"]);
});

Deno.test("a quarantined replica may be the survivor from feature level 4 on", () => {
  const cluster = placed();
  cluster.declareDead("r-b2", "r-b3");
  cluster.machine.state.setPartition({ ...cluster.partition("t"), quarantined: ["r-b1"] });
  cluster.level = 3;
  assertThrows(
    () => cluster.run(recover, recoveryRequest([])),
    TrilogError,
    "not a living broker with a sound replica",
  );
  cluster.level = 4;
  cluster.run(recover, recoveryRequest([]));
  assertEquals(cluster.partition("t").epoch, 2);
});

function survivor(replicaId: string, lastIndex: number, ...quorums: string[][]): Survivor {
  const offsets = { committedOffset: 0, endOffset: 0 };
  return { replicaId, lastTerm: 1, lastIndex, ...offsets, quorums, isPartial: false };
}

Deno.test("a log that lacks the old messages of a compacted partition is chosen only if there is no other", () => {
  const partial = { ...survivor("r-b1", 9), isPartial: true };
  assertEquals(bestSurvivor([partial, survivor("r-b2", 8), survivor("r-b3", 7)]).replicaId, "r-b2");
  assertEquals(bestSurvivor([partial]), partial);
});

Deno.test("replicas can elect a candidate whose log is the most complete in a majority of each voter set", () => {
  assertEquals(canElect([survivor("r-b1", 9, BEFORE)]), false);
  assertEquals(canElect([survivor("r-b1", 9, BEFORE), survivor("r-b2", 8, BEFORE)]), true);
  // A replica with a joint configuration needs both majorities, and does not vote for replicas that
  // lack that entry.
  const joint = survivor("r-b1", 9, AFTER, BEFORE);
  assertEquals(canElect([joint, survivor("r-b2", 8, BEFORE)]), false);
  const others = [survivor("r-b2", 8, BEFORE), survivor("r-b3", 8, BEFORE)];
  assertEquals(canElect([joint, ...others]), true);
  assertEquals(canElect([joint, survivor("r-b2", 9, AFTER, BEFORE)]), false);
  assertEquals(canElect([joint, survivor("r-b2", 9, AFTER, BEFORE), survivor("r-b4", 9)]), true);
  assertEquals(canElect([survivor("r-b4", 0), survivor("r-b5", 0)]), false, "blank ones never");
});
