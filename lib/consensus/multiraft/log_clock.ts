/**
 * This module produces the timestamps that leaders give to log entries. Timestamps decide when
 * keys, sessions, messages and groups expire, so one wrong clock must neither expire them at once
 * nor delay their expiry by the size of its error. The rules are:
 *
 * 1. A process follows its wall clock while that stays within `MAX_STEP_MS` of the time that
 *    the monotonic clock predicts. After a larger jump in either direction, its time advances with
 *    the monotonic clock and slews towards the wall clock by at most `SLEW`. It follows the wall
 *    clock again when the jump is undone, or when the wall clock has been steady for
 *    `JUMP_ACCEPTED_AFTER_MS`, which gives an operator time to correct it.
 * 2. The timestamps of a log never decrease. If the log is ahead of the leader's time because an
 *    earlier leader's clock was wrong, timestamps continue from the log's time. They advance `SLEW`
 *    slower than the monotonic clock until the leader's time catches up, and never stop.
 * 3. Expiry is decided by comparing log timestamps only. The leader's current time for this purpose
 *    is `Replica.timestampMs`, never its wall clock.
 *
 * These rules have the following effects:
 * - If the clock steps by up to ten seconds, timestamps follow it. After a step back they run 10 %
 *   slower until the clock catches up.
 * - If the clock jumps further and is corrected, timestamps run 10 % faster or slower until then. A
 *   jump of a day that lasts 2 s causes an error of 0.2 s.
 * - If the clock jumps further and stays there for an hour, timestamps follow it.
 * - If the clock is far ahead when a leader starts, timestamps run ahead. Later leaders continue
 *   from there, 10 % slower.
 * - If the clock is far behind when a leader starts, timestamps continue from the last entry, 10 %
 *   slower.
 * - If the monotonic clock stops while the machine sleeps, timestamps run 10 % faster for an hour
 *   and then follow the wall clock.
 *
 * A process cannot detect that its clock was wrong from the start. Even so, the interval between
 * two timestamps stays within 10 % of real time, except across a change between leaders whose
 * clocks differ.
 */

import type { Clock } from "../../base/clock.ts";

/** The largest step of the wall clock that is followed immediately, in milliseconds. */
export const MAX_STEP_MS = 10_000;
/**
 * The time for which the wall clock must be steady after a jump before it is followed, in
 * milliseconds.
 */
export const JUMP_ACCEPTED_AFTER_MS = 3_600_000;
/** The fraction by which time may run faster or slower than the monotonic clock. */
export const SLEW = 0.1;

type Clocks = Pick<Clock, "wallMs" | "monotonicMs">;

/** The wall-clock time of a process, with large jumps smoothed out. */
export class SteadyTime {
  private timeMs: number;
  private readAtMs: number;
  /**
   * The jump that is not followed yet: when it was detected, and the wall clock's new offset from
   * the monotonic clock.
   */
  private pendingJump: { readonly sinceMs: number; readonly offsetMs: number } | null = null;

  constructor(private readonly clock: Clocks) {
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
      : steadyMs + Math.sign(wallMs - steadyMs) * elapsedMs * SLEW;
    return this.timeMs;
  }

  private shouldFollowWallClock(wallMs: number, steadyMs: number, monotonicMs: number): boolean {
    if (Math.abs(wallMs - steadyMs) <= MAX_STEP_MS) {
      this.pendingJump = null;
      return true;
    }
    const offsetMs = wallMs - monotonicMs;
    if (this.pendingJump === null || Math.abs(offsetMs - this.pendingJump.offsetMs) > MAX_STEP_MS) {
      this.pendingJump = { sinceMs: monotonicMs, offsetMs };
    }
    if (monotonicMs - this.pendingJump.sinceMs < JUMP_ACCEPTED_AFTER_MS) return false;
    this.pendingJump = null;
    return true;
  }
}

/** Generates the timestamps of one log. */
export class LogClock {
  private timestampMs = 0;
  private readAtMs = 0;

  constructor(private readonly time: SteadyTime, private readonly clock: Clocks) {}

  /**
   * Returns the timestamp for a new entry, in milliseconds since 1970. It is at least `lastMs`, the
   * timestamp of the log's last entry.
   */
  nowMs(lastMs: number): number {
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
