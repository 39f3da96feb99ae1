/**
 * This module tracks the jobs that a worker has passed to the application and that have no outcome
 * yet. It aborts their signals when they time out or their leases are lost.
 */

import { afterLongDelay, type Clock, type Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/units.ts";
import type { Delivery } from "../protocol/mod.ts";
import type { Job } from "./job.ts";

export class RunningJobs {
  /**
   * The jobs and their timeouts, keyed by the identity of the delivered object. Building and hashing
   * a string for each job would cost more than the rest of this class.
   */
  private readonly jobs = new Map<Delivery, { readonly job: Job; readonly timer: Timer | null }>();

  constructor(private readonly clock: Clock) {}

  /** Records the start of a job. A `timeoutMs` of 0 means that the job may run for any time. */
  add(delivery: Delivery, job: Job, timeoutMs: number): void {
    const timer = timeoutMs === 0 ? null : afterLongDelay(this.clock, timeoutMs, () => {
      // The error message does not identify the job, so that all timeouts have the same text. The
      // coordinator stores identical texts only once.
      const reason = `it ran longer than the group's timeout of ${formatDuration(timeoutMs)}`;
      job.timeOut(new TrilogError("deadline_exceeded", `Cannot finish the job: ${reason}`));
    });
    this.jobs.set(delivery, { job, timer });
  }

  /** Records that a job has an outcome. */
  remove(delivery: Delivery): void {
    this.jobs.get(delivery)?.timer?.cancel();
    this.jobs.delete(delivery);
  }

  /**
   * Aborts the signal of a job that was cancelled or has lost its lease. The timer for the job's
   * timeout is not cancelled.
   */
  abortLost(delivery: Delivery): void {
    const reason = "it was cancelled, or its lease has ended and another worker may run it";
    this.jobs.get(delivery)?.job.abort(
      new TrilogError("fenced", `Cannot finish the job: ${reason}`),
    );
  }

  /** Aborts all jobs, because the worker can no longer renew their leases. */
  abortAll(reason: TrilogError): void {
    for (const [delivery, { job }] of [...this.jobs]) {
      this.remove(delivery);
      job.abort(reason);
    }
  }
}
