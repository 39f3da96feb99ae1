/**
 * PURE. This module decides whether jobs have expired. A server without peers cannot tell an outage
 * from a jump of its clock. A job whose expiry date was skipped in that way is neither run nor
 * discarded until the clock is trusted or corrected.
 */

import type { DateState } from "../../../base/time/dates.ts";
import type { DateMs } from "../../../base/time/time_kinds.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { EXPIRES_HEADER } from "../../../protocol/jobs/work.ts";
import type { SharePartition } from "../table/work_group.ts";
import { roundedDueTime } from "../work_rules.ts";
import { timeIn } from "./job_headers.ts";
import type { Round } from "./round.ts";

/** A job with a skipped expiry date is examined again after this time. */
export const EXPIRY_RECHECK_MS = 60_000;

/** Returns the state of a job's expiry date, or of `latestMs` if that is earlier. */
export function expiryOf(
  record: BatchRecord,
  { time }: Pick<Round, "time">,
  latestMs: DateMs = Infinity,
): DateState {
  const expiresAtMs = Math.min(timeIn(record, EXPIRES_HEADER) || Infinity, latestMs);
  return expiresAtMs === Infinity ? "future" : time.stateOf(expiresAtMs, record.timestampMs);
}

/** Postpones a job that is due and whose expiry date was skipped. This costs it no attempt. */
export function postpone(
  { number, table }: SharePartition,
  offset: number,
  { changes, nowMs }: Round,
): void {
  const job = table.at(offset);
  const untilMs = roundedDueTime(nowMs, EXPIRY_RECHECK_MS);
  if (job?.state !== "invisible") changes.add(number, "defer", offset, offset + 1, { untilMs });
  else changes.add(number, "extend", offset, offset + 1, { untilMs, delivery: job.attempts });
}
