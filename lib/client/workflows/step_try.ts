/** This module decides what the failure of one try of an outermost step means. */

import type { Job, Requeue } from "../workers/job.ts";
import { PermanentError } from "../workers/job_errors.ts";
import type { DeferredFailure } from "./deferred_failures.ts";
import type { FailedStep } from "./failed_steps.ts";
import { endedError } from "./run_state.ts";

export class StepTry {
  /** The retry or release that the step's function has asked for. */
  requeue: Requeue | null = null;
  /** Whether something outside the step has ended the try, so that its failure cannot be final. */
  isCutShort = false;
  /** The job's attempt when the function began, or null before that. A stored sibling resets the job's. */
  private attempt: number | null = null;

  constructor(
    private readonly job: Job,
    private readonly retries: number,
    public mayHaveSucceeded: boolean,
    readonly timeoutMs: number,
  ) {}

  /** Throws if the function must not run. `earlier` is the final failure of an earlier run. */
  begin(earlier: DeferredFailure | undefined): void {
    if (earlier !== undefined) {
      const { name, message, code, mayHaveSucceeded, finality } = earlier;
      [this.attempt, this.mayHaveSucceeded] = [Infinity, mayHaveSucceeded];
      const error = finality === "exhausted" ? new Error(message) : new PermanentError(message);
      throw Object.assign(error, { name, code, stack: `${name}: ${message}` });
    }
    if (this.job.isDraining) {
      this.requeue = this.job.requeueOf("release", {});
      throw endedError();
    }
    this.attempt = this.job.attempt;
  }

  failureOf(error: unknown): Omit<FailedStep, "name" | "race"> {
    const { job, attempt, mayHaveSucceeded } = this;
    const isPermanent = error instanceof PermanentError;
    const requeue = isPermanent ? null : this.requeue;
    const thrown = requeue === null
      ? error ?? `The step threw ${error}`
      : requeue.error ?? new Error(`The step has asked for a ${requeue.outcome}`);
    const isLast = attempt !== null && attempt > Math.min(this.retries, job.retries) &&
      requeue?.outcome !== "release" && !this.isCutShort;
    return { thrown, requeue, isFinal: isPermanent || isLast, mayHaveSucceeded };
  }
}
