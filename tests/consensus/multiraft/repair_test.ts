/**
 * These tests check that a replica with corrupt log entries keeps running and repairs them from
 * other replicas.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Compaction } from "../../../lib/consensus/multiraft/snapshots/checkpoints.ts";
import { type Node, TestCluster, withLeader } from "./cluster.ts";
import { throwsWith } from "../../support/refusals.ts";
import { before, refuseOpens, Shortage } from "../storage/hooks.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";

/** Settings that give several segments and never trim them automatically. */
const NO_TRIMMING = { segmentBytes: 8 * 1024, compaction: "manual" } as const;
const VALUE = new Uint8Array(300).fill(7);

async function put(cluster: TestCluster, count: number): Promise<void> {
  const leader = await cluster.elected();
  for (let at = 0; at < count; at += 10) {
    const replica = cluster.replica(leader);
    await cluster.settle(Promise.all(Array.from({ length: 10 }, () => replica.propose(VALUE))));
  }
}

/** Returns a cluster whose replicas have all applied the given number of commands. */
async function written(size: number, count: number, settings = {}) {
  const made = await withLeader(size, settings);
  await put(made.cluster, count);
  await made.cluster.untilCaughtUp();
  return made;
}

/** Reads every applied entry of a replica, as a client would. */
function readAll(replica: Replica): void {
  for (let from = 1; from <= replica.appliedIndex; from += 1) replica.readCommitted(from, 1);
}

/**
 * Corrupts `bytes` bytes of a node's oldest segment, starting at the fraction `part` of its size.
 */
function corruptSegment(node: Node, bytes: number, part = 0.5): void {
  const [segment] = node.disk.durableFiles().filter(({ path }) => path.endsWith(".segment"));
  const from = Math.floor(segment.sizeBytes * part);
  for (let at = 0; at < bytes; at += 1) node.disk.corrupt(segment.path, from + at, 0xff);
}

/**
 * Returns a cluster with several segments and empty caches, in which a minority lacks most
 * segments.
 */
async function lagging(size = 3) {
  const { cluster, others } = await withLeader(size, NO_TRIMMING);
  const behind = others.slice(0, size >> 1);
  const [third] = behind;
  for (const node of behind) cluster.kill(node);
  await put(cluster, 200);
  await cluster.untilCaughtUp();
  cluster.reboot(cluster.running);
  const leader = await cluster.elected();
  return { cluster, third, behind, leader, follower: cluster.others(...behind, leader)[0] };
}

/** Whether every entry of a node's log can be read. */
function isIntact(cluster: TestCluster, node: Node): boolean {
  const { store } = cluster.replica(node);
  try {
    for (let from = store.firstIndex(); from <= store.lastIndex(); from += 1) store.read(from, 1);
    return true;
  } catch (thrown) {
    assert(thrown instanceof TrilogError && thrown.code === "corrupt");
    return false;
  }
}

Deno.test("a leader that finds corruption while a follower catches up repairs it and keeps leading", async () => {
  for (const bytes of [1, 100, 3_000]) {
    const { cluster, third, leader } = await lagging();
    corruptSegment(leader, bytes);
    assertEquals(isIntact(cluster, leader), false);
    const { term } = cluster.replica(leader).status();
    cluster.restart(third);
    await put(cluster, 10);
    await cluster.untilCaughtUp();
    assertEquals(cluster.leader(), leader);
    assertEquals(cluster.replica(leader).status().term, term);
    assertEquals(cluster.machine(third).applied, 210);
    assert(!cluster.replica(leader).repair.isInProgress && isIntact(cluster, leader));
    // The new segment is durable.
    cluster.reboot([leader], "power");
    await cluster.untilCaughtUp();
    assertEquals(isIntact(cluster, leader), true);
  }
});

Deno.test("a follower repairs entries from its leader when a client's read finds them corrupt", async () => {
  const { cluster, follower } = await lagging();
  corruptSegment(follower, 500);
  const replica = cluster.replica(follower);
  throwsWith("unavailable", () => readAll(replica), "are being repaired");
  await cluster.until("it is repaired", () => !replica.repair.isInProgress);
  readAll(replica);
});

Deno.test("two replicas with different corrupt entries in the same range repair each other", async () => {
  for (const isThirdBack of [false, true]) {
    const { cluster, third, leader, follower } = await lagging();
    for (const [node, part] of [[leader, 0.3], [follower, 0.5], [leader, 0.7]] as const) {
      corruptSegment(node, 1, part);
      assertEquals(isIntact(cluster, node), false);
    }
    if (isThirdBack) cluster.restart(third);
    await cluster.until("both are whole", () => {
      for (const node of [leader, follower]) {
        for (let from = 1; from < 30; from += 1) cluster.replica(node).repair.read(from, 1);
      }
      return isIntact(cluster, leader) && isIntact(cluster, follower);
    });
    await cluster.untilCaughtUp();
  }
});

Deno.test("a replica waits for the only member that could repair it, and serves its intact entries", async () => {
  const { cluster, third, leader, follower: second } = await lagging();
  cluster.restart(third);
  corruptSegment(leader, 100);
  cluster.isolate(leader, [second]);
  await cluster.until("the repair begins", () => cluster.replica(leader).repair.isInProgress);
  const { firstIndex } = cluster.replica(leader).status();
  assertEquals(cluster.replica(leader).readCommitted(firstIndex, 100).length > 0, true);
  await cluster.run(200);
  assertEquals(cluster.replica(leader).repair.isInProgress, true);
  cluster.network.heal();
  await cluster.untilCaughtUp();
});

/**
 * Returns five nodes. One is lost, one leads with a corrupt log, two lack the corrupt entries, and
 * the last is down and has trimmed its log past them.
 */
async function corruptLeader() {
  const { cluster, leader, others: [trimmed, lost, ...behind] } = await withLeader(5, NO_TRIMMING);
  for (const node of behind) cluster.kill(node);
  await put(cluster, 200);
  const { checkpoints, store } = cluster.replica(trimmed);
  checkpoints.trimTo(checkpoints.list().at(-1)!);
  await cluster.until("its log begins later", () => store.firstIndex() > 100);
  await cluster.untilCaughtUp();
  // The lost node never returns. A restart empties the caches, and the corrupt node becomes the
  // first leader.
  for (const node of cluster.running) cluster.kill(node);
  for (const node of [leader, ...behind]) cluster.restart(node);
  corruptSegment(leader, 100);
  await cluster.until("it leads", () => cluster.replica(leader).isLeader);
  return { cluster, leader, trimmed, lost, behind };
}

Deno.test("a leader transfers leadership if only a log trimmed past the corruption can serve the others", async () => {
  const { cluster, trimmed, lost, behind } = await corruptLeader();
  cluster.restart(trimmed);
  await cluster.until("it has handed over", () => cluster.replica(trimmed).isLeader);
  await put(cluster, 10);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(behind[0]).applied, 210);
  assertEquals(lost.process.alive, false);
});

Deno.test("a leader that cannot commit because of corruption transfers leadership as soon as another can lead", async () => {
  const { cluster, trimmed } = await corruptLeader();
  await cluster.run(18_000);
  cluster.restart(trimmed);
  await cluster.until("it has handed over", () => cluster.replica(trimmed).isLeader, 3_000);
});

Deno.test("a leader that could not send corrupt entries to a follower sends later ones in its next term", async () => {
  const { cluster, leader, trimmed, behind } = await corruptLeader();
  cluster.restart(trimmed);
  const areServed = () => behind.every((node) => cluster.replica(node).appliedIndex > 100);
  await cluster.until("the others have a state from behind the rot", areServed);
  cluster.kill(trimmed);
  await put(cluster, 10);
  await cluster.untilCaughtUp();
  assertEquals([cluster.leader(), cluster.replica(leader).repair.isInProgress], [leader, true]);
});

Deno.test("a replica fails if no member has its corrupt entries", async () => {
  const { cluster } = await written(3, 200, NO_TRIMMING);
  const nodes = cluster.running;
  for (const node of nodes) corruptSegment(node, 100);
  const [node] = nodes;
  const replica = cluster.replica(node);
  throwsWith("unavailable", () => readAll(replica));
  const ended = () => nodes.some(({ fatal }) => fatal !== null);
  assert(await cluster.scheduler.runUntil(cluster.nowMs + 10_000, ended));
  for (const { fatal } of nodes) {
    if (fatal !== null) assertEquals((fatal as TrilogError).code, "corrupt");
  }
});

Deno.test("a replica survives corrupt entries that no member has if a later checkpoint covers them", async () => {
  const { cluster, leader } = await written(3, 100, { ...NO_TRIMMING, compaction: "previous" });
  for (const node of cluster.running) corruptSegment(node, 100);
  const replica = cluster.replica(leader);
  const { first } = replica.store.segmentStarts()[0];
  const damaged = first + replica.store.read(first, Infinity).length;
  assertEquals(replica.repair.read(damaged, 1), null);
  await cluster.until("it is dropped", () => replica.store.firstIndex() > damaged);
  await cluster.until("the repair ends", () => !replica.repair.isInProgress);
  await put(cluster, 10);
  await cluster.untilCaughtUp();
});

Deno.test("corruption in a closed segment that nobody reads is found and repaired in the background", async () => {
  const { cluster } = await written(3, 200, NO_TRIMMING);
  // The first scrub pass may be over, so each node is restarted to begin another.
  for (const node of cluster.running) {
    cluster.kill(node);
    corruptSegment(node, node === cluster.nodes[1] ? 700 : 0);
    cluster.restart(node);
  }
  const [, damaged] = cluster.nodes;
  assertEquals(isIntact(cluster, damaged), false);
  await cluster.until("it is whole", () => isIntact(cluster, damaged));
});

Deno.test("one scrub pass repairs every corrupt segment of a log", async () => {
  const { cluster, others: [damaged] } = await written(3, 200, NO_TRIMMING);
  cluster.kill(damaged);
  const segments = damaged.disk.durableFiles().filter(({ path }) => path.endsWith(".segment"));
  for (const { path } of segments.slice(0, 3)) damaged.disk.corrupt(path, 4_000, 0xff);
  cluster.restart(damaged);
  await cluster.until("it is whole", () => isIntact(cluster, damaged));
});

Deno.test("a single replica reports corruption in its closed segments and keeps running", async () => {
  const { cluster, leader: node } = await written(1, 200, NO_TRIMMING);
  cluster.kill(node);
  corruptSegment(node, 100);
  cluster.restart(node);
  await cluster.elected();
  await cluster.run(2_000);
  assertEquals(isIntact(cluster, node), false);
  await put(cluster, 10);
});

/** Returns a single node with 200 commands and empty caches. */
async function singleNode(compaction: Compaction) {
  const { cluster, leader: node } = await written(1, 200, { ...NO_TRIMMING, compaction });
  cluster.reboot([node]);
  await cluster.elected();
  return { cluster, node };
}

async function addLearner(cluster: TestCluster, node: Node): Promise<void> {
  const learner = cluster.add("n2");
  const nodes = { ...cluster.membership.nodes, n2: { name: "n2", address: learner.address } };
  const target = { voters: [node.id], learners: [learner.id], nodes };
  await cluster.settle(cluster.replica(node).changeMembers(target));
}

Deno.test("a single voter keeps running with corruption that a learner cannot repair", async () => {
  const { cluster, node } = await singleNode("manual");
  corruptSegment(node, 100);
  const { repair } = cluster.replica(node);
  await addLearner(cluster, node);
  await cluster.until("it meets the rot", () => repair.isInProgress);
  await cluster.run(2_000);
  await put(cluster, 10);
  assertEquals([cluster.machine(node).applied, repair.isInProgress], [210, true]);
});

Deno.test("a single voter whose oldest checkpoint is corrupt sends a learner a later one", async () => {
  const { cluster, node } = await singleNode("previous");
  const [oldest, ...later] = node.disk.durableFiles()
    .filter(({ path }) => path.endsWith(".snapshot"));
  assert(later.length > 0);
  node.disk.corrupt(oldest.path, 200, 0xff);
  await addLearner(cluster, node);
  await cluster.untilCaughtUp();
  assertEquals(node.disk.exists(oldest.path), false);
});

Deno.test("entries of another term are not used for a repair", async () => {
  const { cluster, leader, follower } = await lagging();
  corruptSegment(follower, 500);
  cluster.isolate(follower);
  const { repair, appliedIndex, store } = cluster.replica(follower);
  for (let from = 1; from <= appliedIndex && !repair.isInProgress; from += 1) repair.read(from, 1);
  await cluster.until("the damage is located", () => repair["damage"] !== null);
  const { first, last } = repair["damage"]!;
  const entries = cluster.replica(leader).store.read(first, 100_000)
    .filter(({ index }) => index <= last);
  repair.onEntries(leader.id, first, entries.map((entry) => ({ ...entry, term: entry.term + 1 })));
  assertThrows(() => store.read(first, 1), TrilogError);
  repair.onEntries(leader.id, first, entries);
  assertEquals(store.read(first, 100_000).slice(0, entries.length), entries);
});

Deno.test("a repair waits for the disk space that it needs to close the newest segment", async () => {
  const { cluster, others: [follower] } = await written(3, 30);
  corruptSegment(follower, 100);
  const replica = cluster.replica(follower);
  follower.disk.remove("g0/reserve");
  follower.disk.fill(0);
  assertThrows(() => readAll(replica), TrilogError, "are being repaired");
  await cluster.run(2_000);
  assertEquals(replica.repair.isInProgress, true);
  follower.disk.setCapacity(null);
  await cluster.until("it is repaired", () => !replica.repair.isInProgress);
  readAll(replica);
});

Deno.test("a leader without space for a repaired segment transfers leadership and repairs it later", async () => {
  const { cluster, third, leader } = await lagging();
  corruptSegment(leader, 100);
  leader.disk.fill(4_000);
  cluster.restart(third);
  await cluster.until("the third has it all", () => cluster.machine(third).applied === 200);
  assertEquals(cluster.replica(leader).repair.isInProgress, true);
  leader.disk.setCapacity(null);
  await cluster.until("it is whole", () => isIntact(cluster, leader));
});

Deno.test("a process that is out of descriptors scrubs closed segments later and finds their corruption", async () => {
  const { cluster, third, follower: node } = await lagging();
  cluster.restart(third);
  cluster.kill(node);
  corruptSegment(node, 100);
  cluster.restart(node);
  const shortage = refuseOpens(node.disk, "read", ".segment");
  await cluster.run(1_000);
  assert(shortage.refused > 1, "it tries again");
  shortage.isOn = false;
  await cluster.until("the rot is found and repaired", () => isIntact(cluster, node));
});

Deno.test("reads that found no free descriptor are retried by one timer, however many turns pass", async () => {
  const { cluster, behind, leader } = await lagging(5);
  const replica = cluster.replica(leader);
  // The scrub pass is over by then.
  await cluster.run(1_000);
  const shortage = new Shortage(true);
  before(replica.store, "read", () => shortage.failIfActive("open", "a.segment"));
  for (const node of behind) cluster.restart(node);
  await cluster.until("both reads are refused", () => shortage.refused === 2);
  for (let turn = 0; turn < 100; turn += 1) replica.process();
  assertEquals(shortage.refused, 2);
  await cluster.run(500);
  assertEquals(shortage.refused, 6);
  shortage.isOn = false;
  await cluster.untilCaughtUp();
});

/** Returns a partitioned leader with entries that no other node has, some of which are corrupt. */
async function withCorruptTail(count = 20) {
  const { cluster, leader: deposed, others } = await written(3, 10);
  cluster.isolate(deposed);
  const replica = cluster.replica(deposed);
  const first = replica.raft.lastIndex + 1;
  for (let at = 0; at < 20; at += 1) replica.propose(VALUE).catch(() => {});
  await cluster.successor(deposed);
  await put(cluster, count);
  const [{ path, sizeBytes }] = deposed.disk.durableFiles()
    .filter(({ path }) => path.endsWith(".segment"));
  for (let at = 1; at < 5_000; at += 1) deposed.disk.corrupt(path, sizeBytes - at, 0xff);
  const damaged = first + replica.store.read(first, Infinity).length;
  return { cluster, deposed, others, replica, damaged };
}

Deno.test("a follower survives corruption in uncommitted entries that no other member has", async () => {
  // The others have other entries there, or none at all.
  for (const count of [20, 0]) {
    const { cluster, deposed, others, replica, damaged } = await withCorruptTail(count);
    assertEquals(replica.repair.read(damaged, 1), null);
    await cluster.run(10);
    const entries = cluster.replica(others[0]).store.read(damaged, 1);
    assertEquals(entries.length > 0, count > 0);
    for (const { id } of others) replica.repair.onEntries(id, damaged, entries);
    cluster.network.heal();
    await cluster.untilCaughtUp();
    await cluster.until(
      "it is whole",
      () => !replica.repair.isInProgress && isIntact(cluster, deposed),
    );
  }
});

Deno.test("a replica survives corruption in entries that all members have since trimmed", async () => {
  const { cluster, leader: node, others } = await written(3, 200, NO_TRIMMING);
  corruptSegment(node, 300);
  const replica = cluster.replica(node);
  const damaged = 1 + replica.store.read(1, Infinity).length;
  for (const other of others) cluster.network.cut(other.id, node.id);
  assertEquals(replica.repair.read(damaged, 1), null);
  await cluster.run(10);
  replica.trimTo(replica.checkpoints.list().at(-1)!);
  await cluster.until("they are dropped", () => replica.store.firstIndex() > damaged);
  for (const { id } of others) replica.repair.onEntries(id, damaged, []);
  assertEquals(replica.repair.isInProgress, false);
});

Deno.test("a replica survives corruption in entries that will be overwritten once the disk has space", async () => {
  const { cluster, deposed, replica, damaged } = await withCorruptTail();
  deposed.disk.fill(0);
  cluster.network.heal();
  const wait = () => replica.diskFull && replica.raft.commitIndex > damaged;
  await cluster.until("the others' entries wait", wait);
  assertEquals(replica.repair.read(damaged, 1), null);
  await cluster.run(1_000);
  deposed.disk.setCapacity(null);
  await cluster.untilCaughtUp();
  await cluster.until(
    "it is whole",
    () => !replica.repair.isInProgress && isIntact(cluster, deposed),
  );
});

Deno.test("a disk failure during scrubbing ends the process cleanly", async () => {
  const cluster = new TestCluster(1, ["g"], 1, NO_TRIMMING);
  const [node] = cluster.nodes;
  cluster.reboot([node]);
  await put(cluster, 200);
  cluster.reboot([node]);
  const replica = cluster.replica(node);
  before(node.disk, "open", (path, mode) => {
    const isApplied = replica.appliedIndex > 200;
    if (!isApplied || mode !== "read" || !path.endsWith(".segment")) return;
    throw new TrilogError("disk_failed", `Cannot open ${path}: No such file or directory`);
  });
  await cluster.scheduler.runUntil(cluster.nowMs + 1_000);
  assert(node.fatal instanceof TrilogError);
  assertEquals(node.fatal.code, "disk_failed");
});

Deno.test("a corrupt range without entries is repaired later if the disk is full", async () => {
  const cluster = new TestCluster(3);
  await put(cluster, 10);
  const { store, repair } = cluster.replica(await cluster.elected());
  const damage = { segment: 1, first: 5, last: 4, supplied: [] };
  let [isRotten, isFull] = [true, true];
  before(store, "read", () => {
    if (isRotten) throw new TrilogError("corrupt", "Cannot trust the segment");
  });
  store.findDamage = () => damage;
  store.repairWith = () => {
    if (isFull) throw new TrilogError("disk_full", "Cannot repair the segment: no space left");
    isRotten = false;
    return null;
  };
  assertEquals(repair.read(5, 1), null);
  await cluster.run(1_200);
  assert(repair.isInProgress);
  isFull = false;
  await cluster.until("it is mended", () => !repair.isInProgress);
  assertEquals(repair.read(5, 1)!.length, 1);
});
