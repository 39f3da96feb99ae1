/**
 * These tests check the detection of a data directory that was rolled back although its start
 * counter looks correct.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { AppendResponse, HeartbeatResponse } from "../../../lib/consensus/raft/types.ts";
import { PromiseTracker } from "../../../lib/consensus/multiraft/repair/acknowledged.ts";
import { type Node, TestCluster } from "../multiraft/cluster.ts";
import { appendResponse, granted } from "../raft/requests.ts";
import { rejectsWith } from "../../support/refusals.ts";

type DiskState = ReturnType<Node["disk"]["snapshotState"]>;

async function put(cluster: TestCluster, leader: Node, count: number): Promise<void> {
  for (let at = 0; at < count; at += 1) await cluster.put(leader, `v${at}`);
}

/**
 * Restarts a node on an earlier copy of its disk, asserts that it fails as rolled back, and returns
 * the message.
 */
async function restoreCopy(cluster: TestCluster, node: Node, copy: DiskState): Promise<string> {
  cluster.kill(node);
  node.disk.restoreState(copy);
  cluster.restart(node);
  const { message } = await rejectsWith(
    "rolled_back",
    () => cluster.runTo(cluster.nowMs + 5_000, () => node.fatal !== null),
  );
  assert(node.fatal !== null, `${node.id} goes on`);
  return message;
}

Deno.test("a copy taken while a follower ran and restored before its next start is refused", async () => {
  const cluster = new TestCluster(3);
  const leader = await cluster.elected();
  const [follower] = cluster.others(leader);
  await put(cluster, leader, 10);
  const copy = follower.disk.snapshotState();
  await put(cluster, leader, 20);
  await cluster.untilCaughtUp();
  const { index } = cluster.replica(follower).status().last;
  assertStringIncludes(await restoreCopy(cluster, follower, copy), `stored entry ${index} in term`);
});

Deno.test("a copy taken while a leader ran and restored before its next start is refused", async () => {
  const cluster = new TestCluster(3);
  const leader = await cluster.elected();
  await put(cluster, leader, 10);
  const copy = leader.disk.snapshotState();
  await put(cluster, leader, 20);
  await cluster.untilCaughtUp();
  const { index } = cluster.replica(leader).status().last;
  await cluster.run(100);
  assertStringIncludes(
    await restoreCopy(cluster, leader, copy),
    `this replica stored entry ${index} in term`,
  );
});

Deno.test("a rolled-back former leader is refused by the next leader, for which it voted", async () => {
  const cluster = new TestCluster(3);
  const old = await cluster.elected();
  const copy = old.disk.snapshotState();
  await put(cluster, old, 5);
  cluster.kill(old);
  await cluster.until("another leads", () => cluster.leader() !== undefined);
  const next = await cluster.elected();
  cluster.restart(old);
  await cluster.untilCaughtUp();
  await put(cluster, next, 5);
  await cluster.untilCaughtUp();
  await restoreCopy(cluster, old, copy);
});

Deno.test("restarts after kills and power losses are not mistaken for rollbacks", async () => {
  const cluster = new TestCluster(3);
  for (let round = 0; round < 6; round += 1) {
    const leader = await cluster.elected();
    await put(cluster, leader, 5);
    const victim = round % 2 === 0 ? cluster.others(leader)[0] : leader;
    cluster.reboot([victim], round % 3 === 0 ? "power" : "kill");
    await cluster.run(500);
    await cluster.untilCaughtUp();
  }
});

const between = { from: "f", to: "l" };

function accepted(term: number, match: number): AppendResponse {
  return appendResponse("f", "l", { term, match });
}

const openedWith = (term: number, index: number) => new PromiseTracker({ index, term });

function synced(term: number, lastSynced: number): HeartbeatResponse {
  return { kind: "heartbeat_response", ...between, term, round: 1, lastSynced };
}

Deno.test("a claim is checked within its term, against the log as it was opened", () => {
  const leader = openedWith(0, 0);
  leader.recordReceived(accepted(3, 50));
  leader.recordReceived(accepted(3, 40));
  leader.recordReceived(accepted(2, 90));
  assertEquals(leader.claimsOf("f"), [{ index: 50, term: 3 }, { index: 90, term: 2 }]);
  assertEquals([leader.recordReceived(synced(3, 50)), leader.recordReceived(synced(3, 49))], [
    false,
    true,
  ]);
  assertEquals(
    leader.recordReceived(synced(4, 10)),
    false,
    "another leader may have replaced them",
  );
  const [claim] = leader.claimsOf("f");
  assertEquals(openedWith(3, 50).isForgotten(claim), false);
  assertEquals(openedWith(3, 49).isForgotten(claim), true);
  assertEquals(openedWith(2, 90).isForgotten(claim), true, "it forgot a term");
  assertEquals(openedWith(4, 10).isForgotten(claim), false, "a later leader may replace them");
});

Deno.test("a claim about promises of this start or of an earlier incarnation proves no rollback", () => {
  const follower = openedWith(3, 10);
  follower.recordSent(accepted(3, 70));
  assertEquals(follower.isForgotten({ index: 70, term: 3 }), false);
  assertEquals(follower.isForgotten({ index: 71, term: 3 }), true);
  const again = new PromiseTracker({ index: 0, term: 0 }, { index: 60, term: 5 });
  assertEquals(again.isForgotten({ index: 59, term: 5 }), false);
  assertEquals(again.isForgotten({ index: 900, term: 4 }), false);
  assertEquals(again.isForgotten({ index: 61, term: 5 }), true);
});

Deno.test("a leader's heartbeat promises what it has stored, and nothing while its term is not durable", () => {
  const beat = { kind: "heartbeat_request", ...between, round: 1, leaseMs: 0, commit: 0 } as const;
  const follower = openedWith(0, 0);
  follower.recordReceived({ ...beat, term: 4, synced: 0 });
  assertEquals(follower.claimsOf("f"), []);
  follower.recordReceived({ ...beat, term: 4, synced: 30 });
  const [claim] = follower.claimsOf("f");
  assertEquals(openedWith(4, 29).isForgotten(claim), true);
  assertEquals(openedWith(4, 30).isForgotten(claim), false);
  assertEquals(openedWith(5, 29).isForgotten(claim), false);
});

Deno.test("promises of a later term do not hide those of an earlier term", () => {
  const member = openedWith(0, 0);
  const back = openedWith(3, 10);
  member.recordReceived(accepted(3, 50));
  back.recordSent(accepted(4, 60));
  member.recordReceived(accepted(4, 60));
  assertEquals(member.claimsOf("f").map((claim) => back.isForgotten(claim)), [true, false]);
});

Deno.test("promises of eight terms are remembered, and a forgotten one proves no rollback", () => {
  const terms = [1, 2, 3, 4, 5, 6, 7, 8, 9];
  const member = openedWith(0, 0);
  const back = openedWith(1, 0);
  for (const term of terms) {
    member.recordReceived(accepted(term, term));
    back.recordSent(accepted(term, term));
  }
  assertEquals(member.claimsOf("f").map(({ term }) => term), terms.slice(1));
  assertEquals(back.isForgotten({ index: 1, term: 1 }), false);
});

Deno.test("a vote is remembered as well", () => {
  const candidate = openedWith(0, 0);
  candidate.recordReceived(granted("f", "l", { term: 7, preVote: false, requestTerm: 7 }));
  const [claim] = candidate.claimsOf("f");
  assertEquals(openedWith(6, 90).isForgotten(claim), true);
  assertEquals(openedWith(7, 90).isForgotten(claim), false);
});
