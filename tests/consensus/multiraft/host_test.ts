/**
 * These tests check replication through the host: commands, reads, failover, snapshots, full disks
 * and invalid frames.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { messageToWire } from "../../../lib/consensus/raft/message.ts";
import { FrameKind, quiesceCodec } from "../../../lib/consensus/multiraft/frames.ts";
import { transferLeaderships } from "../../../lib/consensus/multiraft/health/leadership_transfer.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { TestCluster, withLeader } from "./cluster.ts";
import { answerText } from "./answer_text.ts";
import { before, refuseSyncs } from "../storage/hooks.ts";

Deno.test("a command proposed at the leader is applied on every replica, once", async () => {
  const { cluster, leader } = await withLeader();
  assertEquals(answerText((await cluster.put(leader, "a")).response), "1");
  assertEquals(answerText((await cluster.put(leader, "b")).response), "2");
  await cluster.untilCaughtUp();
  for (const node of cluster.nodes) {
    assertEquals(textOf(cluster.machine(node).value), "b");
    assertEquals(cluster.machine(node).applied, 2);
  }
});

Deno.test("a replica that has applied an entry is not processed again for that", async () => {
  const { cluster, leader } = await withLeader(1);
  await cluster.put(leader, "a");
  const replica = cluster.replica(leader);
  const process = replica.process.bind(replica);
  const applied: number[] = [];
  replica.process = () => {
    process();
    applied.push(cluster.machine(leader).applied);
  };
  await cluster.put(leader, "b");
  assertEquals(applied, [1, 2], "once to write it, and once after the sync");
});

Deno.test("a follower refuses a command and names the leader's address", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.untilCaughtUp();
  const refused = cluster.replica(cluster.others(leader)[0]).propose(utf8("x"));
  const error = await rejectsWith("not_leader", () => cluster.settle(refused));
  assertEquals(error.leader, `${leader.id}:1`);
});

Deno.test("a command is settled even if its leader is elected and deposed within one event-loop turn", async () => {
  const { cluster, leader, others: [node, third] } = await withLeader();
  await cluster.untilCaughtUp();
  // With these notifications the node would soon campaign again.
  cluster.network.peersNoticeExits = false;
  cluster.kill(leader);
  cluster.kill(third);
  const replica = cluster.replica(node);
  const { raft } = replica;
  const hear = (preVote: boolean, requestTerm: number) => {
    const vote = { kind: "vote_response", preVote, requestTerm, granted: true } as const;
    const from = { from: third.id, to: node.id, term: raft.term, remainingLeaseMs: 0 };
    replica.step({ kind: "message", message: { ...vote, ...from } });
  };
  await cluster.until("it asks for pre-votes", () => raft.role === "pre_candidate");
  hear(true, raft.term + 1);
  // Its own vote is durable by then.
  await cluster.run(5);
  assertEquals(raft.role, "candidate");
  hear(false, raft.term);
  assertEquals(raft.role, "leader");
  const proposed = replica.propose(utf8("a"));
  const round = { commit: 0, round: 1, leaseMs: 0, synced: 0 };
  const envelope = { from: third.id, to: node.id, term: raft.term + 1 };
  replica.step({ kind: "message", message: { kind: "heartbeat_request", ...envelope, ...round } });
  await rejectsWith("outcome_unknown", () => cluster.settle(proposed, 1_000));
});

Deno.test("a read barrier on any replica includes what was committed before it", async () => {
  const { cluster, leader } = await withLeader();
  for (let round = 0; round < 20; round += 1) {
    await cluster.put(leader, `v${round}`);
    for (const node of cluster.nodes) {
      await cluster.settle(cluster.replica(node).readBarrier());
      assertEquals(textOf(cluster.machine(node).query()), `v${round}`);
    }
  }
});

Deno.test("many commands of one turn share their syncs", async () => {
  const { cluster, leader } = await withLeader();
  const replica = cluster.replica(leader);
  const stepsBefore = cluster.scheduler.steps;
  const all = Array.from({ length: 500 }, (_, at) => replica.propose(utf8(`${at}`)));
  await cluster.settle(Promise.all(all));
  const steps = cluster.scheduler.steps - stepsBefore;
  assert(steps < 200, `500 commands took ${steps} events`);
});

Deno.test("after kill -9 of everything at once nothing acknowledged is missing", async () => {
  const cluster = new TestCluster(3);
  for (let round = 0; round < 5; round += 1) {
    const leader = await cluster.elected();
    for (let at = 0; at < 10; at += 1) await cluster.put(leader, `${round}.${at}`);
    await cluster.recover("power");
    for (const node of cluster.nodes) {
      assertEquals(cluster.machine(node).applied, (round + 1) * 10);
      assertEquals(textOf(cluster.machine(node).value), `${round}.9`);
    }
  }
});

Deno.test("a partitioned leader reports an unknown outcome for the commands that it had accepted", async () => {
  const { cluster, leader } = await withLeader();
  cluster.isolate(leader);
  const doomed = cluster.replica(leader).propose(utf8("doomed"));
  await rejectsWith("outcome_unknown", () => cluster.settle(doomed));
  const { response } = await cluster.put(await cluster.successor(leader), "kept");
  assertEquals(answerText(response), "1");
  cluster.network.heal();
  await cluster.untilCaughtUp();
  assertEquals(textOf(cluster.machine(leader).value), "kept");
});

Deno.test("a killed leader is replaced within a few heartbeats by the unreachable hint", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.put(leader, "a");
  const diedAtMs = cluster.nowMs;
  cluster.kill(leader);
  const next = await cluster.elected();
  assert(next !== leader);
  const tookMs = cluster.nowMs - diedAtMs;
  assert(tookMs < 300, `failover took ${tookMs} ms`);
});

Deno.test("a follower that missed little catches up from the log", async () => {
  const { cluster, leader, others: [late] } = await withLeader();
  cluster.kill(late);
  for (let at = 0; at < 50; at += 1) await cluster.put(leader, `${at}`);
  cluster.restart(late);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 50);
  assertEquals(cluster.replica(late).store.recovered.snapshot, null);
});

Deno.test("a follower that missed more than the log holds is sent a snapshot", async () => {
  const { cluster, leader, others: [late] } = await withLeader(3, { segmentBytes: 4_096 });
  cluster.kill(late);
  const big = "x".repeat(500);
  for (let at = 0; at < 100; at += 1) await cluster.put(leader, big + at);
  assert(cluster.replica(leader).store.firstIndex() > 50, "the log was trimmed");
  cluster.restart(late);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 100);
  assert(cluster.replica(late).store.firstIndex() > 1, "it started from the snapshot");
  cluster.reboot([late], "power");
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 100);
});

Deno.test("a snapshot transfer survives lost frames and resumes where it stopped", async () => {
  const { cluster, leader, others: [late] } = await withLeader(3, {}, 3);
  cluster.kill(late);
  const big = "y".repeat(900_000);
  for (let at = 0; at < 4; at += 1) await cluster.put(leader, big + at);
  const link = { loss: 0.3, replay: 0.1, replayDelayMs: 20, reorder: true };
  cluster.network.setOptions({ ...link, delayMs: [1, 5] });
  cluster.restart(late);
  await cluster.until("it is level", () => cluster.machine(late).applied === 4, 60_000);
  assertEquals(textOf(cluster.machine(late).value), big + "3");
});

Deno.test("a new node becomes a learner, catches up and votes after a joint change", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.put(leader, "before");
  const fresh = cluster.add("n4");
  const nodes = { ...cluster.membership.nodes, n4: { name: "n4", address: "n4:1" } };
  const voters = cluster.membership.voters;
  const replica = cluster.replica(leader);
  await cluster.settle(replica.changeMembers({ voters, learners: ["n4"], nodes }));
  await cluster.until("the learner has all", () => cluster.machine(fresh).applied === 1);
  await cluster.settle(replica.changeMembers({ voters: [...voters, "n4"], learners: [], nodes }));
  const { raft } = cluster.replica(fresh);
  await cluster.until("it votes", () => raft.membership.voters.includes("n4"));
});

Deno.test("a leadership transfer causes no gap in availability", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.put(leader, "a");
  await cluster.untilCaughtUp();
  const [first, next] = cluster.others(leader).map(({ id }) => id);
  assertEquals(transferLeaderships(leader.host.replicas(), () => false), []);
  const begun = transferLeaderships(leader.host.replicas(), (id) => id !== first);
  assertEquals(begun.map(({ to }) => to), [next], "a voter that is gone gets none");
  const startMs = cluster.nowMs;
  await cluster.successor(leader);
  assert(cluster.nowMs - startMs < 100);
});

Deno.test("leadership is not transferred to a hung process while another voter responds", async () => {
  const { cluster, leader, others } = await withLeader();
  await cluster.put(leader, "a");
  await cluster.untilCaughtUp();
  for (const hung of others) {
    cluster.network.cut(hung.id, leader.id);
    await cluster.run(200);
    const status = cluster.replica(leader).status();
    const replica = { isLeader: true, status: () => status, transferLeadership() {} };
    const [begun] = transferLeaderships([replica], () => true);
    assert(begun.to !== hung.id, `${hung.id} hangs`);
    cluster.network.heal();
    await cluster.run(200);
  }
});

Deno.test("a full disk refuses commands, serves reads, and resumes by itself", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.put(leader, "a");
  for (const node of cluster.nodes) node.disk.fill(1_000);
  const replica = cluster.replica(leader);
  const stuck = replica.propose(utf8("z".repeat(10_000)));
  await cluster.until("it is noticed", () => replica.diskFull);
  await rejectsWith("disk_full", () => cluster.settle(replica.propose(utf8("b"))));
  for (const node of cluster.nodes) node.disk.setCapacity(null);
  await cluster.settle(stuck.catch(() => null));
  const next = await cluster.elected();
  await cluster.put(next, "after");
  await cluster.untilCaughtUp();
  assertEquals(textOf(cluster.machine(cluster.others(next)[0]).value), "after");
});

Deno.test("if a majority has full disks, a leader is elected once space is freed", async () => {
  const { cluster, leader, others } = await withLeader();
  await cluster.put(leader, "a");
  for (const { disk } of others) disk.fill(0);
  cluster.replica(leader).propose(utf8("z".repeat(3_000))).catch(() => {});
  await cluster.until("both wait", () => others.every((node) => cluster.replica(node).diskFull));
  cluster.kill(leader);
  // This is long enough for new terms to use up the space that is reserved for them.
  await cluster.run(300_000);
  assertEquals(cluster.leader(), undefined);
  for (const { disk } of others) disk.setCapacity(null);
  await cluster.until("there is a leader", () => cluster.leader() !== undefined, 2_000);
  await cluster.put(cluster.leader()!, "after");
  await cluster.untilCaughtUp();
});

Deno.test("the memory use of a follower whose disk stays full does not grow", async () => {
  const { cluster, leader, others: [full] } = await withLeader();
  await cluster.put(leader, "a");
  await cluster.untilCaughtUp();
  full.disk.fill(0);
  await cluster.put(leader, "z".repeat(3_000));
  await cluster.run(60_000);
  assert(cluster.replica(full).diskFull);
  const { raft } = cluster.replica(full) as unknown as {
    raft: { core: { durability: { unsynced: unknown[] } } };
  };
  const { length } = raft.core.durability.unsynced;
  assert(length < 10, `${length} syncs are waited for`);
  full.disk.setCapacity(null);
  await cluster.untilCaughtUp();
});

Deno.test("no write of a server with peers waits for a blocking sync", async () => {
  const cluster = new TestCluster(3);
  const [node] = cluster.nodes;
  const shortage = refuseSyncs(node.disk);
  cluster.reboot([node]);
  const leader = await cluster.elected();
  await cluster.untilCaughtUp();
  shortage.isOn = true;
  for (const value of ["a", "b", "c"]) await cluster.put(leader, value);
  assertEquals(shortage.refused, 0);
});

Deno.test("a blocking sync that finds no free descriptor continues in the background", async () => {
  const cluster = new TestCluster(1);
  const [node] = cluster.nodes;
  const shortage = refuseSyncs(node.disk);
  cluster.reboot([node]);
  await cluster.elected();
  shortage.isOn = true;
  for (const value of ["a", "b", "c"]) await cluster.put(node, value);
  assert(shortage.refused > 0, "it was tried");
});

Deno.test("a host reports a failed disk once, and every group can still be closed", async () => {
  const cluster = new TestCluster(1, ["g", "h"]);
  const [node] = cluster.nodes;
  await cluster.elected("g");
  await cluster.elected("h");
  await cluster.run(1_000);
  const replicas = [cluster.replica(node, "g"), cluster.replica(node, "h")];
  node.disk.failSyncs(1);
  const refused = replicas.map((replica) =>
    assertRejects(() => replica.propose(utf8("a")), TrilogError)
  );
  const fails = () => cluster.until("the disk fails", () => node.fatal !== null);
  await assertRejects(fails, TrilogError, "Cannot sync g");
  node.host.stop();
  await Promise.all(refused);
  assertEquals([...node.host.replicas()], []);
});

Deno.test("a frame for an unknown group reaches no other group", async () => {
  const cluster = new TestCluster(1, ["g", "h"]);
  for (const group of cluster.groups) await cluster.elected(group);
  const [node] = cluster.nodes;
  const terms = () => cluster.groups.map((group) => cluster.replica(node, group).raft.term);
  const former = terms();
  const term = 99;
  const rest = { round: 1, leaseMs: 0, commit: 0, synced: 0 };
  const message = { kind: "heartbeat_request", from: "n2", to: node.id, term, ...rest } as const;
  node.host.frame("n2", "nowhere", messageToWire(message));
  await cluster.run(100);
  assertEquals([terms(), node.host.droppedFrames.unknownGroup], [former, 1]);
});

Deno.test("a request to quiesce an unknown group is answered with gone", async () => {
  const cluster = new TestCluster(2);
  await cluster.elected();
  const [node, other] = cluster.nodes;
  const gone: string[] = [];
  before(other.host, "frame", (from, group, body) => {
    if ((body as [number, unknown])[0] === FrameKind.gone) gone.push(`${group} at ${from}`);
  });
  const rest = quiesceCodec.encode({ term: 1, lastIndex: 1 });
  node.host.frame(other.id, "nowhere", [FrameKind.quiesce, rest]);
  await cluster.run(100);
  assertEquals(gone, [`nowhere at ${node.id}`]);
});

Deno.test("attack: one message with an absurd term prevents any node from ever leading again", async () => {
  const { cluster, leader, others: [other] } = await withLeader();
  await cluster.put(leader, "a");
  const { raft } = cluster.replica(leader);
  const { term } = raft;
  const envelope = { kind: "vote_request", from: other.id, to: leader.id } as const;
  const request = { ...envelope, last: { index: 99, term: 1 }, preVote: false, transfer: true };
  for (const absurd of [term + 2 ** 24 + 1, Number.MAX_SAFE_INTEGER]) {
    leader.host.frame(other.id, "g", messageToWire({ ...request, term: absurd }));
    assertEquals([raft.term, raft.role], [term, "leader"]);
  }
  assertEquals(leader.host.droppedFrames.malformed, 2);
  await cluster.put(leader, "b");
});
