/**
 * This module simulates the clocks of one machine. The monotonic clock runs slightly too fast or
 * too slow. The wall clock has an offset that can jump. Both keep running while the process is
 * paused.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import type { SimProcess } from "./process.ts";

/** The date at which wall clocks start, 2024-01-01T00:00:00Z. */
export const WALL_START_MS = 1_704_067_200_000;

/** The longest turn of a machine that simulates `Clock.afterMicrotasks`. */
const SHORT_TURN_MS = 0.01;

export interface SimClockOptions {
  /**
   * The milliseconds that this clock advances per millisecond of true virtual time, for example
   * 0.99 to 1.01.
   */
  readonly rate: number;
  /** How far the wall clock is ahead of (or behind) the true time at the start. */
  readonly wallOffsetMs: number;
  /**
   * The duration of one event-loop turn. Input that arrives within a turn is processed together.
   */
  readonly turnMs: number;
}

export const exactClock: SimClockOptions = { rate: 1, wallOffsetMs: 0, turnMs: 0 };

export class SimClock implements Clock {
  private wallJumpsMs = 0;
  /** The number of times that the wall clock was set. */
  wallClockJumps = 0;
  /** The reading of the monotonic clock while it is stopped, or null while it runs. */
  private stoppedAtMs: number | null = null;
  /** The total time that the clock missed while it was stopped. */
  private missedMs = 0;
  /** Whether the last call of `afterMicrotasks` ran without waiting for a turn. */
  private skipsTurn = false;

  constructor(
    private readonly process: SimProcess,
    private readonly options: SimClockOptions = exactClock,
  ) {}

  monotonicMs(): number {
    return this.stoppedAtMs ?? this.process.nowMs * this.options.rate - this.missedMs;
  }

  wallMs(): number {
    const machineTimeMs = this.monotonicMs() + this.options.wallOffsetMs + this.wallJumpsMs;
    return WALL_START_MS + Math.floor(machineTimeMs);
  }

  after(delayMs: number, run: () => void): Timer {
    // The extra microsecond keeps rounding from firing the timer before this clock has reached the
    // deadline.
    return this.process.after(delayMs / this.options.rate + 0.001, "timer", run);
  }

  nextTurn(run: () => void): void {
    this.process.after(this.options.turnMs, "turn", run);
  }

  /**
   * Runs every other call at once if turns are short. The remaining calls wait for a turn, as the
   * end of a chain does on the system clock. Machines with longer turns always wait, so that their
   * runs cover turns with many inputs.
   */
  afterMicrotasks(run: () => void): void {
    const { turnMs } = this.options;
    this.skipsTurn = !this.skipsTurn && turnMs <= SHORT_TURN_MS;
    this.process.after(this.skipsTurn ? 0 : turnMs, "turn", run);
  }

  /**
   * Stops the clock, or resumes it from the reading at which it stopped. Timers still fire, so the
   * process keeps running without noticing that time passes.
   */
  setStopped(stopped: boolean): void {
    const nowMs = this.monotonicMs();
    this.stoppedAtMs = stopped ? nowMs : null;
    if (!stopped) this.missedMs = this.process.nowMs * this.options.rate - nowMs;
  }

  /** Lets time pass on both clocks without firing a timer, which saves simulating a quiet period. */
  skip(durationMs: number): void {
    this.missedMs -= durationMs;
  }

  get isStopped(): boolean {
    return this.stoppedAtMs !== null;
  }

  /** Moves the wall clock forward or back. The monotonic clock does not change. */
  jumpWall(byMs: number): void {
    this.wallJumpsMs += byMs;
    this.wallClockJumps += 1;
  }
}
