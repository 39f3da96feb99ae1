/**
 * PURE. This module recognizes the jobs that a worker released at feature level 2. That level does
 * not record that such a job was delivered, although it keeps its key in an ordered group. Only a
 * release gives an undelivered job a due time that its producer did not ask for.
 */

import type { Dates } from "../../../base/time/dates.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { timeIn } from "../dispatch/job_headers.ts";
import type { JobRange } from "../table/job_states.ts";
import { NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import type { WorkTable } from "../table/work_table.ts";

/** Rounding makes a due time later than its header by less than this. */
const ROUNDING_MS = 1_024;

const SECOND_MS = 1_000;

/**
 * Returns a test of whether the due time of waiting jobs may stem from a release. Any time in the
 * future may. The scan of later levels gives past times to all jobs, but only whole seconds.
 *
 * A job that is mistaken for a released one asks for its key early, and cannot be superseded. Past
 * times therefore never count beside blocked jobs or debouncing, neither of which level 2 has.
 */
export function releaseTest(
  table: WorkTable,
  isDebounced: boolean,
): (jobs: JobRange, nowMs: number) => boolean {
  if (isDebounced || table.count("blocked") > 0) return ({ dueAtMs }, nowMs) => dueAtMs > nowMs;
  return ({ dueAtMs }, nowMs) => dueAtMs > nowMs || dueAtMs % SECOND_MS !== 0;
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
