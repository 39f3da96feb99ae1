/**
 * This module produces the timestamps that leaders give to log entries, which measure durations
 * such as backoffs and times to live. The rules are:
 *
 * 1. `SteadyTime` follows the wall clock while that stays within `MAX_STEP_MS` of the time that
 *    the monotonic clock predicts. After a larger jump in either direction, it advances with the
 *    monotonic clock, `SLEW` slower if the wall clock is behind. It never runs faster, which would
 *    age new data. It follows the wall clock again when the jump is undone, or when the wall clock
 *    has been steady for long enough.
 * 2. Timestamps follow the cluster time (`cluster_time.ts`), which combines those of all servers.
 * 3. The timestamps of a log never decrease. If the log is ahead of the cluster time, they continue
 *    from the log's time. They advance `SLEW` slower than the monotonic clock until the cluster time
 *    catches up, and never stop.
 *
 * A server without peers cannot detect that its clock was wrong from the start. Even so, the
 * interval between two timestamps stays within 10 % of real time, except across a restart or an
 * accepted jump.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { LogMs, MonotonicMs, WallMs } from "../../../base/time/time_kinds.ts";

/** The largest step of the wall clock that is followed immediately, in milliseconds. */
export const MAX_STEP_MS = 10_000;
/**
 * The time for which the wall clock must be steady after a jump before it is followed, in
 * milliseconds.
 */
export const JUMP_ACCEPTED_AFTER_MS = 3_600_000;
/** The fraction by which time may run slower than the monotonic clock. */
export const SLEW = 0.1;

type Clocks = Pick<Clock, "wallMs" | "monotonicMs">;

/** The wall-clock time of a process, with large jumps smoothed out. */
export class SteadyTime {
  private timeMs: number;
  private readAtMs: MonotonicMs;
  /**
   * The jump that is not followed yet: when it was detected, and the wall clock's new offset from
   * the monotonic clock.
   */
  private pendingJump: { readonly sinceMs: number; readonly offsetMs: number } | null = null;

  constructor(
    private readonly clock: Clocks,
    readonly acceptsJumpAfterMs: number = JUMP_ACCEPTED_AFTER_MS,
  ) {
    this.timeMs = clock.wallMs();
    this.readAtMs = clock.monotonicMs();
  }

  /** Returns the time in milliseconds since 1970. */
  nowMs(): number {
    const monotonicMs = this.clock.monotonicMs();
    const wallMs = this.clock.wallMs();
    const elapsedMs = monotonicMs - this.readAtMs;
    const steadyMs = this.timeMs + elapsedMs;
    this.readAtMs = monotonicMs;
    this.timeMs = this.shouldFollowWallClock(wallMs, steadyMs, monotonicMs)
      ? wallMs
      : steadyMs - (wallMs < steadyMs ? elapsedMs * SLEW : 0);
    return this.timeMs;
  }

  /** Whether the last reading has met a jump that is not followed yet. */
  get hasPendingJump(): boolean {
    return this.pendingJump !== null;
  }

  /** Continues to distrust a forward jump by `lagMs` that an earlier process saw `ageMs` ago. */
  resumeDistrust(lagMs: number, ageMs: number): void {
    this.pendingJump = { sinceMs: this.readAtMs - ageMs, offsetMs: this.timeMs - this.readAtMs };
    this.timeMs -= lagMs;
  }

  private shouldFollowWallClock(
    wallMs: WallMs,
    steadyMs: number,
    monotonicMs: MonotonicMs,
  ): boolean {
    if (Math.abs(wallMs - steadyMs) <= MAX_STEP_MS) {
      this.pendingJump = null;
      return true;
    }
    const offsetMs = wallMs - monotonicMs;
    if (this.pendingJump === null || Math.abs(offsetMs - this.pendingJump.offsetMs) > MAX_STEP_MS) {
      this.pendingJump = { sinceMs: monotonicMs, offsetMs };
    }
    if (monotonicMs - this.pendingJump.sinceMs < this.acceptsJumpAfterMs) return false;
    this.pendingJump = null;
    return true;
  }
}

/** Generates the timestamps of one log during one term as its leader. */
export class LogClock {
  private timestampMs = 0;
  private readAtMs = 0;

  constructor(private readonly time: Pick<SteadyTime, "nowMs">, private readonly clock: Clocks) {}

  /**
   * Returns the timestamp for a new entry, in milliseconds since 1970. It is at least `lastMs`, the
   * timestamp of the log's last entry.
   */
  nowMs(lastMs: LogMs): LogMs {
    const monotonicMs = this.clock.monotonicMs();
    // If the last timestamp came from another leader, the clock continues from that timestamp, as
    // if this replica had just generated it.
    const minTimestampMs = lastMs > this.timestampMs
      ? lastMs
      : this.timestampMs + (monotonicMs - this.readAtMs) * (1 - SLEW);
    this.timestampMs = Math.max(this.time.nowMs(), minTimestampMs);
    this.readAtMs = monotonicMs;
    return Math.floor(this.timestampMs);
  }
}
