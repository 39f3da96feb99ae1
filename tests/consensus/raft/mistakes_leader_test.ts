/**
 * These tests detect classic mistakes in Raft implementations that concern membership, reads,
 * leases and unnecessary elections.
 */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { diskOf, ELECTION_MS, targetOf } from "./disks.ts";
import { Cluster } from "./harness.ts";
import { flushNode, heartbeatResponse, sent, voteRequest } from "./requests.ts";

Deno.test("no membership change is accepted before the leader's no-op is committed", () => {
  const fresh = new Cluster({ voters: ["1", "2"] });
  fresh.onReady = (node, ready) => {
    if (node.id === "1" && ready.entries.length > 0) fresh.cut.add("1>2");
  };
  fresh.elect("1");
  assertEquals(fresh.status("1").readReady, false);
  const request = fresh.change("1", targetOf(["1"]));
  fresh.settle();
  const outcome = fresh.node("1").outcome(request);
  assertEquals(outcome?.kind === "rejected" && outcome.reason, "not_ready");
});

Deno.test("no second membership change is accepted while one is in progress", () => {
  const cluster = Cluster.ledBy("1", { emptyNodes: ["4"] });
  const first = cluster.change("1", targetOf(["1", "2", "4"]));
  const second = cluster.change("1", targetOf(["1", "2"]));
  cluster.take("1");
  assertEquals(cluster.node("1").outcome(first)?.kind, "accepted");
  assertEquals(cluster.node("1").outcome(second)?.kind, "rejected");
  cluster.settle();
  assertEquals(cluster.status("1").membership.voters, ["1", "2", "4"]);
  assertEquals(cluster.status("1").membership.outgoing, []);
});

Deno.test("a membership takes effect when appended, on leaders and followers, and is reverted when truncated", () => {
  const cluster = Cluster.ledBy("1", { emptyNodes: ["4", "5"] });
  cluster.isolate("1");
  cluster.change("1", targetOf(["1", "4", "5"]));
  assertEquals(cluster.status("1").membership.voters, ["1", "4", "5"]);
  // Its own vote and one old voter's would be a majority of the old ones alone.
  cluster.settle();
  assertEquals(cluster.status("1").commit, 1);
  cluster.elect("2");
  cluster.heal();
  cluster.advance(300);
  assertEquals(cluster.status("1").membership.voters, ["1", "2", "3"]);
  assertEquals(cluster.status("1").membershipIndex, 0);
});

Deno.test("no read is answered before the leader's no-op is committed", () => {
  const cluster = new Cluster({ voters: ["1", "2"] });
  cluster.onReady = (node, ready) => {
    if (node.id === "1" && ready.entries.length > 0) cluster.cut.add("2>1");
  };
  cluster.elect("1");
  const read = cluster.read("1");
  // Round 1 and all later rounds are answered, but the append is not.
  const { term } = cluster.status("1");
  for (let round = 1; round <= 3; round += 1) {
    cluster.take("1");
    cluster.receive(heartbeatResponse("2", "1", term, round));
    cluster.tickAfter(20, "1");
  }
  cluster.take("1");
  assertEquals(cluster.node("1").outcome(read), undefined);
  cluster.cut.clear();
  cluster.advance(80);
  assertEquals(cluster.node("1").outcome(read)?.kind, "readable");
});

Deno.test("a response to a round that was sent before the read confirms nothing", () => {
  const cluster = Cluster.ledBy("1");
  cluster.tickAfter(20, "1");
  cluster.take("1");
  const read = cluster.read("1");
  cluster.deliverAll();
  for (const id of ["2", "3"]) cluster.take(id);
  cluster.deliverAll((message) => message.to === "1");
  cluster.take("1");
  assertEquals(cluster.node("1").outcome(read), undefined);
  cluster.settle();
  assertEquals(cluster.node("1").outcome(read)?.kind, "readable");
});

Deno.test("after a pause, queued responses do not renew the lease", () => {
  const cluster = Cluster.ledBy("1", { options: { leaseMs: 60 } });
  cluster.advance(100);
  const leader = cluster.node("1");
  assert(leader.raft.leaseValid(cluster.nowMs));
  cluster.tickAfter(20, "1");
  cluster.take("1");
  cluster.deliverAll();
  for (const id of ["2", "3"]) cluster.take(id);
  // The process is paused here while the responses wait in its sockets.
  cluster.nowMs += 70;
  assertEquals(leader.raft.leaseValid(cluster.nowMs), false);
  cluster.deliverAll((message) => message.to === "1");
  assertEquals(leader.raft.leaseValid(cluster.nowMs), false);
  const read = cluster.read("1");
  cluster.take("1");
  assertNotEquals(leader.outcome(read)?.kind, "readable");
  assertEquals(leader.status.role, "follower");
});

Deno.test("a lease is shortened by the assumed clock error and starts at the send time", () => {
  const cluster = Cluster.ledBy("1", { options: { leaseMs: 60, clockErrorRatio: 0.1 } });
  cluster.advance(100);
  cluster.nowMs += 20;
  const sentMs = cluster.nowMs;
  cluster.step("1", { kind: "tick" });
  cluster.take("1");
  cluster.nowMs += 9;
  cluster.settle();
  assertEquals(cluster.status("1").leaseUntilMs, sentMs + 54);
});

/**
 * Disconnects leader 1 while it holds a lease, and notifies the others. Also returns the lease's
 * expiry.
 */
function cutOffWithLease() {
  const cluster = Cluster.ledBy("1", { options: { leaseMs: 90 } });
  cluster.advance(150);
  cluster.isolate("1");
  const until = cluster.status("1").leaseUntilMs!;
  for (const id of ["2", "3"]) cluster.step(id, { kind: "peer_unreachable", peer: "1" });
  return { cluster, until };
}

Deno.test("a new leader commits nothing while the old one may still hold its lease", () => {
  const { cluster, until } = cutOffWithLease();
  while (cluster.status("2").commit === 1 && cluster.status("3").commit === 1) {
    assertEquals(cluster.node("1").raft.leaseValid(cluster.nowMs), cluster.nowMs < until);
    cluster.advance(1, undefined, 1);
  }
  assert(cluster.nowMs >= until, `committed at ${cluster.nowMs}, lease until ${until}`);
  assert(cluster.nowMs <= until + 10, "and it waits no longer than it must");
});

Deno.test("a new leader does not transfer leadership while the old one may still hold its lease", () => {
  const { cluster, until } = cutOffWithLease();
  const handOver = () => {
    const leader = ["2", "3"].find((id) => cluster.status(id).role === "leader");
    if (leader === undefined) return false;
    cluster.step(leader, { kind: "transfer_leadership", to: leader === "2" ? "3" : "2" });
    return cluster.status(leader).transferTo !== null;
  };
  while (!handOver()) cluster.advance(1, undefined, 1);
  assert(cluster.nowMs >= until, `handed over at ${cluster.nowMs}, lease until ${until}`);
});

Deno.test("a transfer releases the lease for the rest of the term, so the next leader need not wait", () => {
  const cluster = Cluster.ledBy("1", { options: { leaseMs: 90 } });
  cluster.advance(150);
  cluster.isolate("3");
  cluster.step("1", { kind: "transfer_leadership", to: "3" });
  assertEquals(cluster.status("1").leaseUntilMs, null);
  cluster.advance(ELECTION_MS + 20, ["1", "2"]);
  assertEquals([cluster.status("1").transferTo, cluster.status("1").role], [null, "leader"]);
  assertEquals(
    cluster.status("1").leaseUntilMs,
    null,
    "the word to campaign may still be under way",
  );
  cluster.step("1", { kind: "transfer_leadership", to: "2" });
  cluster.settle(["1", "2"]);
  assertEquals(cluster.status("2").readReady, true, "in no time");
});

Deno.test("a restarted node waits for a full lease, because it may have forgotten a promise", () => {
  const cluster = Cluster.ledBy("1", { options: { leaseMs: 60 } });
  cluster.advance(100);
  cluster.restart("2");
  cluster.step("2", { kind: "tick" });
  cluster.receive(voteRequest("3", "2", { term: 9 }));
  flushNode(cluster, "2");
  assertEquals(
    sent(cluster, "vote_response", "2").map(({ remainingLeaseMs }) => remainingLeaseMs),
    [60],
  );
});

Deno.test("a voter that was just added and has answered nothing grants no lease", () => {
  const cluster = new Cluster({ voters: ["1"], emptyNodes: ["2", "3"], options: { leaseMs: 60 } });
  cluster.step("1", { kind: "tick" });
  cluster.advance(100);
  assertNotEquals(cluster.status("1").leaseUntilMs, null);
  cluster.change("1", targetOf(["1", "2", "3"]));
  assertEquals(cluster.status("1").leaseUntilMs, null);
  assertEquals(cluster.status("1").role, "leader", "but it is given the time to answer");
  cluster.advance(100);
  assertNotEquals(cluster.status("1").leaseUntilMs, null);
});

Deno.test("a low term with a long log and a high term with a short log agree on a leader", () => {
  const long = diskOf([1, 1, 1], { term: 1 });
  const short = diskOf([1], { term: 7 });
  const cluster = new Cluster({ disks: { "1": long, "2": short, "3": diskOf([1]) } });
  cluster.crash("3");
  cluster.advance(1_000);
  assertEquals(cluster.status("1").role, "leader");
  assertEquals(cluster.status("2").last, cluster.status("1").last);
});

Deno.test("a leader that can send but not receive steps down", () => {
  const cluster = Cluster.ledBy("1");
  const { term } = cluster.status("1");
  cluster.cut.add("2>1").add("3>1");
  cluster.advance(1_000);
  assertNotEquals(cluster.status("1").role, "leader");
  const others = [cluster.status("2"), cluster.status("3")];
  assert(others.some((status) => status.role === "leader" && status.term > term));
});

Deno.test("in a bridge partition, the leader and the term do not change", () => {
  const cluster = Cluster.ledBy("1");
  const { term } = cluster.status("1");
  cluster.cut.add("1>3").add("3>1");
  cluster.advance(2_000);
  assertEquals([cluster.status("1").role, cluster.status("1").term], ["leader", term]);
  assertEquals(cluster.status("3").term, term);
});

Deno.test("a removed node and an unknown node do not disrupt the members", () => {
  const cluster = Cluster.ledBy("1", { emptyNodes: ["9"] });
  cluster.isolate("3");
  cluster.change("1", targetOf(["1", "2"]));
  cluster.settle();
  cluster.heal();
  const { term } = cluster.status("1");
  cluster.advance(1_000);
  assertEquals([cluster.status("1").role, cluster.status("1").term], ["leader", term]);
  for (const preVote of [true, false]) {
    cluster.receive(voteRequest("9", "2", { term: 50, preVote }));
    cluster.receive(voteRequest("9", "1", { term: 50, preVote }));
  }
  cluster.settle();
  assertEquals([cluster.status("1").role, cluster.status("1").term], ["leader", term]);
  assertEquals(cluster.status("2").term, term);
});

Deno.test("a node without leases waits for those that its voters promised", () => {
  for (const leaseless of [["2"], ["2", "3"]]) {
    const optionsById = Object.fromEntries(leaseless.map((id) => [id, { leaseMs: 0 }]));
    const cluster = Cluster.ledBy("1", { options: { leaseMs: 3 * ELECTION_MS }, optionsById });
    cluster.advance(100);
    cluster.isolate("1");
    const committed = cluster.status("2").commit;
    cluster.step("2", { kind: "peer_unreachable", peer: "1" });
    cluster.step("3", { kind: "peer_unreachable", peer: "1" });
    for (let ms = 0; cluster.status("2").role !== "leader" && ms < 500; ms += 5) {
      cluster.tickAfter(5, "2");
      cluster.settle(["2", "3"]);
    }
    assertEquals(cluster.status("2").role, "leader");
    cluster.propose("2", "new");
    cluster.settle(["2", "3"]);
    assert(cluster.node("1").raft.leaseValid(cluster.nowMs), "the old leader may still answer");
    assertEquals(cluster.status("2").commit, committed);
    cluster.advance(3 * ELECTION_MS, ["2", "3"]);
    assert(cluster.status("2").commit > committed);
  }
});

Deno.test("a node whose leases were disabled still honors what it may have promised before its restart", () => {
  const former = { leaseMs: 0, formerLeaseMs: 3 * ELECTION_MS };
  const optionsById = { "2": former, "3": former };
  const cluster = Cluster.ledBy("1", { options: { leaseMs: 3 * ELECTION_MS }, optionsById });
  cluster.advance(100);
  cluster.isolate("1");
  const committed = cluster.status("2").commit;
  for (const id of ["2", "3"]) cluster.restart(id);
  cluster.step("3", { kind: "tick" });
  for (let ms = 0; cluster.status("2").role !== "leader" && ms < 500; ms += 5) {
    cluster.tickAfter(5, "2");
    cluster.settle(["2", "3"]);
    if (cluster.node("1").raft.leaseValid(cluster.nowMs)) {
      assertEquals(cluster.status("2").commit, committed);
    }
  }
  assertEquals(cluster.status("2").role, "leader");
});
