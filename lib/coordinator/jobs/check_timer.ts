/**
 * This module keeps a coordinator's timer for the next thing that is due. The timer only ever moves
 * to an earlier time until it fires, so frequent events cannot postpone a check.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";

/** Checks are at least this far apart, so that jobs with close due times share an entry. */
export const MIN_CHECK_INTERVAL_MS = 50;
/** The delay of a check for which no worker waits. */
export const RELAXED_CHECK_MS = 200;
/** A sweep is a check that also does the housekeeping, and notices that a clock has jumped. */
export const SWEEP_INTERVAL_MS = 1_000;
/** The runtime rounds delays, so its timers may fire this much too early. */
export const TIMER_ERROR_MS = 2;

/**
 * Rounds a monotonic time down to just before a multiple of `stepMs`, where the system clock serves
 * all timers with one wake-up.
 */
export function sharedTimeBefore(timeMs: number, stepMs: number): number {
  return Math.floor(timeMs / stepMs) * stepMs - 0.5;
}

export class CheckTimer {
  /** The monotonic time of the next check, or of the one that is running. */
  dueMs = Infinity;
  private checkedMs = -Infinity;
  private sweepDueMs = -Infinity;
  private timer: Timer | null = null;
  private isStopped = false;

  /** `dueInMs` returns null if there is nothing to sweep either. */
  constructor(
    private readonly clock: Clock,
    private readonly dueInMs: () => number | null,
    private readonly check: (isSweep: boolean) => void,
  ) {}

  /** Must be called after every event that may have made something due sooner. */
  update(): void {
    const nowMs = this.clock.monotonicMs();
    // Asking visits every group and worker, which is in vain if no check could be earlier.
    if (!this.isEarlier(this.earliestMs(nowMs))) return;
    const delayMs = this.dueInMs();
    if (delayMs !== null) this.advanceTo(Math.min(nowMs + delayMs, this.sweepDueMs), nowMs);
  }

  checkSoon(): void {
    const nowMs = this.clock.monotonicMs();
    this.advanceTo(nowMs + MIN_CHECK_INTERVAL_MS, nowMs);
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
  }

  private earliestMs(nowMs: number): number {
    return Math.max(nowMs, this.checkedMs + MIN_CHECK_INTERVAL_MS);
  }

  private isEarlier(dueMs: number): boolean {
    return !this.isStopped && dueMs <= this.dueMs - TIMER_ERROR_MS;
  }

  private advanceTo(wantedMs: number, nowMs: number): void {
    const dueMs = Math.max(wantedMs, this.earliestMs(nowMs));
    if (!this.isEarlier(dueMs)) return;
    this.timer?.cancel();
    this.dueMs = dueMs;
    this.timer = this.clock.after(dueMs - nowMs, () => this.fire());
  }

  private fire(): void {
    const nowMs = this.checkedMs = this.clock.monotonicMs();
    const horizonMs = nowMs + MIN_CHECK_INTERVAL_MS;
    const isSweep = horizonMs > this.sweepDueMs;
    if (isSweep) {
      this.sweepDueMs = sharedTimeBefore(horizonMs + SWEEP_INTERVAL_MS, SWEEP_INTERVAL_MS);
    }
    this.check(isSweep);
    this.dueMs = Infinity;
    this.update();
  }
}
