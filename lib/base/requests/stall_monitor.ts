/**
 * PURE. This module notices that the process has stalled. A suspension may stop the monotonic clock,
 * so a forward step of the wall clock counts as a stall too.
 */

import type { Clock } from "../time/clock.ts";

const MIN_STALL_MS = 500;
/** What was sent to a frozen machine arrives by retransmission, which can take this long. */
const AFTERMATH_MS = 30_000;
/** A shorter stall, such as that of a process which is catching up, lets no request expire. */
const LONG_STALL_MS = 10_000;
/** A send time may be this far ahead, because the sender's estimate of the time is inexact. */
export const MAX_AHEAD_MS = 5_000;

/**
 * The last long stall. A request that was first sent within it cannot have had a retry processed here
 * before the stall ended, so its age counts from `toMs`.
 */
interface LongStall {
  readonly fromMs: number;
  readonly toMs: number;
  readonly monotonicStartMs: number;
}

export class StallMonitor {
  longStall: LongStall | null = null;
  /** The requests that were taken for late copies, and the retries whose outcomes found no room. */
  readonly counts = { dropped: 0, expired: 0, replayed: 0, unrecorded: 0 };
  private wallOffsetMs: number;
  private skippedMs = 0;
  private lastMonotonicMs = Infinity;
  private lastElapsedMs = Infinity;
  private lastRetryMs = -Infinity;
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
    if (elapsedMs - this.dueMs >= LONG_STALL_MS) {
      const fromMs = Math.max(this.lastElapsedMs, this.lastRetryMs + MAX_AHEAD_MS);
      this.longStall = { fromMs, toMs: elapsedMs, monotonicStartMs: this.lastMonotonicMs };
    }
    if (elapsedMs - this.dueMs >= MIN_STALL_MS) this.stallEndMs = this.dueMs = elapsedMs;
    this.lastMonotonicMs = monotonicMs;
    this.lastElapsedMs = elapsedMs;
    return elapsedMs;
  }

  noteRetry(): void {
    this.lastRetryMs = this.elapsedMs();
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
