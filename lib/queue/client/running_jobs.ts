/**
 * This module tracks the jobs that a worker has passed to the application and that have no outcome
 * yet. It aborts their signals when they time out or their leases are lost.
 */

import { afterLongDelay, type Clock, type Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/units.ts";
import type { Job } from "./job.ts";

export class RunningJobs {
  /** The jobs and their timeouts, keyed by delivery. */
  private readonly jobs = new Map<string, { readonly job: Job; readonly timer: Timer | null }>();

  constructor(private readonly clock: Clock) {}

  /** Records the start of a job. A `timeoutMs` of 0 means that the job may run for any time. */
  add(key: string, job: Job, timeoutMs: number): void {
    const timer = timeoutMs === 0 ? null : afterLongDelay(this.clock, timeoutMs, () => {
      // The error message does not identify the job, so that all timeouts have the same text. The
      // coordinator stores identical texts only once.
      const reason = `it ran longer than the group's timeout of ${formatDuration(timeoutMs)}`;
      job.timeOut(new TrilogError("deadline_exceeded", `Cannot finish the job: ${reason}`));
    });
    this.jobs.set(key, { job, timer });
  }

  /** Records that a job has an outcome. */
  remove(key: string): void {
    this.jobs.get(key)?.timer?.cancel();
    this.jobs.delete(key);
  }

  /**
   * Aborts the signal of a job that was cancelled or has lost its lease. The timer for the job's
   * timeout is not cancelled.
   */
  abortLost(key: string): void {
    const reason = "it was cancelled, or its lease has ended and another worker may run it";
    this.jobs.get(key)?.job.abort(new TrilogError("fenced", `Cannot finish the job: ${reason}`));
  }

  /** Aborts all jobs, because the worker can no longer renew their leases. */
  abortAll(reason: TrilogError): void {
    for (const [key, { job }] of [...this.jobs]) {
      this.remove(key);
      job.abort(reason);
    }
  }
}
