/**
 * These tests check that a replica with corruption that needs a rebuild keeps voting for as long as
 * the other members have no quorum without it.
 */

import { assertEquals } from "@std/assert";
import { onOpened } from "../storage/hooks.ts";
import { type Node, withLeader } from "./cluster.ts";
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

/** Makes one sector of the oldest segment unreadable, from the next time that the file is opened. */
function breakSector({ disk }: Node): void {
  const { path } = disk.durableFiles().find(({ path }) => path.endsWith(".segment"))!;
  onOpened(disk, path, (file) => {
    const readAt = file.readAt.bind(file);
    file.readAt = (position, into) => {
      if (position < 5_120 && position + into.length > 4_608) throw new Error("Input/output error");
      return readAt(position, into);
    };
  });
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
