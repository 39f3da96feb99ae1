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

/** Rounding makes a due time later than its header by less than this. */
const ROUNDING_MS = 1_024;

/**
 * Returns whether waiting jobs have a due time that either their producer or a release has set. The
 * scan of later levels also gives due times to jobs without a delay, but only past ones.
 * `secondLevelEnd` is an offset before which no job is known to have been scanned.
 */
export function mayBeReleased(jobs: JobRange, nowMs: number, secondLevelEnd: number): boolean {
  return jobs.dueAtMs > (jobs.from < secondLevelEnd ? 0 : nowMs);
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
