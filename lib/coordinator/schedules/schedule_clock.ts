/**
 * This module decides whether a coordinator below feature level 4 may trust its clock to send the
 * messages of schedules. If the clock jumps forward, ticks wait for a while. Log retention detects
 * such jumps with the same check.
 *
 * At those levels, the partition that receives a schedule's messages drops any tick that is not
 * later than the last one of the same schedule. A tick that was sent far too early would therefore
 * block its schedule until the real time reached that tick.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import { checkClock, type ClockCheck } from "../../partition/retention_plan.ts";
import type { ClockRecord } from "./schedule_table.ts";

/**
 * How often the time is recorded in the log. A new leader compares its clock with the recorded
 * time. The interval is much shorter than the difference that counts as a jump, so the new leader
 * trusts its clock even if the partition was idle.
 */
const RECORD_INTERVAL_MS = 10 * 60_000;

/** The clock that a coordinator uses for schedules during one term as leader. */
export class ScheduleClock {
  private lastCheck: ClockCheck | null = null;
  /** The time to which the clock jumped, or 0 while it is trusted. */
  private jumpedToMs = 0;

  constructor(private readonly clock: Clock, private readonly logTimeMs: () => LogMs) {}

  /**
   * Returns the earlier of the wall clock and the log time, which is the timestamp that a new entry
   * of the coordinator partition would get. The wall clock is ahead right after a jump. The log
   * time is ahead if an earlier leader's clock was ahead.
   */
  nowMs(): number {
    return Math.min(this.clock.wallMs(), this.logTimeMs() as number);
  }

  /** Checks the clock, and returns how much longer ticks must wait. It is 0 if they need not. */
  check(record: ClockRecord): number {
    const now = { wallMs: this.clock.wallMs(), monotonicMs: this.clock.monotonicMs() };
    const previous = this.lastCheck;
    let check = checkClock(previous, now, record.trustedMs || now.wallMs);
    if (check.distrustUntilMs === null) this.jumpedToMs = 0;
    else if (previous === null && record.jumpedToMs > 0 && record.jumpedToMs <= now.wallMs) {
      // The wait began under an earlier leader, so the time that has already passed is deducted.
      // Otherwise frequent restarts could prolong the wait forever.
      this.jumpedToMs = record.jumpedToMs;
      const waitedMs = now.wallMs - record.jumpedToMs;
      check = { ...check, distrustUntilMs: check.distrustUntilMs - waitedMs };
    } else if (check.distrustUntilMs !== previous?.distrustUntilMs) this.jumpedToMs = now.wallMs;
    this.lastCheck = check;
    const waitMs = Math.max(0, (check.distrustUntilMs ?? 0) - now.monotonicMs);
    if (check.distrustUntilMs !== null && waitMs > 0) return waitMs;
    this.jumpedToMs = 0;
    return 0;
  }

  /** Forgets the last check. While there is no schedule, no jump needs to be noticed. */
  reset(): void {
    this.lastCheck = null;
  }

  /** Returns what the log should record after {@link check}, or null if `record` is up to date. */
  update(record: ClockRecord): ClockRecord | null {
    const { jumpedToMs } = this;
    const trustedMs = jumpedToMs === 0 ? this.nowMs() : record.trustedMs;
    const isDue = trustedMs - record.trustedMs >= RECORD_INTERVAL_MS;
    return isDue || jumpedToMs !== record.jumpedToMs ? { trustedMs, jumpedToMs } : null;
  }
}
