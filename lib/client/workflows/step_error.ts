/** This module defines the error that a handler gets for a step that has failed. */

import { PermanentError } from "../workers/job_errors.ts";

/** What a job stores about a step that has finally failed. */
export interface StepFailure {
  /** The name of the error that the step's function has thrown, or else of its class, such as `CardDeclined`. */
  readonly name: string;
  /** The first KiB of that error's message. */
  readonly message: string;
  /** That error's `code`, if it is a number or a string of up to 64 characters. */
  readonly code?: string | number | undefined;
  /**
   * Whether an earlier try may have had its effect, because a crash, a timeout or a stopping worker
   * has cut it off. In a job with a version, every error but a `PermanentError` counts too. Ask the
   * other system before you compensate.
   */
  readonly mayHaveSucceeded: boolean;
}

/**
 * A step has thrown a `PermanentError`, or has used up its retries. The error has the
 * name, the message and the code of the original, but not its class or its other fields, so that it is
 * equal in every run. If the handler does not catch it, the job is dead.
 */
export class StepError extends PermanentError implements StepFailure {
  /** The name of the step. */
  readonly step: string;
  /** See {@link StepFailure.code}. */
  declare readonly code?: string | number | undefined;
  /** See {@link StepFailure.mayHaveSucceeded}. */
  readonly mayHaveSucceeded: boolean;

  /** @internal */
  constructor(step: string, { name, message, code, mayHaveSucceeded }: StepFailure) {
    super(message);
    this.name = name;
    this.step = step;
    if (code !== undefined) this.code = code;
    this.mayHaveSucceeded = mayHaveSucceeded;
  }
}
