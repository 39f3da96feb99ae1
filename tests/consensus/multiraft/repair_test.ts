/** A replica whose log has rotted in places goes on, and repairs them from the other replicas. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Compaction } from "../../../lib/consensus/multiraft/checkpoints.ts";
import { type Node, TestCluster, withLeader } from "./cluster.ts";
import { throwsWith } from "../../refusals.ts";
import { before, refuseOpens, Shortage } from "../storage/hooks.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";

/** Several segments, none of which is dropped unasked. */
const KEEPING = { segmentBytes: 8 * 1024, compaction: "manual" } as const;
const VALUE = new Uint8Array(300).fill(7);

async function put(cluster: TestCluster, count: number): Promise<void> {
  const leader = await cluster.elected();
  for (let at = 0; at < count; at += 10) {
    const replica = cluster.replica(leader);
    await cluster.settle(Promise.all(Array.from({ length: 10 }, () => replica.propose(VALUE))));
  }
}

/** A cluster that is level after so many commands. */
async function written(size: number, count: number, settings = {}) {
  const made = await withLeader(size, settings);
  await put(made.cluster, count);
  await made.cluster.level();
  return made;
}

/** Reads for a client each entry that a replica has applied. */
function readAll(replica: Replica): void {
  for (let from = 1; from <= replica.appliedIndex; from += 1) replica.readCommitted(from, 1);
}

/** Damages `bytes` bytes of the oldest segment of a node, behind that part of it. */
function rot(node: Node, bytes: number, part = 0.5): void {
  const [segment] = node.disk.durableFiles().filter(({ path }) => path.endsWith(".segment"));
  const from = Math.floor(segment.sizeBytes * part);
  for (let at = 0; at < bytes; at += 1) node.disk.rot(segment.path, from + at, 0xff);
}

/** A cluster with several segments whose third node lacks most of them; caches are empty. */
async function lagging(size = 3) {
  const { cluster, others } = await withLeader(size, KEEPING);
  const behind = others.slice(0, size >> 1);
  const [third] = behind;
  for (const node of behind) cluster.kill(node);
  await put(cluster, 200);
  await cluster.level();
  cluster.reboot(cluster.running);
  const leader = await cluster.elected();
  return { cluster, third, behind, leader, follower: cluster.others(...behind, leader)[0] };
}

/** Whether every entry of a node's log can be read. */
function isWhole(cluster: TestCluster, node: Node): boolean {
  const { store } = cluster.replica(node);
  try {
    for (let from = store.firstIndex(); from <= store.lastIndex(); from += 1) store.read(from, 1);
    return true;
  } catch (thrown) {
    assert(thrown instanceof TrilogError && thrown.code === "corrupt");
    return false;
  }
}

Deno.test("a leader that meets rot while another catches up repairs it and goes on leading", async () => {
  for (const bytes of [1, 100, 3_000]) {
    const { cluster, third, leader } = await lagging();
    rot(leader, bytes);
    assertEquals(isWhole(cluster, leader), false);
    const { term } = cluster.replica(leader).status();
    cluster.restart(third);
    await put(cluster, 10);
    await cluster.level();
    assertEquals(cluster.leader(), leader);
    assertEquals(cluster.replica(leader).status().term, term);
    assertEquals(cluster.machine(third).applied, 210);
    assert(!cluster.replica(leader).repair.underWay && isWhole(cluster, leader));
    // The new segment is durable.
    cluster.reboot([leader], "power");
    await cluster.level();
    assertEquals(isWhole(cluster, leader), true);
  }
});

Deno.test("a follower repairs what it cannot read for a client, from its leader", async () => {
  const { cluster, follower } = await lagging();
  rot(follower, 500);
  const replica = cluster.replica(follower);
  throwsWith("unavailable", () => readAll(replica), "are being repaired");
  await cluster.until("it is repaired", () => !replica.repair.underWay);
  readAll(replica);
});

Deno.test("two replicas with rot in the same stretch have all between them, and repair each other", async () => {
  for (const isThirdBack of [false, true]) {
    const { cluster, third, leader, follower } = await lagging();
    for (const [node, part] of [[leader, 0.3], [follower, 0.5], [leader, 0.7]] as const) {
      rot(node, 1, part);
      assertEquals(isWhole(cluster, node), false);
    }
    if (isThirdBack) cluster.restart(third);
    await cluster.until("both are whole", () => {
      for (const node of [leader, follower]) {
        for (let from = 1; from < 30; from += 1) cluster.replica(node).repair.read(from, 1);
      }
      return isWhole(cluster, leader) && isWhole(cluster, follower);
    });
    await cluster.level();
  }
});

Deno.test("rot that only a silent member could mend waits for it, and serves what is whole", async () => {
  const { cluster, third, leader, follower: second } = await lagging();
  cluster.restart(third);
  rot(leader, 100);
  cluster.isolate(leader, [second]);
  await cluster.until("the repair begins", () => cluster.replica(leader).repair.underWay);
  const { firstIndex } = cluster.replica(leader).status();
  assertEquals(cluster.replica(leader).readCommitted(firstIndex, 100).length > 0, true);
  await cluster.run(200);
  assertEquals(cluster.replica(leader).repair.underWay, true);
  cluster.network.heal();
  await cluster.level();
});

/**
 * Five nodes: one is lost, one leads with rot in its log, two lack what has rotted, and the log of
 * the last one, which is not running, begins behind that.
 */
async function rottenLeader() {
  const { cluster, leader, others: [trimmed, lost, ...behind] } = await withLeader(5, KEEPING);
  for (const node of behind) cluster.kill(node);
  await put(cluster, 200);
  const { checkpoints, store } = cluster.replica(trimmed);
  checkpoints.trimTo(checkpoints.list().at(-1)!);
  await cluster.until("its log begins later", () => store.firstIndex() > 100);
  await cluster.level();
  // The lost node never returns. A start empties the caches; the rotted log leads first.
  for (const node of cluster.running) cluster.kill(node);
  for (const node of [leader, ...behind]) cluster.restart(node);
  rot(leader, 100);
  await cluster.until("it leads", () => cluster.replica(leader).isLeader);
  return { cluster, leader, trimmed, lost, behind };
}

Deno.test("a leader hands over where only a log that begins behind the rot can serve the others", async () => {
  const { cluster, trimmed, lost, behind } = await rottenLeader();
  cluster.restart(trimmed);
  await cluster.until("it has handed over", () => cluster.replica(trimmed).isLeader);
  await put(cluster, 10);
  await cluster.level();
  assertEquals(cluster.machine(behind[0]).applied, 210);
  assertEquals(lost.process.alive, false);
});

Deno.test("a leader that can commit nothing for its rot hands over as soon as another can lead", async () => {
  const { cluster, trimmed } = await rottenLeader();
  await cluster.run(18_000);
  cluster.restart(trimmed);
  await cluster.until("it has handed over", () => cluster.replica(trimmed).isLeader, 3_000);
});

Deno.test("a leader that could not give a follower rotted entries gives it later ones in its next term", async () => {
  const { cluster, leader, trimmed, behind } = await rottenLeader();
  cluster.restart(trimmed);
  const areServed = () => behind.every((node) => cluster.replica(node).appliedIndex > 100);
  await cluster.until("the others have a state from behind the rot", areServed);
  cluster.kill(trimmed);
  await put(cluster, 10);
  await cluster.level();
  assertEquals([cluster.leader(), cluster.replica(leader).repair.underWay], [leader, true]);
});

Deno.test("rot of which no member has a copy ends the replica", async () => {
  const { cluster } = await written(3, 200, KEEPING);
  const nodes = cluster.running;
  for (const node of nodes) rot(node, 100);
  const [node] = nodes;
  const replica = cluster.replica(node);
  throwsWith("unavailable", () => readAll(replica));
  const ended = () => nodes.some(({ fatal }) => fatal !== null);
  assert(await cluster.scheduler.runUntil(cluster.nowMs + 10_000, ended));
  for (const { fatal } of nodes) {
    if (fatal !== null) assertEquals((fatal as TrilogError).code, "corrupt");
  }
});

Deno.test("rot of which no member has a copy ends no replica that has a later state", async () => {
  const { cluster, leader } = await written(3, 100, { ...KEEPING, compaction: "previous" });
  for (const node of cluster.running) rot(node, 100);
  const replica = cluster.replica(leader);
  const { first } = replica.store.segmentStarts()[0];
  const damaged = first + replica.store.read(first, Infinity).length;
  assertEquals(replica.repair.read(damaged, 1), null);
  await cluster.until("it is dropped", () => replica.store.firstIndex() > damaged);
  await cluster.until("the repair ends", () => !replica.repair.underWay);
  await put(cluster, 10);
  await cluster.level();
});

Deno.test("rot in a closed segment that nothing asks for is found and repaired in the background", async () => {
  const { cluster } = await written(3, 200, KEEPING);
  // The pass after the start may be over: each node's next one begins with its next start.
  for (const node of cluster.running) {
    cluster.kill(node);
    rot(node, node === cluster.nodes[1] ? 700 : 0);
    cluster.restart(node);
  }
  const [, damaged] = cluster.nodes;
  assertEquals(isWhole(cluster, damaged), false);
  await cluster.until("it is whole", () => isWhole(cluster, damaged));
});

Deno.test("a lone replica reports rot in its closed segments and goes on", async () => {
  const { cluster, leader: node } = await written(1, 200, KEEPING);
  cluster.kill(node);
  rot(node, 100);
  cluster.restart(node);
  await cluster.elected();
  await cluster.run(2_000);
  assertEquals(isWhole(cluster, node), false);
  await put(cluster, 10);
});

/** A lone node with 200 commands, and empty caches. */
async function lone(compaction: Compaction) {
  const { cluster, leader: node } = await written(1, 200, { ...KEEPING, compaction });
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

Deno.test("a lone voter with rot that a learner cannot mend goes on", async () => {
  const { cluster, node } = await lone("manual");
  rot(node, 100);
  const { repair } = cluster.replica(node);
  await addLearner(cluster, node);
  await cluster.until("it meets the rot", () => repair.underWay);
  await cluster.run(2_000);
  await put(cluster, 10);
  assertEquals([cluster.machine(node).applied, repair.underWay], [210, true]);
});

Deno.test("a lone voter whose oldest state has rotted gives a learner a later one", async () => {
  const { cluster, node } = await lone("previous");
  const [oldest, ...later] = node.disk.durableFiles()
    .filter(({ path }) => path.endsWith(".snapshot"));
  assert(later.length > 0);
  node.disk.rot(oldest.path, 200, 0xff);
  await addLearner(cluster, node);
  await cluster.level();
  assertEquals(node.disk.exists(oldest.path), false);
});

Deno.test("entries of another term mend nothing", async () => {
  const { cluster, leader, follower } = await lagging();
  rot(follower, 500);
  cluster.isolate(follower);
  const { repair, appliedIndex, store } = cluster.replica(follower);
  for (let from = 1; from <= appliedIndex && !repair.underWay; from += 1) repair.read(from, 1);
  await cluster.until("the damage is located", () => repair["damage"] !== null);
  const { first, last } = repair["damage"]!;
  const entries = cluster.replica(leader).store.read(first, 100_000)
    .filter(({ index }) => index <= last);
  repair.take(leader.id, first, entries.map((entry) => ({ ...entry, term: entry.term + 1 })));
  assertThrows(() => store.read(first, 1), TrilogError);
  repair.take(leader.id, first, entries);
  assertEquals(store.read(first, 100_000).slice(0, entries.length), entries);
});

Deno.test("a repair that has no room to close the newest segment waits for it", async () => {
  const { cluster, others: [follower] } = await written(3, 30);
  rot(follower, 100);
  const replica = cluster.replica(follower);
  follower.disk.remove("g0/reserve");
  follower.disk.fill(0);
  assertThrows(() => readAll(replica), TrilogError, "are being repaired");
  await cluster.run(2_000);
  assertEquals(replica.repair.underWay, true);
  follower.disk.setCapacity(null);
  await cluster.until("it is repaired", () => !replica.repair.underWay);
  readAll(replica);
});

Deno.test("a leader that has no room for a repaired segment hands over, and repairs it later", async () => {
  const { cluster, third, leader } = await lagging();
  rot(leader, 100);
  leader.disk.fill(4_000);
  cluster.restart(third);
  await cluster.until("the third has it all", () => cluster.machine(third).applied === 200);
  assertEquals(cluster.replica(leader).repair.underWay, true);
  leader.disk.setCapacity(null);
  await cluster.until("it is whole", () => isWhole(cluster, leader));
});

Deno.test("a process that may open no more files reads closed segments later, and finds their rot", async () => {
  const { cluster, third, follower: node } = await lagging();
  cluster.restart(third);
  cluster.kill(node);
  rot(node, 100);
  cluster.restart(node);
  const shortage = refuseOpens(node.disk, "read", ".segment");
  await cluster.run(1_000);
  assert(shortage.refused > 1, "it tries again");
  shortage.isOn = false;
  await cluster.until("the rot is found and repaired", () => isWhole(cluster, node));
});

Deno.test("reads that found no descriptor are repeated by one timer, however many turns pass", async () => {
  const { cluster, behind, leader } = await lagging(5);
  const replica = cluster.replica(leader);
  // The pass over the closed segments is over by then.
  await cluster.run(1_000);
  const shortage = new Shortage(true);
  before(replica.store, "read", () => shortage.strike("open", "a.segment"));
  for (const node of behind) cluster.restart(node);
  await cluster.until("both reads are refused", () => shortage.refused === 2);
  for (let turn = 0; turn < 100; turn += 1) replica.process();
  assertEquals(shortage.refused, 2);
  await cluster.run(500);
  assertEquals(shortage.refused, 6);
  shortage.isOn = false;
  await cluster.level();
});

/** A leader that was cut off with entries that no other node has, some of which have rotted since. */
async function withRottenTail(count = 20) {
  const { cluster, leader: deposed, others } = await written(3, 10);
  cluster.isolate(deposed);
  const replica = cluster.replica(deposed);
  const first = replica.raft.lastIndex + 1;
  for (let at = 0; at < 20; at += 1) replica.propose(VALUE).catch(() => {});
  await cluster.successor(deposed);
  await put(cluster, count);
  const [{ path, sizeBytes }] = deposed.disk.durableFiles()
    .filter(({ path }) => path.endsWith(".segment"));
  for (let at = 1; at < 5_000; at += 1) deposed.disk.rot(path, sizeBytes - at, 0xff);
  const damaged = first + replica.store.read(first, Infinity).length;
  return { cluster, deposed, others, replica, damaged };
}

Deno.test("rot in entries that are not committed, and that no other member has, ends no follower", async () => {
  // The others have other entries there, or none at all.
  for (const count of [20, 0]) {
    const { cluster, deposed, others, replica, damaged } = await withRottenTail(count);
    assertEquals(replica.repair.read(damaged, 1), null);
    await cluster.run(10);
    const entries = cluster.replica(others[0]).store.read(damaged, 1);
    assertEquals(entries.length > 0, count > 0);
    for (const { id } of others) replica.repair.take(id, damaged, entries);
    cluster.network.heal();
    await cluster.level();
    await cluster.until("it is whole", () => !replica.repair.underWay && isWhole(cluster, deposed));
  }
});

Deno.test("rot in entries that were dropped since, by all members, ends no replica", async () => {
  const { cluster, leader: node, others } = await written(3, 200, KEEPING);
  rot(node, 300);
  const replica = cluster.replica(node);
  const damaged = 1 + replica.store.read(1, Infinity).length;
  for (const other of others) cluster.network.cut(other.id, node.id);
  assertEquals(replica.repair.read(damaged, 1), null);
  await cluster.run(10);
  replica.trimTo(replica.checkpoints.list().at(-1)!);
  await cluster.until("they are dropped", () => replica.store.firstIndex() > damaged);
  for (const { id } of others) replica.repair.take(id, damaged, []);
  assertEquals(replica.repair.underWay, false);
});

Deno.test("rot in entries that are replaced when the disk has room ends no replica", async () => {
  const { cluster, deposed, replica, damaged } = await withRottenTail();
  deposed.disk.fill(0);
  cluster.network.heal();
  const wait = () => replica.diskFull && replica.raft.commitIndex > damaged;
  await cluster.until("the others' entries wait", wait);
  assertEquals(replica.repair.read(damaged, 1), null);
  await cluster.run(1_000);
  deposed.disk.setCapacity(null);
  await cluster.level();
  await cluster.until("it is whole", () => !replica.repair.underWay && isWhole(cluster, deposed));
});

Deno.test("a disk that fails while closed segments are read in the background ends the process in order", async () => {
  const cluster = new TestCluster(1, ["g"], 1, KEEPING);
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

Deno.test("damage without entries is mended later where the disk has no room for it now", async () => {
  const cluster = new TestCluster(3);
  await put(cluster, 10);
  const { store, repair } = cluster.replica(await cluster.elected());
  const damage = { segment: 1, first: 5, last: 4, given: [] };
  let [isRotten, isFull] = [true, true];
  before(store, "read", () => {
    if (isRotten) throw new TrilogError("corrupt", "Cannot trust the segment");
  });
  store.findDamage = () => damage;
  store.mend = () => {
    if (isFull) throw new TrilogError("disk_full", "Cannot repair the segment: no space left");
    isRotten = false;
    return null;
  };
  assertEquals(repair.read(5, 1), null);
  await cluster.run(1_200);
  assert(repair.underWay);
  isFull = false;
  await cluster.until("it is mended", () => !repair.underWay);
  assertEquals(repair.read(5, 1)!.length, 1);
});
