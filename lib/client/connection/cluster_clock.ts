/**
 * The cluster compares a job's due time and expiry with its own time. A client therefore takes the
 * time of day from the cluster whenever its machine's clock is wrong, so that a duration means the
 * same on every machine.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { ClusterDate } from "../../protocol/metadata.ts";

/** A smaller error is left alone, so that a good clock gains no jitter from the network. */
export const TOLERATED_ERROR_MS = 1_000;
/** The times from before a jump are slewed, so they drift this far from a correct clock. */
const JUMP_TOLERANCE_MS = 60_000;

export class ClusterClock implements Clock {
  readonly monotonicMs: Clock["monotonicMs"];
  readonly after: Clock["after"];
  readonly nextTurn: Clock["nextTurn"];
  declare readonly afterMicrotasks?: NonNullable<Clock["afterMicrotasks"]>;
  declare readonly sharedDelay?: NonNullable<Clock["sharedDelay"]>;
  declare readonly yieldIfBusy?: NonNullable<Clock["yieldIfBusy"]>;
  declare readonly bulkTurn?: NonNullable<Clock["bulkTurn"]>;
  /** The cluster's time minus the monotonic time, or null while the machine's clock is right. */
  private originMs: number | null = null;
  /** The machine's own origin at the last comparison, or null before the first one. */
  private comparedOriginMs: number | null = null;

  constructor(private readonly own: Clock) {
    this.monotonicMs = () => own.monotonicMs();
    this.after = (delayMs, run) => own.after(delayMs, run);
    this.nextTurn = (run, withInput) => own.nextTurn(run, withInput);
    if (own.afterMicrotasks) this.afterMicrotasks = (run) => own.afterMicrotasks!(run);
    if (own.sharedDelay) this.sharedDelay = (delayMs) => own.sharedDelay!(delayMs);
    if (own.yieldIfBusy) this.yieldIfBusy = () => own.yieldIfBusy!();
    if (own.bulkTurn) this.bulkTurn = () => own.bulkTurn!();
  }

  /**
   * A corrected time follows the monotonic clock, because the wrong clock may be set at any moment.
   * If a nearly right clock jumps, the machine has more probably been suspended.
   */
  wallMs(): number {
    const { own, originMs } = this;
    if (originMs === null) return own.wallMs();
    const wasNearlyRight = Math.abs(originMs - this.comparedOriginMs!) <= JUMP_TOLERANCE_MS;
    return wasNearlyRight && this.hasJumped
      ? own.wallMs()
      : Math.floor(originMs + own.monotonicMs());
  }

  /** Whether the machine's clock was set, or the machine was suspended, since the last comparison. */
  get hasJumped(): boolean {
    return this.comparedOriginMs !== null &&
      Math.abs(this.ownOriginMs - this.comparedOriginMs) > TOLERATED_ERROR_MS;
  }

  /** Call it before a request, and pass the response's date to the function that it returns. */
  beginComparison(): (date: ClusterDate | null) => void {
    const [sentMs, originMs] = [this.own.monotonicMs(), this.ownOriginMs];
    return (date) => {
      // A response from before a suspension is older than the monotonic clock shows.
      if (Math.abs(this.ownOriginMs - originMs) <= TOLERATED_ERROR_MS) this.compare(date, sentMs);
    };
  }

  /** The manager has read its clock at some moment since `sentMs`, which leaves a range of times. */
  private compare(date: ClusterDate | null, sentMs: number): void {
    if (this.hasJumped) this.originMs = null;
    const ownOriginMs = this.comparedOriginMs = this.ownOriginMs;
    if (date === null) return;
    const receivedMs = this.own.monotonicMs();
    const nearest = (originMs: number, timeMs: number) =>
      Math.min(Math.max(originMs, timeMs - receivedMs), timeMs - sentMs);
    const errorFrom = (timeMs: number) => Math.abs(ownOriginMs - nearest(ownOriginMs, timeMs));
    const isRight = errorFrom(date.wallMs) <= TOLERATED_ERROR_MS ||
      date.otherTimesMs.some((timeMs) => errorFrom(timeMs) <= JUMP_TOLERANCE_MS);
    // The first estimate is the earliest, because a request usually waits before it is answered.
    this.originMs = isRight ? null : nearest(this.originMs ?? -Infinity, date.wallMs);
  }

  /** The two kinds of time are mixed on purpose, because their difference changes only with a jump. */
  private get ownOriginMs(): number {
    return (this.own.wallMs() as number) - (this.own.monotonicMs() as number);
  }
}
