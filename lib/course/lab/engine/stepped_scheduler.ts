/**
 * This module provides a scheduler that advances only as far as it is allowed to, so that a run can
 * be watched event by event. The simulation needs no changes, because it waits in `runUntil` as
 * usual.
 */

import { Scheduler } from "../../../verify/sim/scheduler.ts";

/** The limits up to which a run may advance. */
export interface Allowance {
  /** The virtual time up to which events may run. */
  readonly untilMs: number;
  /** The maximum number of events. */
  readonly events: number;
  /** The run stops after the first event for which this returns true. */
  readonly stop?: () => boolean;
}

export class SteppedScheduler extends Scheduler {
  private allowance: Allowance = { untilMs: 0, events: 0 };
  private firstStep = 0;
  /** Resumes the simulation, which is waiting for the next call of `allow`. */
  private resume: (() => void) | null = null;
  /** Resolves the promise from `allow` when the simulation has to wait again. */
  private onPaused: (() => void) | null = null;

  /** Lets the simulation advance. Resolves when it has reached the limits or has ended. */
  allow(allowance: Allowance): Promise<void> {
    return new Promise((resolve) => {
      this.allowance = allowance;
      this.firstStep = this.steps;
      this.onPaused = resolve;
      const { resume } = this;
      this.resume = null;
      resume?.();
    });
  }

  /** Releases a caller of `allow` after the simulation has ended. */
  end(): void {
    this.onPaused?.();
    this.onPaused = null;
  }

  override async runUntil(
    untilMs: number,
    done: () => boolean = () => false,
  ): Promise<boolean> {
    for (;;) {
      if (done()) return true;
      if (this.isUsedUp) await this.pause();
      else {
        const { allowance } = this;
        const limitMs = Math.min(untilMs, allowance.untilMs);
        let reached = false;
        const stopped = await super.runUntil(limitMs, () => {
          reached = done();
          return reached || this.shouldStop(allowance);
        });
        if (reached) return true;
        if (!stopped && limitMs === untilMs) return false;
        if (stopped || limitMs === allowance.untilMs) await this.pause();
      }
    }
  }

  private get isUsedUp(): boolean {
    return this.steps - this.firstStep >= this.allowance.events ||
      this.nowMs > this.allowance.untilMs;
  }

  private shouldStop({ events, stop }: Allowance): boolean {
    const count = this.steps - this.firstStep;
    return count >= events || (count > 0 && stop?.() === true);
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => {
      this.resume = resolve;
      const { onPaused } = this;
      this.onPaused = null;
      onPaused?.();
    });
  }
}
