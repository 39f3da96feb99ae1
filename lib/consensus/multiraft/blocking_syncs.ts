/**
 * This module decides when a process without peers may block for a sync. That saves the hand-over to
 * another thread and back, but delays every connection, so it pays only while the disk is fast.
 */

import type { Clock } from "../../base/time/clock.ts";

/** Only the time that a sync takes beyond this counts as a delay. */
const FAST_SYNC_MS = 1;
/** Delays may take this share of the time, so one of a second ends blocking for 100 s. */
const DELAYED_SHARE = 0.01;
const DELAY_BURST_MS = 10;
/** A pause of the whole process during a sync must not count for days. */
const MAX_COUNTED_DELAY_MS = 10_000;
/** A process that blocks for more than this share gains from larger batches in the background. */
const BLOCKED_SHARE = 0.5;
const WINDOW_MS = 20;

export class BlockingSyncs {
  /** The time at which all delays so far amount to their permitted share. */
  private paidAtMs = -Infinity;
  private windowStartMs = -Infinity;
  private blockedMs = 0;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  get isAllowed(): boolean {
    const nowMs = this.clock.monotonicMs();
    if ((this.paidAtMs - nowMs) * DELAYED_SHARE > DELAY_BURST_MS) return false;
    return nowMs - this.windowStartMs > WINDOW_MS || this.blockedMs < WINDOW_MS * BLOCKED_SHARE;
  }

  run(sync: () => void): void {
    const startMs = this.clock.monotonicMs();
    sync();
    const durationMs = this.clock.monotonicMs() - startMs;
    if (startMs - this.windowStartMs > WINDOW_MS) {
      [this.windowStartMs, this.blockedMs] = [startMs, 0];
    }
    this.blockedMs += durationMs;
    const delayMs = Math.min(Math.max(0, durationMs - FAST_SYNC_MS), MAX_COUNTED_DELAY_MS);
    this.paidAtMs = Math.max(this.paidAtMs, startMs) + delayMs / DELAYED_SHARE;
  }
}
