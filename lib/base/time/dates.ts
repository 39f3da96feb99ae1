/**
 * This module defines how dates, which clients choose, are compared with the time of a cluster.
 * `consensus/multiraft/time/cluster_time.ts` implements it.
 */

import type { DateMs, LogMs } from "./time_kinds.ts";

/**
 * Where a date lies. It is `skipped` if the clock has jumped over it, and the jump is not trusted
 * yet.
 */
export type DateState = "future" | "past" | "skipped";

export interface Dates {
  /** A date that was chosen before a jump is `skipped` even if it has passed only after the jump. */
  stateOf(dateMs: DateMs, chosenAtMs?: DateMs): DateState;
  /**
   * Converts a date into the time of a log whose current time is `logNowMs`. This changes nothing
   * unless the log is ahead of the cluster time. A date that has passed stays as it is.
   *
   * The log also seems ahead while the cluster time is behind. `chosenAtMs`, the time of the client
   * that chose the date, then keeps that error from being added to the delay.
   */
  toLogTime(dateMs: DateMs, logNowMs: LogMs, chosenAtMs?: DateMs): LogMs;
  /** The inverse of {@link toLogTime}, for times that leave the cluster. */
  toDate(logTimeMs: LogMs, logNowMs: LogMs): DateMs;
}
