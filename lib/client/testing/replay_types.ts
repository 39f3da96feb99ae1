/** This module declares the result of `replayJobs`. */

import { TrilogError } from "../../base/errors.ts";

/** What a handler would do with one unfinished job. */
export interface ReplayedJob {
  /** The address of the job. */
  readonly address: string;
  /** The id of the job, or null. */
  readonly id: string | null;
  /** What `job.version` would be. */
  readonly version: number;
  /**
   * - `continues` means that the job would go on, wait or end.
   * - `held` means that the handler does not match the job's record. A job of version 0 would lose
   *   attempts instead.
   * - `throws` means that the handler or the validator of the input has failed.
   * - `postponed` means that a higher version has run the job, so this one would not receive it.
   * - `unreadable` means that the job's input or its steps could not be read.
   */
  readonly outcome: "continues" | "held" | "throws" | "postponed" | "unreadable";
  /** The steps and waits that the handler has called, and that have no result yet. */
  readonly nextCalls: readonly string[];
  /** The stored steps and waits that the handler has neither called nor waived. */
  readonly uncalled: readonly string[];
  /** Why the job would not continue, or null. */
  readonly error: Error | null;
}

/** What a handler would do with all unfinished jobs of a workflow. */
export interface ReplayReport {
  /** The jobs, ordered by address. */
  readonly jobs: readonly ReplayedJob[];
  /**
   * What jobs of version 0 may do but others may not, such as skipping a stored step. These lines are
   * also printed.
   */
  readonly warnings: readonly string[];
}

/** Some unfinished jobs would not continue under a handler. Its code is `invalid_argument`. */
export class ReplayError extends TrilogError {
  /** The report, with the jobs that would continue too. */
  readonly report: ReplayReport;

  /** @internal */
  constructor(message: string, report: ReplayReport) {
    super("invalid_argument", message);
    this.report = report;
    // An uncaught error is printed with its enumerable fields, which would list every job.
    Object.defineProperty(this, "report", { enumerable: false });
  }
}
