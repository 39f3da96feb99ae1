/**
 * MACHINE. This module records which ticks a schedule can no longer send to a partition. Those are
 * all ticks up to its last one, except for the "gaps", which are periods whose ticks were skipped.
 *
 * A clock that is ahead skips ticks like an outage does. After its correction the gap lies in the
 * future, and the schedule continues inside it. No tick is appended twice, whatever the clocks do.
 */

import * as t from "../base/encoding/codec.ts";

/** A shorter gap is not remembered, so that failovers do not displace the long ones. */
export const MIN_GAP_MS = 60_000;
const MAX_GAPS = 4;

/** The times strictly between two ticks. */
export const tickGap = t.record({ fromMs: t.whole, toMs: t.whole });
export type TickGap = t.Decoded<typeof tickGap>;

export interface TickHistory {
  readonly lastMs: number;
  /** The latest gaps before `lastMs`, in order. There are none below feature level 4. */
  readonly gaps: readonly TickGap[];
}

export const NO_TICKS: TickHistory = { lastMs: 0, gaps: [] };

export interface Tick {
  readonly tickMs: number;
  /** The cluster time of the partition's leader. */
  readonly nowMs: number;
  /** Whether the schedule has skipped ticks before this one. */
  readonly followsGap: boolean;
}

/** Returns the history after a tick, or null if the tick must be dropped. */
export function withTick(history: TickHistory, tick: Tick): TickHistory | null {
  const { tickMs, nowMs, followsGap } = tick;
  const open = openPeriods(history);
  const at = open.findIndex(({ fromMs, toMs }) => fromMs < tickMs && tickMs < toMs);
  // A tick in a gap that is over is merely late, for example from a deposed leader.
  if (at < 0 || open[at].toMs <= nowMs) return null;
  const { fromMs, toMs } = open[at];
  const skipped = followsGap && tickMs - fromMs > MIN_GAP_MS ? [{ fromMs, toMs: tickMs }] : [];
  return historyOf(open.toSpliced(at, 1, ...skipped, { fromMs: tickMs, toMs }));
}

/** Returns the history that allows only the ticks that both histories allow. */
export function merged(left: TickHistory, right: TickHistory): TickHistory {
  const overlaps = openPeriods(left).flatMap((one) =>
    openPeriods(right).map((other) => ({
      fromMs: Math.max(one.fromMs, other.fromMs),
      toMs: Math.min(one.toMs, other.toMs),
    }))
  );
  return historyOf(overlaps.filter(({ fromMs, toMs }) => fromMs < toMs));
}

function openPeriods({ lastMs, gaps }: TickHistory): TickGap[] {
  return [...gaps, { fromMs: lastMs, toMs: Infinity }];
}

function historyOf(open: readonly TickGap[]): TickHistory {
  return { lastMs: open.at(-1)!.fromMs, gaps: open.slice(0, -1).slice(-MAX_GAPS) };
}
