/**
 * PURE. This module notices that the process has stalled. A suspension may stop the monotonic clock,
 * so a forward step of the wall clock counts as a stall too.
 */

import type { Clock } from "../time/clock.ts";

const MIN_STALL_MS = 500;
/** What was sent to a frozen machine arrives by retransmission, which can take this long. */
const AFTERMATH_MS = 30_000;

export class StallMonitor {
  /** The requests that were taken for late copies, and the retries whose outcomes found no room. */
  readonly counts = { dropped: 0, expired: 0, replayed: 0, unrecorded: 0 };
  private wallOffsetMs: number;
  private skippedMs = 0;
  private dueMs = Infinity;
  private stallEndMs = -Infinity;

  constructor(readonly clock: Clock) {
    this.wallOffsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /** Returns a time that never decreases, and that includes the stalls. */
  elapsedMs(): number {
    const monotonicMs = this.clock.monotonicMs();
    const wallOffsetMs = this.clock.wallMs() - monotonicMs;
    const stepMs = wallOffsetMs - this.wallOffsetMs;
    this.wallOffsetMs = wallOffsetMs;
    if (stepMs >= MIN_STALL_MS) this.skippedMs += stepMs;
    const elapsedMs = monotonicMs + this.skippedMs;
    if (elapsedMs - this.dueMs >= MIN_STALL_MS) this.stallEndMs = this.dueMs = elapsedMs;
    return elapsedMs;
  }

  /** Announces the next tick of a periodic timer, so that this monitor needs no timer of its own. */
  expectTickIn(delayMs: number): void {
    this.dueMs = this.elapsedMs() + delayMs;
  }

  /** Returns whether a stall has ended lately, and after `sinceMs` of {@link elapsedMs}. */
  hasStalledSince(sinceMs: number): boolean {
    const nowMs = this.elapsedMs();
    return this.stallEndMs > Math.max(sinceMs, nowMs - AFTERMATH_MS);
  }
}
