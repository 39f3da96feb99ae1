/**
 * This module limits how long the jobs of `trilog work` may continue after it was told to stop. It
 * then aborts their signals, upon which a runner interrupts the jobs and releases them.
 */

import { afterLongDelay, type Clock, type Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Job } from "../../client/workers/job.ts";
import type { JobRunner, Verdict } from "./job_runner.ts";

export class GracePeriod implements JobRunner {
  private readonly running = new Set<readonly Job[]>();
  private readonly reason = new TrilogError(
    "cancelled",
    "Cannot finish the job: its worker was stopped, and --grace has passed",
  );
  private timer: Timer | null = null;
  private readonly start = () => {
    this.timer = afterLongDelay(this.clock, this.graceMs, () => {
      for (const job of [...this.running].flat()) job.abort(this.reason);
    });
  };

  constructor(
    private readonly clock: Clock,
    private readonly runner: JobRunner,
    private readonly stopSignal: AbortSignal,
    private readonly graceMs: number,
  ) {
    if (graceMs < Infinity) stopSignal.addEventListener("abort", this.start);
  }

  get isPaused(): boolean {
    return this.runner.isPaused === true;
  }

  async run(jobs: readonly Job[]): Promise<Verdict> {
    this.running.add(jobs);
    const verdict = await this.runner.run(jobs).finally(() => this.running.delete(jobs));
    const wasInterrupted = verdict.outcome === "failed" &&
      jobs.some(({ signal }) => signal.reason === this.reason);
    return wasInterrupted ? { ...verdict, outcome: "put back" } : verdict;
  }

  [Symbol.dispose](): void {
    this.stopSignal.removeEventListener("abort", this.start);
    this.timer?.cancel();
  }
}
