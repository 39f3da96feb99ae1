/** Clusters with small segments, in which a follower lacks more than the logs of the others hold. */

import { assert } from "@std/assert";
import type { DiskFile } from "../../../lib/consensus/storage/disk.ts";
import { onOpened } from "../storage/hooks.ts";
import { type Node, type TestCluster, withLeader } from "./cluster.ts";

export const SEGMENT_BYTES = 4_096;
export const BIG = "x".repeat(500);

export function smallSegments(size: number) {
  return withLeader(size, { segmentBytes: SEGMENT_BYTES });
}

/** Puts the commands with the numbers in [from, to), of which a segment holds a few. */
export async function putBig(cluster: TestCluster, node: Node, from: number, to: number) {
  for (let at = from; at < to; at += 1) await cluster.put(node, BIG + at);
}

/** A cluster whose node `late` lacks more than the others' logs hold. */
export async function withLateFollower() {
  const { cluster, leader, others: [late] } = await smallSegments(3);
  cluster.kill(late);
  await putBig(cluster, leader, 0, 52);
  // These make a snapshot of several chunks.
  for (let at = 0; at < 8; at += 1) await cluster.put(leader, "y".repeat(600_000));
  assert(cluster.replica(leader).store.firstIndex() > 20, "the log was trimmed");
  return { cluster, leader, late };
}

/** Gives `prepare` each snapshot file that a node begins to write. The result ends that. */
export function onSnapshotFile({ disk }: Node, prepare: (file: DiskFile) => void): () => void {
  return onOpened(disk, ".snapshot.", (file, _, mode) => mode === "create" && prepare(file));
}

/** The disk gives back other bytes of new snapshots than it took, from position `from` on. */
export function garbleSnapshots(node: Node, from: number) {
  const end = onSnapshotFile(node, (file) => {
    const readAt = file.readAt.bind(file);
    file.readAt = (position, into) => {
      const count = readAt(position, into);
      if (position >= from) into[into.length - 1] ^= 1;
      garbled.reads += 1;
      return count;
    };
  });
  const garbled = { reads: 0, end };
  return garbled;
}

/** The file of a snapshot that a node is being sent. */
export function arriving(node: Node): boolean {
  return node.disk.list("g0").some((name) => name.includes(".snapshot."));
}
