/**
 * PURE. This module measures how long events wait for the event loop, from the lateness of a timer
 * that runs anyway. The cause may be the process's own work, a quota or a crowded machine.
 */

/** Long tasks yield every 10 ms, so a process that is merely busy stays below this delay. */
const LATE_MS = 50;
const INTERVAL_MS = 1_000;
/** Lateness is remembered for as long as the timeouts of pings and dials that it may have caused. */
const RECENT_INTERVALS = 3;
const SUSTAINED_INTERVALS = 15;

export class EventLoopDelay {
  /** The mean delay of each interval, newest first. A pause of any length is one interval. */
  private readonly means: number[] = new Array(SUSTAINED_INTERVALS).fill(0);
  private wasLate = false;
  /** The current interval's delays, each multiplied by the time since the previous timer. */
  private weightedSum = 0;
  private lastMs: number;

  constructor(private intervalStartMs: number) {
    this.lastMs = intervalStartMs;
  }

  /** Whether the process has been late within the last few seconds. */
  get isLate(): boolean {
    return this.wasLate || this.weightedSum >= LATE_MS * INTERVAL_MS;
  }

  /** The median of the last 15 seconds, which neither a pause nor a short burst changes. */
  get sustainedMs(): number {
    return this.means.toSorted((left, right) => left - right)[SUSTAINED_INTERVALS >> 1];
  }

  /**
   * Records that a timer which was due at `dueMs` runs now. Its delay stands for at most `coveredMs`
   * before that, so that one rare timer of an idle process does not count as overload.
   */
  record(dueMs: number, nowMs: number, coveredMs: number = Infinity): void {
    const sinceMs = Math.max(this.lastMs, dueMs - coveredMs);
    this.weightedSum += Math.max(0, nowMs - dueMs) * (nowMs - sinceMs);
    this.lastMs = nowMs;
    if (nowMs - this.intervalStartMs < INTERVAL_MS) return;
    this.means.unshift(Math.round(this.weightedSum / (nowMs - this.intervalStartMs)));
    this.means.pop();
    this.wasLate = this.means.slice(0, RECENT_INTERVALS).some((mean) => mean >= LATE_MS);
    this.intervalStartMs = nowMs;
    this.weightedSum = 0;
  }
}
