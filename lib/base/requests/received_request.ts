/**
 * PURE. This module decides whether a request that a server has received, by any protocol, may still
 * take effect.
 */

import { TrilogError } from "../errors.ts";
import { limits } from "../limits.ts";
import { sleep, yieldToEventLoop } from "../time/clock.ts";
import { MAX_AHEAD_MS, type StallMonitor } from "./stall_monitor.ts";

/** A copy that passes this limit finds its id in every table. */
export const MAX_AGE_MS = limits.minRequestMemoryMs - 2 * MAX_AHEAD_MS;

/** A server reads a request before the cancellation or the close that follows it. */
const HOLD_MS = 100;
/** A server has read its backlog this long after a stall, and then sees a close much sooner. */
const BACKLOG_MS = 2_000;
const SHORT_HOLD_MS = 2;
/** A process that stalls all the time must still serve its operator. */
const MAX_HOLDS = 3;

/** What accompanies one attempt of a request. */
export interface Attempt {
  /** All attempts of a request share this id. It is empty if the request has none. */
  readonly id: string;
  /** Whether another attempt may have had an effect, or may still have one. */
  readonly isRetry: boolean;
  /** The time since the first caller has sent this attempt. With null, it never expires. */
  readonly ageMs: number | null;
}

export const UNIDENTIFIED: Attempt = { id: "", isRetry: false, ageMs: null };

export class ReceivedRequest implements Attempt {
  readonly id: string;
  readonly isRetry: boolean;
  private sentAtMs: number | null;
  private heldAtMs = -Infinity;

  constructor(
    readonly stalls: StallMonitor,
    { id, isRetry, ageMs }: Attempt,
    readonly isAbandoned: () => boolean,
  ) {
    this.id = id;
    this.isRetry = isRetry;
    this.sentAtMs = ageMs === null ? null : stalls.elapsedMs() - ageMs;
    if (isRetry && ageMs !== null) stalls.noteRetry();
  }

  get ageMs(): number | null {
    return this.sentAtMs === null ? null : this.stalls.elapsedMs() - this.sentAtMs;
  }

  /**
   * Lets a first attempt that was sent during a long stall age from the end of that stall.
   * `leaderSinceMs` is the monotonic time since which only this process can have served its retries.
   */
  discountStall(leaderSinceMs: number): void {
    const { sentAtMs, stalls: { longStall } } = this;
    if (longStall === null || sentAtMs === null || this.isRetry) return;
    if (leaderSinceMs > longStall.monotonicStartMs || sentAtMs < longStall.fromMs) return;
    this.sentAtMs = Math.max(sentAtMs, longStall.toMs);
  }

  /** Throws `request_expired` if the request could be a copy that no table recognises any more. */
  requireRecent(maxAgeMs = MAX_AGE_MS): void {
    const { ageMs } = this;
    if (ageMs === null || (ageMs <= maxAgeMs && ageMs >= -MAX_AHEAD_MS)) return;
    this.stalls.counts.expired += 1;
    const distance = `${Math.round(Math.abs(ageMs) / 1_000)} s in the ${
      ageMs > 0 ? "past" : "future"
    }`;
    const reason = `its send time is ${distance}. Send it again with the present time`;
    throw new TrilogError("request_expired", `Cannot serve request: ${reason}`);
  }

  /**
   * Checks an administrative change. Call it on arrival, and again before the change is proposed or
   * forwarded. It returns null unless the process has stalled, and otherwise a promise that rejects
   * if the caller has gone. Either way, it checks {@link requireRecent}.
   */
  admitChange(holdMs = HOLD_MS): Promise<void> | null {
    this.requireRecent();
    return this.stalls.hasStalledSince(this.heldAtMs) ? this.hold(holdMs) : null;
  }

  /** Is like {@link admitChange}, for a write that applications make many times a second. */
  admitFrequentChange(): Promise<void> | null {
    const hasBacklog = this.stalls.hasStalledSince(this.stalls.elapsedMs() - BACKLOG_MS);
    return this.admitChange(hasBacklog ? HOLD_MS : SHORT_HOLD_MS);
  }

  private async hold(holdMs: number): Promise<void> {
    const { stalls } = this;
    for (let holds = 0; holds < MAX_HOLDS && stalls.hasStalledSince(this.heldAtMs); holds += 1) {
      const startMs = stalls.elapsedMs();
      await sleep(stalls.clock, holdMs);
      await yieldToEventLoop(stalls.clock);
      if (this.isAbandoned()) {
        stalls.counts.dropped += 1;
        const reason = "this server has stalled, and the caller has stopped waiting. Send it again";
        throw new TrilogError("unavailable", `Cannot serve request: ${reason}`);
      }
      this.heldAtMs = startMs;
    }
    this.requireRecent();
  }
}
