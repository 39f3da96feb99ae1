/**
 * This module decides whether a coordinator may send ticks at the time that its clock shows. It
 * applies retention's check for forward jumps. A tick that was sent far too early would silence its
 * schedule until that time really came, because ticks must rise.
 */

import type { Clock } from "../../../base/clock.ts";
import { checkClock, type ClockCheck } from "../../partition/retention_plan.ts";
import type { ClockRecord } from "./schedule_table.ts";

/**
 * How often the time is recorded in the log. It is well below the largest trusted jump, so that a
 * new leader of an otherwise idle partition trusts its clock.
 */
const RECORD_INTERVAL_MS = 10 * 60_000;

/** The clock of one leadership. */
export class ScheduleClock {
  private lastCheck: ClockCheck | null = null;
  /** The time to which the clock jumped, or 0 while it is trusted. */
  private jumpedToMs = 0;

  constructor(private readonly clock: Clock, private readonly logTimeMs: () => number) {}

  /**
   * Returns the earlier of the wall clock and the log append time. The wall clock is ahead right
   * after a jump, and the log append time is ahead if an earlier leader's clock was.
   */
  nowMs(): number {
    return Math.min(this.clock.wallMs(), this.logTimeMs());
  }

  /** Checks the clock, and returns how much longer ticks must wait. It is 0 if they need not. */
  check(record: ClockRecord): number {
    const now = { wallMs: this.clock.wallMs(), monotonicMs: this.clock.monotonicMs() };
    const previous = this.lastCheck;
    let check = checkClock(previous, now, record.trustedMs || now.wallMs);
    if (check.distrustUntilMs === null) this.jumpedToMs = 0;
    else if (previous === null && record.jumpedToMs > 0 && record.jumpedToMs <= now.wallMs) {
      // The wait began under an earlier leader. Otherwise frequent restarts would never end it.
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
