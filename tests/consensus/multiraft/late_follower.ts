/**
 * This module builds clusters with small segments, in which a follower is behind the start of the
 * others' logs.
 */

import { assert } from "@std/assert";
import type { DiskFile } from "../../../lib/consensus/storage/disks/disk.ts";
import { onOpened } from "../storage/hooks.ts";
import { type Node, type TestCluster, withLeader } from "./cluster.ts";

export const SEGMENT_BYTES = 4_096;
export const BIG = "x".repeat(500);

export function smallSegments(size: number) {
  return withLeader(size, { segmentBytes: SEGMENT_BYTES });
}

/** Writes the commands numbered [from, to). A few of them fill a segment. */
export async function putBig(cluster: TestCluster, node: Node, from: number, to: number) {
  for (let at = from; at < to; at += 1) await cluster.put(node, BIG + at);
}

/** Returns a cluster whose node `late` is behind the start of the others' logs. */
export async function withLateFollower() {
  const { cluster, leader, others: [late] } = await smallSegments(3);
  cluster.kill(late);
  await putBig(cluster, leader, 0, 52);
  // These make a snapshot of several chunks.
  for (let at = 0; at < 8; at += 1) await cluster.put(leader, "y".repeat(600_000));
  assert(cluster.replica(leader).store.firstIndex() > 20, "the log was trimmed");
  return { cluster, leader, late };
}

/**
 * Calls `prepare` with each snapshot file that a node creates. Returns a function that removes the
 * hook.
 */
export function onSnapshotFile({ disk }: Node, prepare: (file: DiskFile) => void): () => void {
  return onOpened(disk, ".snapshot.", (file, _, mode) => mode === "create" && prepare(file));
}

/** Makes reads of new snapshot files return wrong bytes from position `from` on. */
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

/** Whether a node has a partially received snapshot file. */
export function isReceivingSnapshot(node: Node): boolean {
  return node.disk.list("g0").some((name) => name.includes(".snapshot."));
}
