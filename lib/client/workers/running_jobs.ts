/**
 * This module tracks the jobs that a worker has passed to the application and that have no outcome
 * yet. It aborts their signals when they time out or their leases are lost.
 */

import { afterLongDelay, type Clock, type Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/text/units.ts";
import type { Delivery } from "../../protocol/mod.ts";
import type { JobSteps } from "../workflows/job_steps.ts";
import type { Job } from "./job.ts";

/** The timeout of one job. Each stored step restarts it, so it has no timer of its own. */
class JobTimeout {
  dueMs: number;

  constructor(private readonly jobs: RunningJobs, readonly sinceMs: number, readonly ms: number) {
    this.dueMs = sinceMs + ms;
  }

  cancel(): void {
    this.dueMs = Infinity;
  }

  restart(): void {
    const nowMs = this.jobs.clock.monotonicMs();
    this.dueMs = nowMs + this.ms;
    this.jobs.checkAfter(nowMs, this.ms);
  }
}

export class RunningJobs {
  /**
   * The jobs, keyed by the identity of the delivered object. Building and hashing
   * a string for each job would cost more than the rest of this class.
   */
  private readonly jobs = new Map<Delivery, Job>();
  /** It fires no later than the earliest timeout is due. */
  private timer: Timer | null = null;
  private timerDueMs = Infinity;

  constructor(readonly clock: Clock) {}

  /** Records the start of a job. A `timeoutMs` of 0 means that the job may run for any time. */
  add(delivery: Delivery, job: Job, timeoutMs: number): void {
    this.jobs.set(delivery, job);
    if (timeoutMs === 0) return;
    const nowMs = this.clock.monotonicMs();
    job.timeout = new JobTimeout(this, nowMs, timeoutMs);
    this.checkAfter(nowMs, timeoutMs);
  }

  /** Makes sure that the timeouts are checked within `delayMs`. */
  checkAfter(nowMs: number, delayMs: number): void {
    if (nowMs + delayMs >= this.timerDueMs || this.jobs.size === 0) return;
    this.timer?.cancel();
    this.timerDueMs = nowMs + delayMs;
    this.timer = afterLongDelay(this.clock, delayMs, () => this.checkTimeouts());
  }

  private checkTimeouts(): void {
    // A timer of the runtime may fire a fraction of a millisecond early.
    const nowMs = Math.max(this.clock.monotonicMs(), this.timerDueMs);
    this.stopTimer();
    let nextMs = Infinity;
    for (const job of this.jobs.values()) {
      const timeout = job.timeout as JobTimeout | null;
      if (timeout === null) continue;
      if (timeout.dueMs <= nowMs) timeOut(job, timeout);
      else nextMs = Math.min(nextMs, timeout.dueMs);
    }
    const laterMs = this.clock.monotonicMs();
    this.checkAfter(laterMs, Math.max(0, Math.ceil(nextMs - laterMs)));
  }

  private stopTimer(): void {
    this.timer?.cancel();
    this.timer = null;
    this.timerDueMs = Infinity;
  }

  /**
   * Records that a job has an outcome. If another one is about to start, the timer stays, because a
   * backlog would otherwise need one for each job. The caller must then call {@link rest} later.
   */
  remove(delivery: Delivery, hasSuccessor = false): void {
    this.jobs.delete(delivery);
    if (!hasSuccessor) this.rest();
  }

  /** Stops the timer if no job is running, because it would keep a stopped worker's process alive. */
  rest(): void {
    if (this.jobs.size === 0) this.stopTimer();
  }

  /**
   * Aborts the signal of a job that was cancelled or has lost its lease. The job's timeout is
   * not cancelled.
   */
  abortLost(delivery: Delivery): void {
    this.fence(delivery, "it was cancelled, or its lease has ended and another worker may run it");
  }

  /** Tells a job that it is cancelled. A running step is stored first, so its handler is told later. */
  cancel(delivery: Delivery): void {
    const job = this.jobs.get(delivery);
    if (job === undefined) return;
    job.isDraining = true;
    if ((job.steps as JobSteps | null)?.mayHaveUnstoredEffects || job.isAborted) return;
    job.isCancelled = true;
    this.fence(delivery, "it was cancelled");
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
    this.rest();
  }
}

function timeOut(job: Job, timeout: JobTimeout): void {
  timeout.cancel();
  // The error message does not identify the job, so that all timeouts have the same text. The
  // coordinator stores identical texts only once.
  const reason = `it ran longer than its timeout of ${formatDuration(timeout.ms)}`;
  job.timeOut(new TrilogError("deadline_exceeded", `Cannot finish the job: ${reason}`));
}
