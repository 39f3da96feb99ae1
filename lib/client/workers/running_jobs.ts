/**
 * This module tracks the jobs that a worker has passed to the application and that have no outcome
 * yet. It aborts their signals when they time out or their leases are lost.
 */

import { afterLongDelay, type Clock, type Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/text/units.ts";
import type { Delivery } from "../../protocol/mod.ts";
import type { Job } from "./job.ts";

export class RunningJobs {
  /**
   * The jobs, keyed by the identity of the delivered object. Building and hashing
   * a string for each job would cost more than the rest of this class.
   */
  private readonly jobs = new Map<Delivery, Job>();

  constructor(private readonly clock: Clock) {}

  /** Records the start of a job. A `timeoutMs` of 0 means that the job may run for any time. */
  add(delivery: Delivery, job: Job, timeoutMs: number): void {
    this.jobs.set(delivery, job);
    if (timeoutMs === 0) return;
    let timer = this.startTimeout(job, timeoutMs);
    job.timeout = {
      sinceMs: this.clock.monotonicMs(),
      cancel: () => timer.cancel(),
      restart: () => {
        timer.cancel();
        if (this.jobs.has(delivery)) timer = this.startTimeout(job, timeoutMs);
      },
    };
  }

  private startTimeout(job: Job, timeoutMs: number): Timer {
    return afterLongDelay(this.clock, timeoutMs, () => {
      // The error message does not identify the job, so that all timeouts have the same text. The
      // coordinator stores identical texts only once.
      const reason = `it ran longer than its timeout of ${formatDuration(timeoutMs)}`;
      job.timeOut(new TrilogError("deadline_exceeded", `Cannot finish the job: ${reason}`));
    });
  }

  /** Records that a job has an outcome. */
  remove(delivery: Delivery): void {
    this.jobs.get(delivery)?.timeout?.cancel();
    this.jobs.delete(delivery);
  }

  /**
   * Aborts the signal of a job that was cancelled or has lost its lease. The timer for the job's
   * timeout is not cancelled.
   */
  abortLost(delivery: Delivery): void {
    this.fence(delivery, "it was cancelled, or its lease has ended and another worker may run it");
  }

  abortUnrenewed(delivery: Delivery): void {
    this.fence(delivery, "its lease could not be renewed in time, and another worker may run it");
  }

  private fence(delivery: Delivery, reason: string): void {
    this.jobs.get(delivery)?.abort(
      new TrilogError("fenced", `Cannot finish the job: ${reason}`),
    );
  }

  /** Aborts all jobs, because the worker can no longer renew their leases. */
  abortAll(reason: TrilogError): void {
    for (const [delivery, job] of [...this.jobs]) {
      this.remove(delivery);
      job.abort(reason);
    }
  }
}
