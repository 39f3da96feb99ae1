/**
 * These tests check that a replica whose state differs from the others' stops with a clear error
 * and answers no client first.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { verdictOn } from "../../../lib/consensus/multiraft/repair/divergence.ts";
import type { StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";
import { type Node, type TestCluster, withLeader } from "./cluster.ts";
import { before } from "../storage/hooks.ts";

/** A state machine that adds up the lengths of its commands. */
class Adder implements StateMachine {
  sum = 0;
  apply(command: Uint8Array): number {
    this.sum += command.length;
    return this.sum;
  }
  query(): number {
    return this.sum;
  }
  snapshot(): Uint8Array {
    return utf8(String(this.sum));
  }
  restore(snapshot: Uint8Array): void {
    this.sum = Number(new TextDecoder().decode(snapshot));
  }
  checksum(): number {
    return this.sum;
  }
}

function adder(cluster: TestCluster, node: Node): Adder {
  return cluster.replica(node).machine as unknown as Adder;
}

const newMachine = () => new Adder();
/** Settings with which a few commands fill a segment. */
const SHORT = { newMachine, segmentBytes: 1_000 };

/** Returns a cluster whose replicas have all applied the given number of commands. */
async function newCluster(commands = 0, size = 3, quiesceAfterMs = 1_000) {
  const made = await withLeader(size, { newMachine, quiesceAfterMs });
  if (commands > 0) await put(made.cluster, made.leader, commands);
  await made.cluster.untilCaughtUp();
  return made;
}

function propose(cluster: TestCluster, node: Node, bytes = 1) {
  return cluster.replica(node).propose(new Uint8Array(bytes));
}

async function put(cluster: TestCluster, node: Node, count = 1): Promise<unknown> {
  const proposals = Array.from({ length: count }, () => propose(cluster, node));
  return (await cluster.settle(Promise.all(proposals))).at(-1)!.response;
}

/** Corrupts the state of `wrong` and has the leader apply one more command. */
async function diverge(cluster: TestCluster, wrong: Node): Promise<void> {
  adder(cluster, wrong).sum += 1;
  await put(cluster, cluster.leader()!);
}

function untilUnconfirmed(cluster: TestCluster, leader: Node): Promise<void> {
  return cluster.until("they disagree", () => cluster.replica(leader).divergence.isUnconfirmed);
}

function trimmedBeyond(cluster: TestCluster, index: number): Promise<void> {
  const isTrimmed = () => cluster.every(({ store }) => store.firstIndex() > index);
  return cluster.until("all logs begin further on", isTrimmed);
}

/** Waits until a node has failed with `diverged` and returns the message. */
async function stopped(cluster: TestCluster, node: Node, withinMs = 3_000): Promise<string> {
  const untilMs = cluster.nowMs + withinMs;
  await cluster.scheduler.runUntil(untilMs, () => node.fatal !== null);
  const { fatal } = node;
  node.fatal = null;
  assert(fatal instanceof TrilogError, `${node.id} has not stopped`);
  assertEquals(fatal.code, "diverged");
  cluster.kill(node);
  return fatal.message;
}

Deno.test("a follower whose state has diverged stops and names the replicas that agree", async () => {
  const { cluster, leader, others: [wrong, right] } = await newCluster(1);
  await diverge(cluster, wrong);
  const message = await stopped(cluster, wrong);
  const names = [leader.id, right.id].sort().join(", ");
  const state = `the local state after entry 3 differs from that of ${names}, which agree`;
  assertEquals(message, `Cannot continue serving g: ${state}`);
  assertEquals(await put(cluster, leader), 3);
});

Deno.test("a leader whose state has diverged stops, and the others continue with the correct state", async () => {
  const { cluster, leader } = await newCluster(1);
  await diverge(cluster, leader);
  await stopped(cluster, leader);
  assertEquals(await put(cluster, await cluster.elected()), 3);
});

Deno.test("a busy group compares checksums continuously, not only at the end of its log", async () => {
  const { cluster, leader, others: [wrong] } = await newCluster();
  adder(cluster, wrong).sum += 1;
  let busy = true;
  const work = (async () => {
    while (busy) await propose(cluster, leader);
  })();
  await stopped(cluster, wrong, 1_000);
  busy = false;
  await cluster.settle(work);
});

Deno.test("a replica that diverged as a follower answers no client when it is elected", async () => {
  const { cluster, leader, others: [wrong, sound] } = await newCluster(1);
  await cluster.run(3_000);
  adder(cluster, wrong).sum += 1;
  cluster.replica(leader).transferLeadership(wrong.id);
  await cluster.until("it leads", () => cluster.replica(wrong).isLeader);
  const answers: unknown[] = [];
  const replica = cluster.replica(wrong);
  replica.propose(new Uint8Array(1)).then(({ response }) => answers.push(response), () => {});
  replica.readBarrier().then((index) => answers.push(index), () => {});
  await stopped(cluster, wrong);
  assertEquals(answers, []);
  const next = await cluster.elected();
  assert(next === leader || next === sound);
});

Deno.test("a leader that differs from one of two followers answers no client until the third replica decides", async () => {
  const { cluster, leader, others: [wrong, third] } = await newCluster(1);
  cluster.kill(third);
  await diverge(cluster, wrong);
  await cluster.run(2_000);
  let answer: unknown = null;
  propose(cluster, leader).then((applied) => answer = applied.response);
  await cluster.run(2_000);
  assertEquals(answer, null);
  cluster.restart(third);
  await stopped(cluster, wrong);
  await cluster.until("the answer leaves", () => answer !== null);
  assertEquals(answer, 3);
});

Deno.test("a deposed leader sends none of the responses that it held back", async () => {
  const { cluster, leader, others: [other, third] } = await newCluster(1);
  cluster.kill(third);
  const replica = cluster.replica(leader);
  await diverge(cluster, leader);
  await cluster.until("they differ", () => replica.divergence.isDisputed);
  const refused = assertRejects(() => replica.propose(new Uint8Array(1)), TrilogError, "was lost");
  await cluster.run(50);
  assertEquals(replica.appliedIndex, replica.raft.lastIndex);
  const { term } = replica.raft;
  const envelope = { from: other.id, to: leader.id, term: term + 1, round: 1, lastSynced: 0 };
  replica.step({ kind: "message", message: { kind: "heartbeat_response", ...envelope } });
  replica.divergence.tick(Infinity);
  await cluster.run(10);
  await refused;
});

Deno.test("a new leader does not expose its state before it is confirmed", async () => {
  const { cluster, leader, others: [wrong] } = await newCluster();
  await cluster.until(
    "its state is confirmed",
    () => cluster.replica(leader).divergence.mayExposeState,
  );
  adder(cluster, wrong).sum += 1;
  cluster.replica(leader).transferLeadership(wrong.id);
  let shown = false;
  await cluster.scheduler.runUntil(cluster.nowMs + 3_000, () => {
    shown ||= wrong.fatal === null && cluster.replica(wrong).divergence.mayExposeState;
    return wrong.fatal !== null;
  });
  await stopped(cluster, wrong);
  assertEquals(shown, false);
});

Deno.test("if no majority agrees, the leader stops and reports that", async () => {
  const { cluster, leader, others: [other] } = await newCluster(0, 2);
  adder(cluster, other).sum += 1;
  propose(cluster, leader).catch(() => {});
  const message = await stopped(cluster, leader);
  assert(
    message.endsWith(`differs from that of ${other.id}, and no majority agrees on one`),
    message,
  );
});

Deno.test("responses sent before a dispute stand, and the remaining requests are refused", async () => {
  const { cluster, leader } = await newCluster();
  await cluster.run(3_000);
  for (const node of cluster.nodes) if (node !== leader) adder(cluster, node).sum += 1;
  assertEquals(await put(cluster, leader), 1);
  const isNoticed = () => leader.fatal !== null || cluster.replica(leader).divergence.isUnconfirmed;
  await cluster.scheduler.runUntil(cluster.nowMs + 3_000, isNoticed);
  const held = propose(cluster, leader);
  const refused = assertRejects(() => held, TrilogError);
  await stopped(cluster, leader);
  leader.host.stop();
  await refused;
});

Deno.test("replicas that restart or restore a snapshot agree with those that kept running", async () => {
  const { cluster, others: [behind] } = await newCluster();
  cluster.segmentBytes = 2_048;
  cluster.kill(behind);
  cluster.reboot(cluster.running);
  await put(cluster, await cluster.elected(), 600);
  cluster.restart(behind);
  await cluster.untilCaughtUp();
  for (const node of cluster.nodes) {
    cluster.reboot([node]);
    await cluster.untilCaughtUp();
    await put(cluster, await cluster.elected(), 10);
  }
  await cluster.run(3_000);
  assertEquals(cluster.running.length, 3);
});

Deno.test("if voters do not respond, the majority of the responding voters decides", () => {
  const voters = ["a", "b", "c", "d", "e"];
  const membership = { voters, outgoing: [], learners: ["f"], learnersNext: [], nodes: {} };
  const verdict = (own: string, all: Record<string, number>, isLate: boolean) =>
    verdictOn(all[own], new Map(Object.entries(all)), membership, isLate).kind;
  const two = { a: 1, b: 1, c: 2, f: 2 };
  assertEquals([verdict("a", two, false), verdict("a", two, true)], ["open", "right"]);
  assertEquals([verdict("c", two, false), verdict("c", two, true)], ["open", "wrong"]);
  assertEquals(verdict("a", { a: 1, c: 2 }, true), "open");
  assertEquals(verdict("a", { a: 1, b: 1, c: 2, d: 2, e: 3 }, false), "split");
  assertEquals(verdict("f", { a: 1, b: 1, c: 1, f: 2 }, false), "wrong");
});

Deno.test("a quiescent group sends no checksums", async () => {
  const { cluster } = await newCluster(1);
  await cluster.untilQuiescent();
  let sums = 0;
  for (const node of cluster.nodes) {
    before(cluster.replica(node).divergence, "onChecksum", () => sums += 1);
  }
  await cluster.run(30_000);
  assertEquals(sums, 0);
});

Deno.test("a follower with a different state does not quiesce before a quorum has responded", async () => {
  const { cluster, others: [wrong, right] } = await newCluster(0, 3, 200);
  cluster.network.cut(right.id, wrong.id);
  await diverge(cluster, wrong);
  await cluster.run(2_000);
  assertEquals(wrong.fatal, null);
  cluster.network.heal();
  await stopped(cluster, wrong);
});

Deno.test("a follower that returns with a different state is detected before its group quiesces", async () => {
  const { cluster, others: [wrong] } = await newCluster(1);
  await cluster.run(3_000);
  cluster.reboot([wrong]);
  await cluster.until("it has the log", () => cluster.replica(wrong).appliedIndex === 2);
  adder(cluster, wrong).sum += 1;
  await stopped(cluster, wrong);
});

/** Makes nodes ignore checksum queries, as older releases do. */
function ignoreChecksums(cluster: TestCluster, nodes: readonly Node[]): void {
  for (const node of nodes) cluster.replica(node).divergence.onChecksum = () => {};
}

Deno.test("a leader that no member confirms answers after a second, even in an idle group", async () => {
  const { cluster, leader, others: [next, other] } = await newCluster(0, 3, 200);
  await cluster.run(1_000);
  ignoreChecksums(cluster, [leader, other]);
  cluster.replica(leader).transferLeadership(next.id);
  await cluster.until("it leads", () => cluster.replica(next).isLeader);
  await cluster.settle(cluster.replica(next).readBarrier(), 1_500);
  await cluster.until("it rests", () => cluster.replica(next).quiescent);
});

Deno.test("a dispute ends when the differing member is gone and the others ignore checksum queries", async () => {
  const { cluster, leader, others: [wrong, silent] } = await newCluster();
  ignoreChecksums(cluster, [silent]);
  await diverge(cluster, wrong);
  await untilUnconfirmed(cluster, leader);
  cluster.kill(wrong);
  // Each held response belongs to a different entry, for which the leader computes a checksum.
  const held: Promise<unknown>[] = [];
  for (let round = 0; round < 60; round += 1) {
    held.push(propose(cluster, leader));
    await cluster.run(100);
  }
  assertEquals((await cluster.settle(Promise.all(held))).length, 60);
});

/** Keeps the third of three replicas down while the others extend and trim their logs. */
async function withOneBehind() {
  const { cluster, leader, others } = await withLeader(3, SHORT);
  await cluster.untilCaughtUp();
  cluster.kill(others[1]);
  await putLong(cluster, leader);
  await trimmedBeyond(cluster, 10);
  return { cluster, leader, others };
}

/** Writes 100 commands of 50 bytes, which fill several segments. */
async function putLong(cluster: TestCluster, node: Node): Promise<void> {
  for (let count = 0; count < 100; count += 1) await cluster.settle(propose(cluster, node, 50));
}

for (const leads of ["right", "wrong"] as const) {
  Deno.test(`the third replica decides even if it is behind the start of the others' logs: a ${leads} leader`, async () => {
    const { cluster, leader, others: [other, behind] } = await withOneBehind();
    const [right, wrong] = leads === "right" ? [leader, other] : [other, leader];
    adder(cluster, wrong).sum += 1;
    propose(cluster, leader).catch(() => {});
    await untilUnconfirmed(cluster, leader);
    cluster.restart(behind);
    await stopped(cluster, wrong, 10_000);
    await cluster.untilCaughtUp();
    assertEquals([right, behind].map((node) => adder(cluster, node).sum), [5_001, 5_001]);
    assertEquals(await put(cluster, await cluster.elected()), 5_002);
  });
}

Deno.test("no log is trimmed to a state that others contradict", async () => {
  const { cluster, leader, others: [wrong, behind] } = await withOneBehind();
  const begins = (node: Node) => cluster.replica(node).store.firstIndex();
  adder(cluster, wrong).sum += 1;
  const last = cluster.replica(leader).appliedIndex;
  const held: Promise<unknown>[] = [];
  for (let round = 0; round < 100; round += 1) {
    held.push(propose(cluster, leader, 50));
    await cluster.run(50);
  }
  assert(cluster.replica(wrong).appliedIndex >= last + 100, "they go on");
  for (const node of [leader, wrong]) assert(begins(node) <= last + 1, `at ${begins(node)}`);
  cluster.restart(behind);
  await stopped(cluster, wrong, 10_000);
  await cluster.settle(Promise.all(held));
  // A trim that was blocked by a snapshot transfer happens with the next checkpoint.
  await putLong(cluster, leader);
  await cluster.until("its log begins further on", () => begins(leader) > last + 1);
});

Deno.test("a trim stops at the last confirmed state and continues when members respond again", async () => {
  const { cluster, leader, others } = await withLeader(3, { ...SHORT, compaction: "manual" });
  const replica = cluster.replica(leader);
  const trim = async () => {
    await putLong(cluster, leader);
    await cluster.untilCaughtUp();
    const base = replica.checkpoints.list().at(-1)!;
    replica.trimTo(base);
    await cluster.run(2_000);
    return [replica.store.firstIndex() - 1, base.last.index];
  };
  const [first, wanted] = await trim();
  assertEquals(first, wanted);
  const answers = others.map((node) => cluster.replica(node).divergence.onChecksum);
  ignoreChecksums(cluster, others);
  const [still, later] = await trim();
  assert(first <= still && still < later, `the log begins after ${still}, before ${later}`);
  others.forEach((node, at) => cluster.replica(node).divergence.onChecksum = answers[at]);
  await cluster.until("it goes on", () => replica.store.firstIndex() - 1 === later);
});

/**
 * Fills the disks of some followers with a burst of commands, so that they must free space by
 * trimming.
 */
async function trimsWhenFull(followers: number, commandBytes: number): Promise<void> {
  const settings = { newMachine, segmentBytes: 5 * commandBytes, compaction: "manual" } as const;
  const { cluster, leader, others } = await withLeader(3, settings);
  const full = others.slice(0, followers);
  for (let count = 0; count < 40; count += 1) {
    if (count === 30) { for (const node of full) node.disk.fill(0); }
    propose(cluster, leader, commandBytes).catch(() => {});
    await cluster.run(10);
  }
  for (const replica of full.map((node) => cluster.replica(node))) {
    assert(replica.diskFull);
    const base = replica.checkpoints.list()[1];
    replica.trimTo(base);
    await cluster.until("it has room", () => replica.store.firstIndex() > base.last.index);
  }
}

Deno.test("two followers with full disks have their states confirmed, though nothing commits", () =>
  trimsWhenFull(2, 1_000));

Deno.test("a follower with a full disk has its state confirmed by members that are further ahead", () =>
  trimsWhenFull(1, 200_000));

Deno.test("after a restart, the next trim asks again for the confirmation that was pending", async () => {
  const { cluster, leader } = await withLeader(3, SHORT);
  ignoreChecksums(cluster, cluster.nodes);
  await putLong(cluster, leader);
  await cluster.untilCaughtUp();
  for (const node of cluster.nodes) {
    assertEquals(cluster.replica(node).store.firstIndex(), 1);
    cluster.reboot([node]);
  }
  await putLong(cluster, await cluster.elected());
  await trimmedBeyond(cluster, 100);
});

Deno.test("a trim of each of five replicas waits for a quorum that has the state", async () => {
  const { cluster, leader } = await withLeader(5, SHORT);
  await putLong(cluster, leader);
  await trimmedBeyond(cluster, 10);
});

Deno.test("two replicas that differ wait for the third however long it is down", async () => {
  const { cluster, leader, others: [wrong, third] } = await newCluster();
  cluster.kill(third);
  await diverge(cluster, wrong);
  await untilUnconfirmed(cluster, leader);
  const held = propose(cluster, leader);
  await cluster.run(60_000);
  cluster.restart(third);
  await stopped(cluster, wrong);
  assertEquals((await cluster.settle(held)).response, 2);
});

Deno.test("a paused leader reads the others' responses before it decides a dispute", async () => {
  const { cluster, leader, others: [wrong, late] } = await newCluster();
  late.process.pause();
  await diverge(cluster, wrong);
  await untilUnconfirmed(cluster, leader);
  leader.process.pause();
  await cluster.run(100);
  late.process.resume();
  await stopped(cluster, wrong);
  await cluster.run(6_000);
  leader.process.resume();
  await cluster.run(1_000);
  assertEquals(cluster.running.length, 2);
  assertEquals(await put(cluster, await cluster.elected()), 2);
});
