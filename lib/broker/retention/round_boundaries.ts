/**
 * This module finds the offsets at which a round of compaction can end. A round copies before it
 * deletes, so on a nearly full disk it must end where its copies still fit.
 */

import { isWorthATrim, type RetainedSegment } from "../../partition/retention_plan.ts";
import type { ServedPartition } from "../served_partition.ts";

/** A segment start at which the log could begin after a round. */
export interface Boundary {
  /** The first offset that the round would not copy. */
  readonly offset: number;
  /** The size of the segments that the round would delete. */
  readonly deletedBytes: number;
}

export interface MeasuredBoundary extends Boundary {
  readonly copiedBytes: number;
}

/** The share of the room that copies may take. The rest is for checkpoints and other entries. */
const SHARE_FOR_COPIES = 7 / 8;
/** A round that is short of space must free at least this share of what it deletes. */
const MIN_FREED_SHARE = 1 / 8;

/** Returns the log's segments in the form that `retentionPlan` takes. */
export function segmentsOf(
  { replica: { checkpoints, store, time } }: ServedPartition,
): RetainedSegment[] {
  const timestamps = new Map(
    checkpoints.list().map((
      { last, timeMs },
    ) => [last.index + 1, time.settledSteps.corrected(timeMs)]),
  );
  return store.segmentStarts().map(({ first, bytes }) => ({
    first,
    bytes,
    previousAppendMs: timestamps.get(first) ?? null,
  }));
}

/**
 * Returns the possible starts of the log up to the offset `limit`. Messages after the start of an
 * open transaction are excluded, because they may still be aborted.
 */
export function boundariesOf(partition: ServedPartition, limit: number): Boundary[] {
  const { machine } = partition;
  const { lowestIndex, stableOffset } = machine;
  const boundaries: Boundary[] = [];
  let deletedBytes = 0;
  for (const { first, bytes, previousAppendMs } of segmentsOf(partition)) {
    // The log can start only at a segment with a checkpoint. The segments before the first message
    // are deleted without a round.
    if (previousAppendMs !== null && first <= lowestIndex) deletedBytes = 0;
    else if (previousAppendMs !== null && isWorthATrim(0, deletedBytes)) {
      const offset = machine.offsetFrom(first);
      if (offset > Math.min(limit, stableOffset)) break;
      boundaries.push({ offset, deletedBytes });
    }
    deletedBytes += bytes;
  }
  return boundaries;
}

/** Returns the number of bytes that a round of this partition may copy now. */
export function roomForCopies({ space }: ServedPartition): number {
  return space.cleanupRoomBytes() * SHARE_FOR_COPIES;
}

/** Returns the space that is still missing for the last round that did not fit, or 0. */
export function missingRoomBytes(partition: ServedPartition): number {
  const { compactionNeedsBytes, space } = partition;
  if (compactionNeedsBytes === 0) return 0;
  const isCompacted = partition.isUntilDone() || partition.compaction() !== null;
  if (!isCompacted || boundariesOf(partition, Infinity).length === 0) return 0;
  return Math.max(0, compactionNeedsBytes - space.cleanupRoomBytes());
}

/**
 * Returns the boundary that frees the most space among those whose copies fit, or null. If one
 * would free space but none fits, the partition records how much room is needed.
 */
export function fittingBoundary(
  partition: ServedPartition,
  boundaries: readonly MeasuredBoundary[],
): MeasuredBoundary | null {
  const freedBy = ({ deletedBytes, copiedBytes }: MeasuredBoundary) => deletedBytes - copiedBytes;
  const useful = boundaries.filter((one) => freedBy(one) >= one.deletedBytes * MIN_FREED_SHARE);
  const roomBytes = roomForCopies(partition);
  const first = useful.at(0);
  const isBlocked = first !== undefined && first.copiedBytes > roomBytes;
  partition.compactionNeedsBytes = isBlocked ? Math.ceil(first.copiedBytes / SHARE_FOR_COPIES) : 0;
  if (first === undefined || isBlocked) return null;
  // Every voter may lead a round of another partition at the same time.
  const shareBytes = roomBytes / partition.replica.raft.membership.voters.length;
  return useful.filter(({ copiedBytes }) => copiedBytes <= shareBytes)
    .reduce((best, next) => freedBy(next) >= freedBy(best) ? next : best, first);
}
