/**
 * PURE. This module recognizes the jobs that a worker released at feature level 2. That level does
 * not record that such a job was delivered, although it keeps its key in an ordered group. Only a
 * release gives an undelivered job a due time that its producer did not ask for.
 */

import type { Dates } from "../../../base/time/dates.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { timeIn } from "../dispatch/job_headers.ts";
import { classesOfQueues, type JobRange } from "../table/job_states.ts";
import { NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import type { WorkTable } from "../table/work_table.ts";
import { SECOND_LEVEL } from "../../../base/stored_levels.ts";

/** Rounding makes a due time later than its header by less than this. */
const ROUNDING_MS = 1_024;

/** Returns whether a replica has applied the entry that raised its log from feature level 2. */
export function wasRaisedFromSecondLevel(
  { raisedFromLevel }: { readonly raisedFromLevel: number | null },
): boolean {
  return raisedFromLevel === SECOND_LEVEL;
}

/**
 * Returns whether a due time in the past may stem from a release. The scan of later levels gives
 * such times to all jobs, so they count only in a table of level 2. `wasRaised` says that this
 * replica has seen the table leave that level. After a restart, a job without a due time still shows
 * it, because only level 2 stores such jobs: those that were revived or wait for their keys.
 *
 * A scanned job that is mistaken for a released one asks for its key early. That keeps the order
 * unless a blocked job is already waiting, and level 2 has no blocked jobs.
 */
export function trustsPastDueTimes(table: WorkTable, wasRaised: boolean): boolean {
  if (table.recordsAllDeliveries || table.count("blocked") > 0) return false;
  return wasRaised || table.earliestMs(classesOfQueues("fresh")) === 0;
}

/** Returns whether the due time of a job is clearly later than its header explains. */
export function wasReleased(
  { dueAtMs }: JobRange,
  record: BatchRecord,
  { time, nowMs }: { readonly time: Dates; readonly nowMs: number },
): boolean {
  const notBeforeMs = timeIn(record, NOT_BEFORE_HEADER);
  if (notBeforeMs === 0) return dueAtMs > 0;
  return dueAtMs >= time.toLogTime(notBeforeMs, nowMs) + ROUNDING_MS;
}
