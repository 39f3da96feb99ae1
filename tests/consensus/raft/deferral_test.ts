/** These tests check when the core defers a follower's entries, and who then replaces a lost leader. */

import { assertEquals } from "@std/assert";
import { targetOf } from "./disks.ts";
import { Cluster, type ClusterOptions } from "./harness.ts";

/** Returns a cluster whose leader 1 was asked to defer follower 3. */
function deferring(setup: ClusterOptions = {}): Cluster {
  const cluster = Cluster.ledBy("1", setup);
  cluster.step("1", { kind: "defer_follower", follower: "3" });
  return cluster;
}

/** Proposes commands, and returns the number of entries that follower 3 then lacks. */
function lagAfter(cluster: Cluster, count: number, text = "x"): number {
  for (let proposed = 0; proposed < count; proposed += 1) {
    cluster.propose("1", text);
    cluster.settle();
  }
  return cluster.status("1").last.index - cluster.status("3").last.index;
}

Deno.test("deferred entries are committed without their follower, and sent from the cache", () => {
  const cluster = deferring();
  assertEquals(lagAfter(cluster, 5), 5);
  assertEquals(cluster.status("1").commit, cluster.status("1").last.index);
  cluster.step("1", { kind: "defer_follower", follower: null });
  const { messages, fetches } = cluster.take("1")!;
  assertEquals([messages.map(({ to }) => to), fetches], [["3"], []]);
  cluster.settle();
  assertEquals(lagAfter(cluster, 1), 0);
});

Deno.test("the number and the size of deferred entries are limited", () => {
  const cluster = deferring({ options: { entryCacheBytes: 1 << 20 } });
  assertEquals(lagAfter(cluster, 128), 128);
  assertEquals(lagAfter(cluster, 1), 0);
  assertEquals(lagAfter(cluster, 1, "x".repeat(40_000)), 1);
  assertEquals(lagAfter(cluster, 1, "x".repeat(40_000)), 0);
});

Deno.test("nothing is deferred with five voters, with a learner or during a membership change", () => {
  assertEquals(lagAfter(deferring({ voters: ["1", "2", "3", "4", "5"] }), 1), 0);
  assertEquals(lagAfter(deferring({ learners: ["4"] }), 1), 0);
  const cluster = deferring();
  assertEquals(lagAfter(cluster, 2), 2);
  cluster.change("1", targetOf(["1", "3"]));
  assertEquals(lagAfter(cluster, 1), 0);
});

Deno.test("nothing is deferred while the other follower is unreachable", () => {
  const cluster = deferring();
  cluster.crash("2");
  assertEquals(lagAfter(cluster, 2), 2);
  cluster.step("1", { kind: "peer_unreachable", peer: "2" });
  cluster.settle();
  assertEquals(cluster.status("1").commit, cluster.status("1").last.index);
});

Deno.test("nothing is deferred while the other follower has not been sent the whole log", () => {
  const cluster = deferring({ options: { maxInflightMessages: 1 } });
  cluster.propose("1", "sent");
  cluster.settle(["1", "3"]);
  cluster.propose("1", "held by flow control");
  cluster.settle(["1", "3"]);
  assertEquals(cluster.status("1").commit, cluster.status("1").last.index);
});

/** Lets follower 3 lag, stops the leader, and starts a pre-vote of the node `first`. */
function afterLostLeader(first: string, setup: ClusterOptions = {}): Cluster {
  const cluster = Cluster.ledBy("1", setup);
  cluster.cut.add("1>3");
  assertEquals(lagAfter(cluster, 1), 1);
  cluster.crash("1");
  cluster.step(first, { kind: "peer_unreachable", peer: "1" });
  cluster.tickAfter(10, first);
  return cluster;
}

Deno.test("a follower that still hears its leader does not campaign because of a shorter log", () => {
  const cluster = afterLostLeader("3");
  cluster.settle();
  assertEquals(cluster.node("2").raft.isCampaignDue(cluster.nowMs), false);
});

Deno.test("a pre-vote that came too early is repeated when the lagging follower campaigns", () => {
  const cluster = afterLostLeader("2");
  cluster.settle();
  assertEquals(cluster.status("2").role, "pre_candidate");
  cluster.step("3", { kind: "peer_unreachable", peer: "1" });
  cluster.tickAfter(10, "3");
  cluster.settle();
  cluster.tickAfter(0, "2");
  cluster.settle();
  assertEquals(cluster.status("2").role, "leader");
});

Deno.test("among five voters, a shorter log does not make the others campaign together", () => {
  const others = ["2", "4", "5"];
  const cluster = afterLostLeader("3", { voters: ["1", "3", ...others].sort() });
  for (const id of others) cluster.step(id, { kind: "peer_unreachable", peer: "1" });
  cluster.settle();
  assertEquals(others.filter((id) => cluster.node(id).raft.isCampaignDue(cluster.nowMs)), []);
});
