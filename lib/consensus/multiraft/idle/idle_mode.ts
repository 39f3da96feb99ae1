/**
 * This module slows the periodic tasks of a process that has no peers while all its groups are
 * quiescent. The host decides when that is the case.
 */

import { every, type PeriodicTask } from "../../../base/async/periodic.ts";
import type { Clock } from "../../../base/time/clock.ts";

/** It is well below the gap between two readings that `RunningTime` takes for a pause. */
export const IDLE_TICK_MS = 500;

export class IdleMode {
  isOn = false;
  private readonly tasks: PeriodicTask[] = [];

  constructor(private readonly clock: Clock) {}

  /** Starts a task for the life of the process. It keeps its interval while it `hasWork`. */
  every(intervalMs: number, hasWork: () => boolean, run: () => void): PeriodicTask {
    const task = every(this.clock, () => this.isOn && !hasWork() ? IDLE_TICK_MS : intervalMs, run);
    this.tasks.push(task);
    return task;
  }

  set(isOn: boolean): void {
    if (isOn === this.isOn) return;
    this.isOn = isOn;
    for (const task of this.tasks) task.reschedule();
  }
}
