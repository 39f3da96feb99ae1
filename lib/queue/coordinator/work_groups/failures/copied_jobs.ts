/**
 * PURE. This module limits how many dead-lettered jobs users can still list, and for how long. Such
 * a job has failed permanently and has been copied to the dead-letter topic. Its state is `copied`,
 * and its `mark` is the time at which it failed. To drop the job means to remove it from the list.
 */

import type { WorkSettings } from "../../../protocol/work.ts";
import type { SharePartition } from "../../machine.ts";
import type { JobChanges } from "../table/changes.ts";
import { classesOf } from "../table/job_states.ts";

/** The number of copied jobs that one share partition keeps. */
export const MAX_COPIED_JOBS = 100_000;
/** The number of ranges that one round drops. */
const MAX_DROPPED_RANGES = 2_000;
const COPIED = classesOf("copied");

/** Returns whether {@link dropOldCopies} would drop any job. */
export function hasOldCopies(
  { table }: SharePartition,
  { keepDeadMs }: WorkSettings,
  nowMs: number,
): boolean {
  return table.count("copied") > MAX_COPIED_JOBS || table.lowestMark(COPIED) + keepDeadMs <= nowMs;
}

/** Drops the copied jobs that are too old, and the oldest of those beyond the limit. */
export function dropOldCopies(
  { number, table }: SharePartition,
  { keepDeadMs }: WorkSettings,
  nowMs: number,
  changes: JobChanges,
): void {
  let excess = table.count("copied") - MAX_COPIED_JOBS;
  const oldest = table.oldest({ classes: COPIED, maxMark: Infinity }, MAX_DROPPED_RANGES);
  for (const { from, to, mark } of oldest) {
    const count = mark + keepDeadMs <= nowMs ? to - from : Math.min(to - from, excess);
    if (count <= 0) return;
    changes.add(number, "drop", from, from + count);
    excess -= count;
  }
}
