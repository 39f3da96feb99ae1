/** These tests detect classic mistakes in Raft implementations that concern votes and logs. */

import { assertEquals } from "@std/assert";
import type { Message, ReplicaId, VoteRequest } from "../../../lib/consensus/raft/types.ts";
import { commandAt, diskOf, ELECTION_MS, membershipOf } from "./disks.ts";
import { Cluster } from "./harness.ts";
import {
  append,
  appendResponse,
  flushNode,
  granted,
  sent,
  timeOut,
  voteRequest,
} from "./requests.ts";

Deno.test("an entry of an old term is not committed by counting replicas (figure 8)", () => {
  const three = new Cluster({ disks: { "1": diskOf([1, 2], { term: 3 }) } });
  timeOut(three, "1");
  while (three.status("1").role !== "leader") {
    for (const id of ["1", "2", "3"]) flushNode(three, id);
    three.deliverAll();
  }
  const { term } = three.status("1");
  const held = (match: number) => three.receive(appendResponse("2", "1", { term, match }));
  held(2);
  assertEquals(three.status("1").commit, 0, "two of three hold entry 2, and it is not committed");
  flushNode(three, "1");
  held(3);
  assertEquals(three.status("1").commit, 3, "it is committed with the entry of this term");
});

Deno.test("nothing is answered before term and vote are durable", () => {
  const cluster = new Cluster();
  cluster.receive(voteRequest("2", "1", { term: 5 }));
  cluster.take("1");
  assertEquals(sent(cluster, "vote_response", "1"), []);
  cluster.restart("1");
  assertEquals([cluster.status("1").term, cluster.status("1").vote], [0, null]);
  cluster.receive(voteRequest("3", "1", { term: 5 }));
  flushNode(cluster, "1");
  const [answer] = sent(cluster, "vote_response", "1");
  assertEquals([answer.to, answer.granted], ["3", true]);
  assertEquals(cluster.node("1").disk.hardState.vote, "3");
});

Deno.test("a candidate counts its own vote and sends its requests only after the sync", () => {
  const cluster = new Cluster({ voters: ["1"] });
  cluster.step("1", { kind: "tick" });
  cluster.take("1");
  assertEquals(cluster.status("1").role, "candidate");
  cluster.sync("1");
  assertEquals(cluster.status("1").role, "leader");

  const three = new Cluster();
  timeOut(three, "1");
  three.take("1");
  three.receive(granted("2", "1", { term: 0, preVote: true, requestTerm: 1 }));
  three.take("1");
  const real = (message: VoteRequest) => !message.preVote;
  assertEquals(sent(three, "vote_request", "1").filter(real), []);
  three.sync("1");
  assertEquals(sent(three, "vote_request", "1").filter(real).length, 2);
});

Deno.test("an append and its duplicate are acknowledged only when the entries are durable", () => {
  const cluster = new Cluster();
  const request = append("1", "2", { entries: [commandAt(1, 1)] });
  cluster.receive(request);
  cluster.take("2");
  cluster.receive(request);
  cluster.take("2");
  assertEquals(sent(cluster, "append_response", "2"), []);
  cluster.sync("2");
  assertEquals(sent(cluster, "append_response", "2").map((answer) => answer.match), [1, 1]);
});

Deno.test("the sync of a replaced tail does not make the new tail durable", () => {
  const cluster = new Cluster();
  cluster.receive(append("1", "2", { entries: [commandAt(1, 1), commandAt(2, 1)] }));
  cluster.take("2");
  const prev = { index: 1, term: 1 };
  cluster.receive(append("3", "2", { term: 2, prev, entries: [commandAt(2, 2)] }));
  cluster.take("2");
  cluster.sync("2", 1);
  assertEquals(cluster.status("2").synced, 1);
  cluster.sync("2");
  assertEquals(cluster.status("2").synced, 2);
});

Deno.test("stepping down within a term keeps the vote", () => {
  const cluster = Cluster.ledBy("1");
  const { term } = cluster.status("1");
  cluster.isolate("1");
  cluster.tickAfter(2 * ELECTION_MS, "1");
  assertEquals([cluster.status("1").role, cluster.status("1").vote], ["follower", "1"]);
  cluster.heal();
  cluster.receive(voteRequest("3", "1", { term }));
  flushNode(cluster, "1");
  assertEquals(sent(cluster, "vote_response", "1").map((answer) => answer.granted), [false]);
});

Deno.test("a pre-vote is not stored, binds no voter and elects no leader", () => {
  const cluster = new Cluster();
  cluster.receive(voteRequest("2", "1", { preVote: true }));
  cluster.receive(voteRequest("3", "1", { preVote: true }));
  const ready = cluster.take("1")!;
  assertEquals([ready.mustSync, ready.hardState], [false, null]);
  assertEquals(sent(cluster, "vote_response", "1").map((answer) => answer.granted), [true, true]);
  // Pre-votes that arrive at a candidate do not make it leader.
  cluster.nowMs = 1;
  cluster.drop();
  timeOut(cluster, "2");
  cluster.take("2");
  cluster.deliverAll((message) => message.to === "1");
  flushNode(cluster, "1");
  cluster.deliverAll((message) => message.from === "1" && message.to === "2");
  cluster.store("2");
  assertEquals(cluster.status("2").role, "candidate");
  const vote = granted("3", "2", { term: 1, preVote: false, requestTerm: 1 });
  cluster.receive({ ...vote, preVote: true });
  cluster.receive({ ...vote, preVote: true, requestTerm: 2 });
  assertEquals(cluster.status("2").role, "candidate");
  cluster.receive(vote);
  assertEquals(cluster.status("2").role, "leader");
});

Deno.test("a vote that arrives twice counts once, and one of an older campaign not at all", () => {
  const cluster = new Cluster({ voters: ["1", "2", "3", "4", "5"] });
  timeOut(cluster, "1");
  const answer = (from: ReplicaId, preVote: boolean, requestTerm: number): Message =>
    granted(from, "1", { term: 0, preVote, requestTerm });
  cluster.receive(answer("2", true, 1));
  cluster.receive(answer("2", true, 1));
  assertEquals(cluster.status("1").role, "pre_candidate");
  cluster.receive(answer("3", true, 1));
  assertEquals(cluster.status("1").role, "candidate");
  flushNode(cluster, "1");
  cluster.receive(answer("2", false, 1));
  cluster.receive(answer("2", false, 1));
  assertEquals(cluster.status("1").role, "candidate");
  // The next campaign starts without any votes.
  cluster.receive({ ...answer("5", false, 1), granted: false } as Message);
  cluster.tickAfter(2 * ELECTION_MS, "1");
  cluster.receive(answer("2", true, 2));
  cluster.receive(answer("3", true, 2));
  flushNode(cluster, "1");
  cluster.receive(answer("3", false, 1));
  cluster.receive(answer("4", false, 1));
  assertEquals([cluster.status("1").role, cluster.status("1").term], ["candidate", 2]);
});

Deno.test("a candidate that nobody refuses retries in the same term, so that late votes count", () => {
  const cluster = new Cluster();
  timeOut(cluster, "1");
  cluster.receive(granted("2", "1", { term: 0, preVote: true, requestTerm: 1 }));
  flushNode(cluster, "1");
  cluster.tickAfter(2 * ELECTION_MS, "1");
  flushNode(cluster, "1");
  const asked = sent(cluster, "vote_request", "1").filter(({ preVote }) => !preVote);
  assertEquals(asked.map(({ to, term }) => [to, term]), [["2", 1], ["3", 1], ["2", 1], ["3", 1]]);
  cluster.receive(granted("2", "1", { term: 0, preVote: false, requestTerm: 1 }));
  assertEquals([cluster.status("1").role, cluster.status("1").term], ["leader", 1]);
});

for (const commit of [0, 4]) {
  Deno.test(`a late append removes nothing that matches, with commit index ${commit}`, () => {
    const cluster = new Cluster();
    const entries = [1, 2, 3, 4].map((index) => commandAt(index, 1));
    cluster.receive(append("1", "2", { entries, commit }));
    cluster.receive(append("1", "2", { entries: entries.slice(0, 2), commit: 0 }));
    cluster.receive(append("1", "2", { commit: 0 }));
    flushNode(cluster, "2");
    assertEquals(cluster.status("2").last, { index: 4, term: 1 });
    assertEquals(cluster.status("2").commit, commit);
    // Entries after the late message are not proven to match, so only the entries that it covers
    // are acknowledged.
    const matches = commit === 0 ? [4, 2, 0] : [4, 4, 4];
    assertEquals(sent(cluster, "append_response", "2").map(({ match }) => match), matches);
  });
}

Deno.test("a previous index that is compacted is no conflict", () => {
  const cluster = new Cluster({ disks: { "2": diskOf([1, 1, 1, 1, 1], { commit: 5 }) } });
  cluster.take("2");
  cluster.fetch("2");
  cluster.take("2");
  cluster.apply("2");
  cluster.compact("2", 4);
  cluster.receive(append("1", "2", {
    prev: { index: 2, term: 1 },
    entries: [3, 4, 5, 6].map((index) => commandAt(index, 1)),
  }));
  flushNode(cluster, "2");
  assertEquals(sent(cluster, "append_response", "2").map(({ match }) => match), [6]);
  assertEquals(cluster.status("2").last.index, 6);
});

Deno.test("a follower commits up to the last matched entry, not up to the leader's commit", () => {
  const cluster = new Cluster({ disks: { "2": diskOf([1, 1, 1], { term: 1 }) } });
  cluster.receive(append("1", "2", { term: 2, prev: { index: 1, term: 1 }, commit: 3 }));
  assertEquals(cluster.status("2").commit, 1);
  const beat = { from: "1", to: "2", term: 2, round: 2, leaseMs: 0, synced: 3 };
  cluster.receive({ kind: "heartbeat_request", ...beat, commit: 99 });
  assertEquals(cluster.status("2").commit, 3, "never beyond the own last entry");
});

Deno.test("a late response from another term does not change progress", () => {
  const cluster = Cluster.ledBy("1");
  const { term, last } = cluster.status("1");
  cluster.propose("1", "a");
  cluster.store("1");
  cluster.receive(appendResponse("2", "1", { term: term - 1, match: last.index + 1 }));
  assertEquals(cluster.status("1").commit, last.index);
  const before = cluster.status("1").progress;
  cluster.receive(
    appendResponse("2", "1", { term: term - 1, match: null, hint: { index: 0, term: 0 } }),
  );
  assertEquals(cluster.status("1").progress, before);
  cluster.receive(appendResponse("2", "1", { term, match: last.index + 1 }));
  assertEquals(cluster.status("1").commit, last.index + 1);
});

Deno.test("a late rejection of the same term does not undo what is known to match", () => {
  const cluster = Cluster.ledBy("1");
  const { term, progress } = cluster.status("1");
  cluster.receive(
    appendResponse("2", "1", { term, prevIndex: 1, match: null, hint: { index: 0, term: 0 } }),
  );
  assertEquals(cluster.status("1").progress, progress);
});

/**
 * Returns the input by which node 2 installs a snapshot up to index 3 of `lastTerm`, sent by node 1
 * in `term`.
 */
function installed(term: number, lastTerm: number): Message {
  const last = { index: 3, term: lastTerm };
  const meta = { last, timeMs: 9, membership: membershipOf(["1", "2", "3"]) };
  return { kind: "snapshot_installed", from: "1", to: "2", term, meta };
}

for (
  const [name, terms, lastIndex] of [
    ["keeps what follows its last entry where that is in the log", [1, 1, 2, 2, 2], 5],
    ["drops the whole log where its last entry is not in it", [1, 1, 1, 1, 1], 3],
  ] as const
) {
  Deno.test(`mistake 10: an installed snapshot ${name}`, () => {
    const cluster = new Cluster({ disks: { "2": diskOf(terms, { term: 3 }) } });
    cluster.receive(installed(3, 2));
    const { last, commit, firstIndex } = cluster.status("2");
    assertEquals([last.index, commit, firstIndex], [lastIndex, 3, 4]);
    flushNode(cluster, "2");
    assertEquals(cluster.node("2").disk.entries.length, lastIndex - 3);
  });
}

Deno.test("a snapshot that is not newer than the commit index changes nothing", () => {
  const cluster = new Cluster({ disks: { "2": diskOf([1, 1, 1, 1], { commit: 3 }) } });
  cluster.receive(installed(1, 1));
  assertEquals(cluster.take("2")?.snapshot, null);
  assertEquals(cluster.status("2").firstIndex, 1);
  assertEquals(sent(cluster, "append_response", "2").map(({ match }) => match), [3]);
});

Deno.test("a candidate whose log is truncated by an installed snapshot abandons its campaign", () => {
  const cluster = new Cluster({ disks: { "2": diskOf([1, 1, 1, 1, 1]) } });
  cluster.receive({ kind: "timeout_now", from: "1", to: "2", term: 1 });
  flushNode(cluster, "2");
  cluster.receive(installed(2, 2));
  // A vote for the log that ended at 5/1 must not elect the log that ends at 3/2.
  cluster.receive(granted("3", "2", { term: 2, preVote: false, requestTerm: 2 }));
  assertEquals([cluster.status("2").role, cluster.status("2").last.index], ["follower", 3]);
});
