/** These tests check when a leader sends, postpones and stops its heartbeats. */

import { assert, assertEquals } from "@std/assert";
import type { RaftOptions } from "../../../lib/consensus/raft/types.ts";
import { ELECTION_MS, HEARTBEAT_MS } from "./disks.ts";
import { Cluster } from "./harness.ts";

const RUN_MS = 10 * ELECTION_MS;

interface Run {
  readonly options?: Partial<RaftOptions>;
  readonly crowdMs?: number;
  /** The interval between commands, or null for a single command. */
  readonly everyMs: number | null;
  /** Whether the followers' disks are stalled. */
  readonly isStalled?: boolean;
}

/** Counts the heartbeats that one follower receives, and checks that the leader does not change. */
function countHeartbeats(
  { options = {}, crowdMs: loadExtensionMs = 0, everyMs, isStalled }: Run,
): number {
  const cluster = Cluster.ledBy("1", { options });
  cluster.propose("1", "first");
  cluster.advance(ELECTION_MS / 2);
  const { term } = cluster.status("1");
  let count = 0;
  cluster.onDeliver = ({ kind, to }) => count += Number(kind === "heartbeat_request" && to === "2");
  if (isStalled) cluster.sync = () => {};
  for (let atMs = 0; atMs < RUN_MS; atMs += 1) {
    cluster.nowMs += 1;
    if (everyMs !== null && atMs % everyMs === 0) cluster.propose("1", "next");
    cluster.settle();
    // Only the leader's process has many groups.
    cluster.step("1", {
      kind: "tick",
      starvation: { pausedMs: 0, patienceMs: loadExtensionMs, loadExtensionMs },
    });
    for (const id of ["2", "3"]) cluster.step(id, { kind: "tick" });
    cluster.settle();
    assertEquals(["1", "2", "3"].map((id) => cluster.status(id).leader), ["1", "1", "1"]);
  }
  assertEquals(cluster.status("1").term, term);
  return count;
}

function assertAbout(count: number, pauseMs: number): void {
  const usual = RUN_MS / pauseMs;
  assert(count >= 0.8 * usual && count <= usual + 1, `${count} heartbeats, not about ${usual}`);
}

Deno.test("entries replace heartbeats, except for one per timeout", () => {
  assertAbout(countHeartbeats({ everyMs: null }), HEARTBEAT_MS);
  assertAbout(countHeartbeats({ everyMs: 5 }), ELECTION_MS);
});

Deno.test("a busy leader whose followers' disks stall keeps sending heartbeats and remains leader", () => {
  const options = { maxInflightMessages: 1_000 };
  for (const everyMs of [5, HEARTBEAT_MS - 1]) {
    const count = countHeartbeats({ options, everyMs, isStalled: true });
    assert(count >= RUN_MS / (2 * HEARTBEAT_MS), `${count} heartbeats`);
  }
});

Deno.test("a heartbeat is not postponed if a lease or check-quorum needs it", () => {
  assertAbout(
    countHeartbeats({ options: { leaseMs: 2 * HEARTBEAT_MS }, everyMs: 5 }),
    HEARTBEAT_MS,
  );
  const heartbeatMs = ELECTION_MS / 2;
  const rare = { options: { heartbeatMs }, everyMs: heartbeatMs - 1, isStalled: true };
  assertAbout(countHeartbeats(rare), heartbeatMs);
});

Deno.test("with many groups, heartbeats are less frequent but still in time for a follower with few groups", () => {
  assertAbout(countHeartbeats({ crowdMs: 8 * ELECTION_MS, everyMs: null }), ELECTION_MS / 3);
});

Deno.test("heartbeats may stop despite an unresponsive member only if it is known to be down", () => {
  const cluster = Cluster.ledBy("1");
  cluster.isolate("3");
  const sinceMs = cluster.nowMs + 1;
  cluster.advance(3 * HEARTBEAT_MS);
  const level = (isGone: boolean) => cluster.node("1").raft.caughtUpMembers(sinceMs, () => isGone);
  assertEquals([level(false), level(true)], [null, ["2"]]);
});

Deno.test("a new leader that dies before its first heartbeat is replaced without a timeout", () => {
  const cluster = Cluster.ledBy("1");
  cluster.onDeliver = ({ kind, to }) => {
    if (kind === "vote_response" && to === "2") cluster.crash("2");
  };
  cluster.step("1", { kind: "transfer_leadership", to: "2" });
  cluster.settle();
  assertEquals(["1", "3"].map((id) => cluster.status(id).leader), [null, null]);
  for (const id of ["1", "3"]) cluster.step(id, { kind: "peer_unreachable", peer: "2" });
  cluster.advance(ELECTION_MS * 0.8);
  assert(cluster.leader() !== undefined);
});
