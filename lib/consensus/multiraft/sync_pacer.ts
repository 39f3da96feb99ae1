/**
 * This module chooses between a blocking sync and a background sync. A blocking `fdatasync`
 * responds 0.15 ms sooner, but stalls every other group and connection. It is worthwhile only while
 * the process has nothing else to do and the disk is fast.
 */

import type { Clock } from "../../base/clock.ts";

/** Blocking syncs are suspended when their average duration exceeds this. */
const QUICK_SYNC_MS = 1;
/**
 * The weight of the latest sync in the moving average. It is low so that a rare slow sync changes
 * little.
 */
const LATEST_WEIGHT = 0.1;
/** The cap on a single duration in the average, so that one outlier is soon forgotten. */
const SLOWEST_COUNTED_MS = 5;
/** The time after which suspended blocking syncs are tried again. */
const RETRY_AFTER_MS = 1_000;
/** A sync that blocks for longer than this is about as long as an election timeout. */
const STALL_MS = 1_000;
/** The maximum fraction of each time window that may be spent in blocking syncs. */
const MAX_BLOCKED_FRACTION = 0.5;
const WINDOW_MS = 20;

export class SyncPacer {
  private inFlight = 0;
  private slowUntilMs = -Infinity;
  private averageMs = 0;
  private windowStartMs = -Infinity;
  private blockedMs = 0;
  /**
   * Whether a blocking sync has stalled the process, and no sync has been fast since. Trying again
   * on such a disk would make the process look dead, so only background syncs test it.
   */
  private hasStalled = false;

  constructor(private readonly clock: Clock) {}

  maySyncNow(): boolean {
    const nowMs = this.clock.monotonicMs();
    if (this.inFlight > 0 || this.hasStalled || nowMs < this.slowUntilMs) return false;
    if (nowMs - this.windowStartMs > WINDOW_MS) {
      this.windowStartMs = nowMs;
      this.blockedMs = 0;
    }
    return this.blockedMs < WINDOW_MS * MAX_BLOCKED_FRACTION;
  }

  /** Runs a blocking sync and records its duration. */
  timed(sync: () => void): void {
    const startMs = this.clock.monotonicMs();
    sync();
    const durationMs = this.clock.monotonicMs() - startMs;
    this.blockedMs += durationMs;
    this.hasStalled = durationMs > STALL_MS;
    const cappedMs = Math.min(durationMs, SLOWEST_COUNTED_MS);
    this.averageMs += (cappedMs - this.averageMs) * LATEST_WEIGHT;
    if (this.averageMs <= QUICK_SYNC_MS) return;
    this.slowUntilMs = startMs + RETRY_AFTER_MS;
    this.averageMs = 0;
  }

  /** Counts a background sync as in flight until it finishes. */
  track(sync: Promise<void>): void {
    this.inFlight += 1;
    // A sync rejects only if an invariant is broken, and that must end the process.
    void sync.then(this.onFinished);
    if (!this.hasStalled) return;
    const startMs = this.clock.monotonicMs();
    void sync.then(() => {
      if (this.clock.monotonicMs() - startMs <= STALL_MS) this.hasStalled = false;
    });
  }

  private readonly onFinished = (): void => {
    this.inFlight -= 1;
  };
}
