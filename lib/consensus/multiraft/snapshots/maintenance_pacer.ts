/**
 * This module paces the disk work that blocks the process but is not urgent, which is rolling
 * segments by age and writing checkpoints. Such work falls due in many groups at the same moment if
 * they were created or written together. Doing it all at once would delay heartbeats for seconds
 * and cause elections, so all groups of a process share one budget of time.
 */

import type { Clock, Timer } from "../../../base/time/clock.ts";

/** The inverse of the fraction of time that the tasks may take. */
const COST_FACTOR = 4;
/** The cost of a quick task, which also causes work in the background. */
const MIN_COST_MS = 5;
/** The budget that can be saved up, so that a process with few groups never waits. */
const BURST_MS = 80;
/** The cap on the cost of one task, because its duration includes any pause of the process. */
const MAX_COST_MS = 1_000;

export class MaintenancePacer {
  /** The time at which the whole budget is available again. */
  private restoredAtMs = -Infinity;
  /** The waiting tasks, oldest first. */
  private readonly waiting = new Set<() => void>();
  private timer: Timer | null = null;

  constructor(private readonly clock: Clock) {}

  /** Runs a task if no other is waiting and the budget allows it. Returns whether it ran. */
  tryRun(task: () => void): boolean {
    if (this.waiting.size > 0 || this.delayMs > 0) return false;
    this.run(task);
    return true;
  }

  /** Runs a task when it is its turn, but only once if it is already waiting. It must not throw. */
  enqueue(task: () => void): void {
    this.waiting.add(task);
    this.timer ??= this.clock.after(Math.max(1, this.delayMs), () => this.runWaiting());
  }

  cancel(task: () => void): void {
    if (!this.waiting.delete(task) || this.waiting.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }

  /** Runs a task that cannot wait, and charges at least `minCostMs` to the budget. */
  run(task: () => void, minCostMs: number = MIN_COST_MS): void {
    const startMs = this.clock.monotonicMs();
    try {
      task();
    } finally {
      const costMs = Math.max(minCostMs, COST_FACTOR * (this.clock.monotonicMs() - startMs));
      this.restoredAtMs = Math.max(this.restoredAtMs, startMs) + Math.min(costMs, MAX_COST_MS);
    }
  }

  private get delayMs(): number {
    return Math.ceil(this.restoredAtMs - BURST_MS - this.clock.monotonicMs());
  }

  private runWaiting(): void {
    this.timer = null;
    for (const task of this.waiting) {
      if (this.delayMs > 0) return this.enqueue(task);
      this.waiting.delete(task);
      this.run(task);
    }
  }
}
