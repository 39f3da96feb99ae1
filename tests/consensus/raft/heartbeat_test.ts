/** These tests check when a leader sends, postpones and stops its heartbeats. */

import { assert, assertEquals } from "@std/assert";
import type { RaftOptions } from "../../../lib/consensus/raft/types.ts";
import { ELECTION_MS, HEARTBEAT_MS } from "./disks.ts";
import { Cluster } from "./harness.ts";

const RUN_MS = 10 * ELECTION_MS;

interface Run {
  readonly options?: Partial<RaftOptions>;
  /** Whether the leader's process hosts so many Raft groups that it extends its timeouts. */
  readonly leaderHasManyGroups?: boolean;
  /** The interval between proposals, or null if the leader is idle. */
  readonly proposeEveryMs: number | null;
  readonly areDisksStalled?: boolean;
}

/** Counts the heartbeats that one follower receives, and checks that the leader does not change. */
function countHeartbeats(
  { options = {}, leaderHasManyGroups, proposeEveryMs, areDisksStalled }: Run,
): number {
  const loadExtensionMs = leaderHasManyGroups ? 8 * ELECTION_MS : 0;
  const cluster = Cluster.ledBy("1", { options });
  cluster.propose("1", "first");
  cluster.advance(ELECTION_MS / 2);
  const { term } = cluster.status("1");
  let count = 0;
  cluster.onDeliver = ({ kind, to }) => count += Number(kind === "heartbeat_request" && to === "2");
  if (areDisksStalled) cluster.sync = () => {};
  for (let atMs = 0; atMs < RUN_MS; atMs += 1) {
    cluster.nowMs += 1;
    if (proposeEveryMs !== null && atMs % proposeEveryMs === 0) cluster.propose("1", "next");
    cluster.settle();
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

function assertOneHeartbeatPer(intervalMs: number, count: number): void {
  const expected = RUN_MS / intervalMs;
  assert(
    count >= 0.8 * expected && count <= expected + 1,
    `${count} heartbeats, not about ${expected}`,
  );
}

Deno.test("entries replace all heartbeats but one in each timeout of the followers", () => {
  assertOneHeartbeatPer(HEARTBEAT_MS, countHeartbeats({ proposeEveryMs: null }));
  assertOneHeartbeatPer(ELECTION_MS, countHeartbeats({ proposeEveryMs: 5 }));
});

Deno.test("a busy leader whose followers' disks stall keeps sending heartbeats and remains leader", () => {
  const options = { maxInflightMessages: 1_000 };
  for (const proposeEveryMs of [5, HEARTBEAT_MS - 1]) {
    const count = countHeartbeats({ options, proposeEveryMs, areDisksStalled: true });
    assert(count >= RUN_MS / (2 * HEARTBEAT_MS), `${count} heartbeats`);
  }
});

Deno.test("a heartbeat is not postponed if a lease or check-quorum needs it", () => {
  assertOneHeartbeatPer(
    HEARTBEAT_MS,
    countHeartbeats({ options: { leaseMs: 2 * HEARTBEAT_MS }, proposeEveryMs: 5 }),
  );
  const heartbeatMs = ELECTION_MS / 2;
  const rareHeartbeats = {
    options: { heartbeatMs },
    proposeEveryMs: heartbeatMs - 1,
    areDisksStalled: true,
  };
  assertOneHeartbeatPer(heartbeatMs, countHeartbeats(rareHeartbeats));
});

Deno.test("with many groups, heartbeats are less frequent but still in time for a follower with few groups", () => {
  // The follower's election timeout is not extended, so it needs three heartbeats within it.
  assertOneHeartbeatPer(
    ELECTION_MS / 3,
    countHeartbeats({ leaderHasManyGroups: true, proposeEveryMs: null }),
  );
});

Deno.test("heartbeats may stop despite an unresponsive member only if it is known to be down", () => {
  const cluster = Cluster.ledBy("1");
  cluster.isolate("3");
  const sinceMs = cluster.nowMs + 1;
  cluster.advance(3 * HEARTBEAT_MS);
  // A leader stops its heartbeats only if `caughtUpMembers` returns a list.
  const caughtUp = ({ isDown }: { isDown: boolean }) =>
    cluster.node("1").raft.caughtUpMembers(sinceMs, () => isDown);
  assertEquals(caughtUp({ isDown: false }), null);
  assertEquals(caughtUp({ isDown: true }), ["2"]);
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
  assert(cluster.leader() !== undefined, "a leader is elected before any election timeout");
});
