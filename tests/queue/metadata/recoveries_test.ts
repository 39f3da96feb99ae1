/** Partitions that lost their majority while their replicas changed. */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { messagesBetween, nextEpochOffset } from "../../../lib/queue/protocol/mod.ts";
import { aboveAllSeen, recover } from "../../../lib/queue/metadata/recoveries.ts";
import { bestOf, canElect, type Survivor } from "../../../lib/queue/metadata/survivors.ts";
import { type Cluster, clusterOf, said } from "./fixture.ts";

const BEFORE = ["r-b1", "r-b2", "r-b3"];
const AFTER = ["r-b1", "r-b4", "r-b5"];

/** A partition on b1, b2 and b3, as the managers know it. */
function placed(): Cluster {
  const cluster = clusterOf(5).withTopic("t");
  cluster.report({ partitions: [said({ term: 1, endOffset: 5, voters: BEFORE })] });
  return cluster;
}

function wish(quorums: readonly (readonly string[])[]) {
  return { topic: "t", partition: 0, epoch: 1, survivor: "r-b1", endOffset: 5, quorums };
}

Deno.test("in the middle of a move the survivor's log says which majority is lost", () => {
  for (const quorums of [[AFTER, BEFORE], [AFTER]]) {
    const cluster = placed();
    const attempt = () => cluster.run(recover, wish(quorums));
    assertThrows(attempt, TrilogError, "is alive and sound", "every majority is there");
    cluster.declareDead("r-b4", "r-b5");
    assertThrows(() => cluster.run(recover, wish([BEFORE])), TrilogError, "is alive and sound");
    attempt();
    const { epoch, replicas } = cluster.partition("t");
    assertEquals([epoch, replicas[0]], [2, "r-b1"]);
  }
});

Deno.test("each epoch goes on in a range of its own, and the difference counts messages", () => {
  const second = nextEpochOffset(500, 1_000);
  assertEquals(second, 1_000_000_000_500);
  assertEquals(nextEpochOffset(0, 0), 1_000_000_000_000);
  assertEquals(nextEpochOffset(second + 7, second + 7), 2_000_000_000_507);
  assertEquals(messagesBetween(100, second + 7, 2), 407);
  assertEquals(messagesBetween(0, 2e12, 1), 2e12, "without a recovery there is but one range");
});

Deno.test("a client that names the highest end known gets an epoch above it all the same", () => {
  const { state } = placed().machine;
  const fields = wish([]);
  assertEquals(aboveAllSeen(state, fields).endOffset, nextEpochOffset(5, 5));
  const endOffset = nextEpochOffset(3, 5);
  assertEquals(aboveAllSeen(state, { ...fields, endOffset }).endOffset, endOffset);
});

Deno.test("a group that moved away from dead brokers is not recovered for their sake", () => {
  const cluster = placed();
  cluster.declareDead("r-b2", "r-b3");
  assertThrows(() => cluster.run(recover, wish([AFTER])), TrilogError, "is alive and sound");
  cluster.run(recover, wish([]));
  assertEquals(cluster.partition("t").epoch, 2, "without a log's word the last report counts");
});

Deno.test("a partition two of whose founders lost their disks goes on with the third", () => {
  const cluster = clusterOf(3).withTopic("t");
  cluster.register("b2", "r-new2");
  const attempt = () => cluster.run(recover, { ...wish([]), survivor: "r-b1" });
  assertThrows(attempt, TrilogError, "is alive and sound", "two founders are there");
  cluster.register("b3", "r-new3");
  attempt();
  const { epoch, replicas, founders } = cluster.partition("t");
  assertEquals([epoch, replicas[0], founders], [2, "r-b1", []]);
  assertEquals(replicas.slice(1).sort(), ["r-new2", "r-new3"]);
});

function survivor(replicaId: string, lastIndex: number, ...quorums: string[][]): Survivor {
  const offsets = { committedOffset: 0, endOffset: 0 };
  return { replicaId, lastTerm: 1, lastIndex, ...offsets, quorums, isPartial: false };
}

Deno.test("a log that lacks the old messages of a compacted partition goes on only where no other can", () => {
  const partial = { ...survivor("r-b1", 9), isPartial: true };
  assertEquals(bestOf([partial, survivor("r-b2", 8), survivor("r-b3", 7)]).replicaId, "r-b2");
  assertEquals(bestOf([partial]), partial);
});

Deno.test("replicas elect one whose log is the most complete among majorities of all its voters", () => {
  assertEquals(canElect([survivor("r-b1", 9, BEFORE)]), false);
  assertEquals(canElect([survivor("r-b1", 9, BEFORE), survivor("r-b2", 8, BEFORE)]), true);
  // One that has joint voters in its log needs both majorities, and refuses those that lack them.
  const joint = survivor("r-b1", 9, AFTER, BEFORE);
  assertEquals(canElect([joint, survivor("r-b2", 8, BEFORE)]), false);
  const others = [survivor("r-b2", 8, BEFORE), survivor("r-b3", 8, BEFORE)];
  assertEquals(canElect([joint, ...others]), true);
  assertEquals(canElect([joint, survivor("r-b2", 9, AFTER, BEFORE)]), false);
  assertEquals(canElect([joint, survivor("r-b2", 9, AFTER, BEFORE), survivor("r-b4", 9)]), true);
  assertEquals(canElect([survivor("r-b4", 0), survivor("r-b5", 0)]), false, "blank ones never");
});
