/**
 * These tests check that reads under a leader lease need no messages and never return stale values.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { GroupService } from "../../../lib/consensus/node/group_service.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { type Node, TestCluster, TIMING, withLeader } from "./cluster.ts";
import { answerText } from "./answer_text.ts";

const LEASE = { leaseMs: 200, clockErrorRatio: 0.01 };
const NOTHING = new Uint8Array(0);

/** Returns a cluster with leases whose register holds `value`. */
async function leased(value: string, size = 3, seed = 1) {
  const made = await withLeader(size, { lease: LEASE }, seed);
  await made.cluster.put(made.leader, value);
  return made;
}

/** Returns a service for the node's current process. */
function serviceOf(cluster: TestCluster, node: Node): GroupService {
  return new GroupService({
    clock: node.clock,
    random: new Prng(7),
    caller: { call: () => Promise.reject(new TrilogError("unavailable", "Cannot call: alone")) },
    replica: () => cluster.replica(node),
    addressOf: (id) => `${id}:1`,
    reads: "lease",
  });
}

/** Reads a node's register, which answers every query with its value. */
async function read(cluster: TestCluster, node: Node, deadlineMs = 4_000): Promise<string> {
  const answer = serviceOf(cluster, node).query(NOTHING, false, deadlineMs);
  return answerText(await cluster.settle(answer));
}

async function electedBut(cluster: TestCluster, old: Node): Promise<Node> {
  const found = () => cluster.others(old).find((node) => cluster.replica(node).mayReadLocally);
  await cluster.until("another leader may answer alone", () => found() !== undefined);
  return found()!;
}

Deno.test("a read under a lease costs no message and no time", async () => {
  const { cluster, leader } = await leased("blue");
  await cluster.run(20);
  const service = serviceOf(cluster, leader);
  const sent = () => cluster.nodes.reduce((sum, node) => sum + node.framesSent, 0);
  const before = { sent: sent(), nowMs: cluster.nowMs };
  for (let at = 0; at < 1_000; at += 1) {
    assertEquals(answerText(await cluster.settle(service.query(NOTHING))), "blue");
  }
  assertEquals({ sent: sent(), nowMs: cluster.nowMs }, before);
  // Heartbeats continue at the same rate as without reads.
  await cluster.run(1_000);
  const idle = sent() - before.sent;
  for (let at = 0; at < 1_000; at += 1) {
    const answer = service.query(NOTHING);
    await cluster.run(1);
    await answer;
  }
  assertEquals(sent() - before.sent - idle, idle);
});

Deno.test("a follower names the leader and answers nothing", async () => {
  const { cluster, leader } = await leased("blue");
  await cluster.untilCaughtUp();
  for (const node of cluster.others(leader)) {
    const service = serviceOf(cluster, node);
    const error = await assertRejects(() => cluster.settle(service.query(NOTHING)), TrilogError);
    assertEquals([error.code, error.leader], ["not_leader", `${leader.id}:1`]);
    const stale = await cluster.settle(service.query(NOTHING, true));
    assertEquals(answerText(stale), "blue", "stale is stale");
  }
});

Deno.test("a partitioned leader answers until its lease expires, and then reports unavailable", async () => {
  const { cluster, leader } = await leased("blue");
  await cluster.run(500);
  cluster.isolate(leader);
  const cutMs = cluster.nowMs;
  assertEquals(await read(cluster, leader), "blue");
  await cluster.until("the lease is over", () => !cluster.replica(leader).mayReadLocally);
  assert(cluster.nowMs - cutMs <= LEASE.leaseMs, "the lease counts from the sending");
  await rejectsWith("unavailable", () => read(cluster, leader, 100));
  await cluster.until("it steps down", () => !cluster.replica(leader).isLeader);
});

Deno.test("a leader paused for twice the timeout never answers with an old value", async () => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const { cluster, leader: old } = await leased("old", 3, seed);
    const service = serviceOf(cluster, old);
    await cluster.run(100);
    old.process.pause();
    const pausedMs = cluster.nowMs;
    const next = await electedBut(cluster, old);
    await cluster.put(next, "new");
    await cluster.run(Math.max(0, 2 * TIMING.electionTimeoutMs + pausedMs - cluster.nowMs));
    assert(cluster.replica(old).isLeader, "it does not know better yet");
    old.process.resume();
    // This read is the first thing that the node handles after the pause.
    const answer = await cluster.settle(
      service.query(NOTHING).then(answerText, (error) => error.code),
    );
    assert(["new", "not_leader", "unavailable"].includes(answer), `seed ${seed}: ${answer}`);
  }
});

Deno.test("a jump of the wall clock neither lengthens nor shortens a lease", async () => {
  for (const jumpMs of [-3_600_000, 3_600_000]) {
    const { cluster, leader } = await leased("old");
    await cluster.run(100);
    leader.clock.jumpWall(jumpMs);
    assertEquals(await read(cluster, leader), "old");
    cluster.isolate(leader);
    const next = await electedBut(cluster, leader);
    assert(!cluster.replica(leader).mayReadLocally);
    await cluster.put(next, "new");
    await rejectsWith("unavailable", () => read(cluster, leader, 100));
  }
});

Deno.test("nothing is committed anywhere while an old leader may still serve local reads", async () => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const { cluster, leader: old } = await leased("old", 5, seed);
    await cluster.run(100);
    cluster.isolate(old);
    // The others are notified at once, so that they elect a leader before the lease expires.
    for (const node of cluster.others(old)) {
      cluster.replica(node).step({ kind: "peer_unreachable", peer: old.id });
    }
    const known = cluster.replica(old).raft.commitIndex;
    let waited = 0;
    await cluster.until("the others' leader answers", () => {
      const committed = cluster.nodes.map((node) => cluster.replica(node).raft.commitIndex);
      const leads = cluster.nodes.some((node) => node !== old && cluster.replica(node).isLeader);
      if (cluster.replica(old).mayReadLocally) {
        assertEquals(Math.max(...committed), known, `seed ${seed}`);
        if (leads) waited += 1;
      }
      return cluster.nodes.some((node) => node !== old && cluster.replica(node).mayReadLocally);
    });
    assert(waited > 0, `seed ${seed}: the new leader had to wait`);
  }
});

Deno.test("after a restart a node waits for the longest lease that it may have forgotten", async () => {
  const { cluster } = await withLeader(3, { lease: LEASE });
  cluster.reboot(cluster.nodes);
  const startedMs = cluster.nowMs;
  const leader = await cluster.elected();
  assert(cluster.replica(leader).isLeader);
  assert(cluster.nowMs - startedMs >= LEASE.leaseMs);
});

Deno.test("a leader without a lease asks a quorum, and answers nothing if it reaches none", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.put(leader, "old");
  assertEquals(cluster.replica(leader).mayReadLocally, false);
  assertEquals(await read(cluster, leader), "old");
  cluster.isolate(leader);
  await rejectsWith("unavailable", () => read(cluster, leader, 100));
});

Deno.test("committed entries that are not applied yet prevent a local read", async () => {
  const { cluster, leader } = await leased("old");
  const replica = cluster.replica(leader);
  const writing = replica.propose(utf8("new"));
  await cluster.until("it is committed", () => replica.raft.commitIndex > replica.appliedIndex);
  assertEquals(replica.mayReadLocally, false);
  assertEquals(await read(cluster, leader), "new");
  await cluster.settle(writing);
});
