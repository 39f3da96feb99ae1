/**
 * These tests check that a replica with corruption that needs a rebuild keeps voting for as long as
 * the other members have no quorum without it.
 */

import { assert, assertEquals } from "@std/assert";
import { onOpened } from "../storage/hooks.ts";
import { type Node, type TestCluster, withLeader } from "./cluster.ts";
import { putBig } from "./late_follower.ts";

/** Returns a cluster that has lost one of its three voters for good. */
async function withLostVoter() {
  const settings = { segmentBytes: 8 * 1024, compaction: "manual" } as const;
  const { cluster, leader, others: [intact, lost] } = await withLeader(3, settings);
  await putBig(cluster, leader, 0, 120);
  await cluster.untilCaughtUp();
  for (const node of [leader, intact]) {
    const { checkpoints } = cluster.replica(node);
    checkpoints.trimTo(checkpoints.list()[0]);
  }
  cluster.kill(lost);
  await cluster.run(3_000);
  const addLearner = async () => {
    const learner = cluster.add("n4");
    const { voters, nodes } = cluster.membership;
    const added = { ...nodes, [learner.id]: { name: "n4", address: learner.address } };
    const target = { voters, learners: [learner.id], nodes: added };
    await cluster.settle(cluster.replica(await cluster.elected()).changeMembers(target));
  };
  return { cluster, leader, intact, lost, addLearner };
}

/**
 * Makes one sector of a segment unreadable, from the next time that the file is opened. Returns a
 * function that makes it readable again.
 */
function breakSector({ disk }: Node, segment = 0): () => void {
  const { path } = disk.durableFiles().filter(({ path }) => path.endsWith(".segment"))[segment];
  let isBroken = true;
  onOpened(disk, path, (file) => {
    const readAt = file.readAt.bind(file);
    file.readAt = (position, into) => {
      const isInRange = position < 5_120 && position + into.length > 4_608;
      if (isBroken && isInRange) throw new Error("Input/output error");
      return readAt(position, into);
    };
  });
  return () => isBroken = false;
}

/** Lets a running replica find an unreadable sector. Returns the result of `breakSector`. */
function findBrokenSector(cluster: TestCluster, node: Node, segment = 0): () => void {
  const { store, repair } = cluster.replica(node);
  // Reading the later segments closes the earlier ones.
  for (const { first } of store.segmentStarts()) store.read(first, 1);
  const restore = breakSector(node, segment);
  const [{ first }, next] = store.segmentStarts().slice(segment);
  for (let index = first; index < next.first; index += 1) repair.read(index, 1);
  assert(repair.isInProgress);
  return restore;
}

Deno.test("a leader with a corrupt base lets another voter send its snapshot to a replacement", async () => {
  const { cluster, leader, addLearner } = await withLostVoter();
  const base = leader.disk.durableFiles().find(({ path }) => path.endsWith(".snapshot"))!;
  leader.disk.corrupt(base.path, base.sizeBytes - 100, 0xff);
  await addLearner();
  await cluster.untilCaughtUp();
  assertEquals(leader.fatal, null);
});

Deno.test("a voter with an unreadable sector fails only when the others have a quorum", async () => {
  const { cluster, leader, intact, lost, addLearner } = await withLostVoter();
  for (const node of [leader, intact]) cluster.kill(node);
  for (const node of [leader, intact]) cluster.restart(node);
  const damaged = await cluster.elected();
  await cluster.run(3_000);
  // Reading the later segments closes the oldest one.
  const { store } = cluster.replica(damaged);
  for (const { first } of store.segmentStarts()) store.read(first, 1);
  breakSector(damaged);
  await addLearner();
  await cluster.untilCaughtUp();
  await putBig(cluster, await cluster.elected(), 0, 1);
  assertEquals([damaged.fatal, cluster.replica(damaged).repair.isInProgress], [null, true]);
  cluster.restart(lost);
  await cluster.scheduler.runUntil(cluster.nowMs + 5_000, () => damaged.fatal !== null);
  assertEquals(damaged.fatal?.code, "corrupt");
});

Deno.test("a voter that has just started does not count on members that it has never heard", async () => {
  const { cluster, intact } = await withLostVoter();
  cluster.reboot([intact]);
  findBrokenSector(cluster, intact);
  await cluster.run(3_000);
});

Deno.test("a leader that has just started keeps its vote despite a corrupt base", async () => {
  const { cluster, leader, intact, addLearner } = await withLostVoter();
  cluster.network.cut(leader.id, "n4");
  await addLearner();
  // The longer log decides which of the two restarted voters leads.
  cluster.kill(intact);
  cluster.replica(leader).propose(new Uint8Array(1)).catch(() => {});
  await cluster.run(100);
  cluster.kill(leader);
  const base = leader.disk.durableFiles().find(({ path }) => path.endsWith(".snapshot"))!;
  leader.disk.corrupt(base.path, base.sizeBytes - 100, 0xff);
  cluster.network.heal();
  for (const node of [leader, intact]) cluster.restart(node);
  await cluster.untilCaughtUp();
});

Deno.test("of two damaged voters, only one gives up its vote when the third returns", async () => {
  const { cluster, leader, intact, lost } = await withLostVoter();
  findBrokenSector(cluster, leader, 0);
  findBrokenSector(cluster, intact, 1);
  await cluster.run(2_000);
  const failed: string[] = [];
  cluster.restart(lost);
  for (const endMs = cluster.nowMs + 5_000; cluster.nowMs < endMs;) {
    await cluster.scheduler.runUntil(cluster.nowMs + 50);
    for (const node of cluster.nodes.filter(({ fatal }) => fatal !== null)) {
      failed.push(node.fatal.code);
      // A broker keeps running, and reports that it has no such replica.
      cluster.kill(node);
      node.fatal = null;
      cluster.restart(node);
      node.host.close("g");
      cluster.open(node, "other");
    }
  }
  assertEquals(failed, ["corrupt"]);
});

Deno.test("a voter that the group needs recovers when its sector is readable again", async () => {
  const { cluster, intact, lost } = await withLostVoter();
  const restore = findBrokenSector(cluster, intact);
  await cluster.run(2_000);
  restore();
  await cluster.until("the repair ends", () => !cluster.replica(intact).repair.isInProgress);
  cluster.restart(lost);
  await cluster.run(2_000);
});

Deno.test("a damaged voter that leads again transfers the leadership when a read fails", async () => {
  const { cluster, leader: damaged, intact } = await withLostVoter();
  findBrokenSector(cluster, damaged);
  await cluster.run(17_000);
  cluster.replica(intact).transferLeadership(damaged.id);
  await cluster.run(2_000);
  assertEquals(cluster.leader()?.id, damaged.id);
  const { store, repair } = cluster.replica(damaged);
  const [{ first }, next] = store.segmentStarts();
  for (let index = first; index < next.first; index += 1) repair.read(index, 1);
  await cluster.successor(damaged, "g", 2_000);
});
