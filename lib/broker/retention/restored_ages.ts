/**
 * This module applies the retention time to messages that were restored with their ages. Like
 * compacted batches, they are older than their log entries, and are therefore deleted by offset.
 */

import {
  compactedRetentionOffset,
  type RetentionSettings,
} from "../../partition/retention_plan.ts";
import type { ServedPartition } from "../served_partition.ts";

/** It states that no message before the offset `to` counts as appended after `newestMs`. */
export interface TimeBound {
  readonly to: number;
  readonly newestMs: number;
}

/** Returns the times of the restored messages that the partition still has. */
export function restoredTimes({ machine, replica }: ServedPartition): TimeBound[] {
  const { ages } = machine.backups;
  if (ages === null) return [];
  const resumedAtMs = replica.time.settledSteps.corrected(ages.resumedAtMs ?? replica.logTimeMs());
  return ages.bounds.filter(({ to }) => to > machine.startOffset)
    .map(({ to, ageMs }) => ({ to, newestMs: resumedAtMs - ageMs }));
}

/** Returns the offset before which restored messages are due for deletion, or 0 if none are. */
export function expiredRestoredOffset(
  partition: ServedPartition,
  { retentionMs }: RetentionSettings,
  nowMs: number | null,
  wallMs: number,
): number {
  if (partition.machine.backups.ages === null) return 0;
  const ranges = restoredTimes(partition).map((bound) => ({ ...bound, sizeBytes: 0 }));
  return compactedRetentionOffset(ranges, 0, { retentionMs, retentionBytes: 0 }, nowMs, wallMs);
}
