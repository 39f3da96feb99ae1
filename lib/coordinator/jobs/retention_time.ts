/** PURE. This module decides when a finished job's result or a copied dead job is old enough to delete. */

import type { LogMs, SettledMs } from "../../base/time/time_kinds.ts";

export interface RetentionTime {
  readonly logMs: LogMs;
  /** The cluster time without any jump of the clocks that is not trusted yet. */
  readonly trustedMs: SettledMs;
}

/**
 * Returns the time with which the age of a record from the log time `sinceMs` is measured. A
 * coordinator's log follows a jump of the clocks and stays ahead after their correction, so its time
 * counts only for the records that were written while it was ahead.
 */
export function nowFor(sinceMs: LogMs, { logMs, trustedMs }: RetentionTime): LogMs {
  const limitMs = trustedMs as number;
  return sinceMs <= limitMs ? Math.min(logMs, limitMs) : logMs;
}

export function isOlderThan(sinceMs: LogMs, ageMs: number, time: RetentionTime): boolean {
  return sinceMs + ageMs <= nowFor(sinceMs, time);
}
