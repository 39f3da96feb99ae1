/** This module declares what `trilog work` needs from a way of running jobs. */

import type { Job } from "../../client/workers/job.ts";

/**
 * The outcome of a job, for the summary. "put back" means that the job was released after a
 * temporary failure, and "given up" means that it was rejected. These strings are also keys of the
 * JSON output.
 */
export type JobOutcome = "done" | "failed" | "put back" | "given up";

/** The outcome of some jobs, which has been reported but may not be durable yet. */
export interface Verdict {
  readonly outcome: JobOutcome;
  readonly confirmations: readonly Promise<void>[];
  /** The number of jobs that were rejected without running. `outcome` is that of the others. */
  readonly rejectedCount?: number;
}

export interface JobRunner {
  /** Runs jobs and reports their outcome. If it rejects, the worker stops. */
  run(jobs: readonly Job[]): Promise<Verdict>;
  /** While it is true, the worker takes no jobs. */
  readonly isPaused?: boolean;
  /** Resolves when the last output of the jobs has been passed on. */
  flush?(): Promise<void>;
}
