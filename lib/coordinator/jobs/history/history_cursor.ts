/**
 * MACHINE. This module stores how far the results of a work group have been copied to its history,
 * and the period of those that were lost before they could be copied.
 */

import * as t from "../../../base/encoding/codec.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import { GAP_REASONS, type GapReason } from "../../../protocol/jobs/job_history.ts";

const gapReason = t.word(...GAP_REASONS);

/** A period in log time, which includes both of its ends. */
export const storedGap = t.record({ fromMs: t.whole, toMs: t.whole, reason: gapReason });
export type StoredGap = t.Decoded<typeof storedGap>;

/** A cursor never changes, so a snapshot can refer to it while it is written. */
export const historyCursor = t.record({
  /** The results with lower sequence numbers have an entry or lie in a gap. */
  next: t.whole,
  /** The gap that has not been appended yet. Later losses widen it, and it keeps its first reason. */
  gap: t.nullable(storedGap),
  /** The total of the jobs that have got no entry. */
  skippedJobs: t.whole,
  /** The latest ending without an entry. A restore does not count, because it is no fault. */
  lastLoss: t.nullable(t.record({ atMs: t.whole, reason: gapReason })),
});
export type HistoryCursor = t.Decoded<typeof historyCursor>;

/**
 * Says that jobs which ended up to a log time may lack entries, because the group had no history or
 * another one. The results with sequence numbers in [from, to) are known to have none.
 */
export const unrecordedJobs = t.record({ from: t.whole, to: t.whole, untilMs: t.whole });
export type UnrecordedJobs = t.Decoded<typeof unrecordedJobs>;

export function cursorAt(next: number): HistoryCursor {
  return { next, gap: null, skippedJobs: 0, lastLoss: null };
}

/** Returns a cursor whose gap includes the ending of jobs that get no entry. */
export function withLoss(
  cursor: HistoryCursor,
  { endedAtMs, count }: { readonly endedAtMs: LogMs; readonly count: number },
  reason: GapReason,
): HistoryCursor {
  const { fromMs = endedAtMs, toMs = endedAtMs, reason: firstReason = reason } = cursor.gap ?? {};
  const gap = {
    fromMs: Math.min(fromMs, endedAtMs),
    toMs: Math.max(toMs, endedAtMs),
    reason: firstReason,
  };
  if (reason === "restored") return { ...cursor, gap };
  const skippedJobs = Math.min(cursor.skippedJobs + count, Number.MAX_SAFE_INTEGER);
  const atMs = Math.max(endedAtMs, cursor.lastLoss?.atMs ?? 0);
  return { next: cursor.next, gap, skippedJobs, lastLoss: { atMs, reason } };
}

/** Returns a cursor without the part of its gap that has been appended. It may have grown since. */
export function withAppendedGap(cursor: HistoryCursor, appended: StoredGap): HistoryCursor {
  const { gap } = cursor;
  if (gap === null || gap.fromMs < appended.fromMs) return cursor;
  if (gap.toMs <= appended.toMs) return { ...cursor, gap: null };
  return { ...cursor, gap: { ...gap, fromMs: Math.max(gap.fromMs, appended.toMs) } };
}
