/**
 * PURE. This module measures the time during which this process ran. The monotonic clock keeps
 * running while a process is paused (SIGSTOP, `docker pause`, a suspended virtual machine). A
 * timeout that waits for other processes must not expire during such a pause, because they may have
 * been paused as well.
 */

import type { Clock } from "./clock.ts";

/** A longer gap between two readings means that the process did not run. */
const MAX_GAP_MS = 2_000;

/** A clock that excludes process pauses. Its owner must read it at least once per second. */
export class RunningTime {
  private readAtMs: number | null = null;
  private pausedMs = 0;
  private resumedMs = -Infinity;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Returns the monotonic time minus all pauses so far. */
  nowMs(): number {
    const nowMs = this.clock.monotonicMs();
    const gapMs = nowMs - (this.readAtMs ?? nowMs);
    this.readAtMs = nowMs;
    if (gapMs > MAX_GAP_MS) {
      this.pausedMs += gapMs;
      this.resumedMs = nowMs;
    }
    return nowMs - this.pausedMs;
  }

  /** The monotonic time at which the last pause ended, or -Infinity. This counts as a reading. */
  resumedAtMs(): number {
    this.nowMs();
    return this.resumedMs;
  }
}
