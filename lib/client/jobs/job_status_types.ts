/** This module declares the types with which applications follow a job and read results. */

import type { ChildCounts } from "../../protocol/jobs/job_results.ts";
import type { JobAttempt, JobState } from "./job_types.ts";

/**
 * How a job has finished. An `expired` job passed its expiry time before it could run. The
 * message of a `lost` job was deleted by retention, or lost in a recovery. A job has the outcome
 * `dead` only after it has left the list of dead jobs.
 */
export type JobOutcome = "done" | "cancelled" | "expired" | "lost" | "dead";

/**
 * The state of a job, whether it is finished or not. A job is `unscanned` until its group has read
 * it, which normally takes milliseconds. It is `forgotten` if it is finished and has no stored result.
 */
export type JobStatusState = "unscanned" | JobState | JobOutcome | "forgotten";

/** What a group knows about one job. Times are in milliseconds since the Unix epoch. */
export interface JobStatus<Result = unknown> {
  /** The address of the job, as `topic/partition/offset`. */
  readonly address: string;
  /** The id with which the job was added. It is null without an id, or if no results are kept. */
  readonly id: string | null;
  /** The state of the job. */
  readonly state: JobStatusState;
  /** The number of attempts so far, including a running one. */
  readonly attempts: number;
  /** What an unfinished job has last passed to `job.progress`, in this attempt or before a wait. */
  readonly progress: unknown;
  /** For an unfinished parent, how many children of its latest call are done and dead. */
  readonly children?: ChildCounts;
  /** The value of a job that is done. */
  readonly result: Result | undefined;
  /** The last failed attempt of a job that is not done, or null. */
  readonly error: JobAttempt | null;
  /** The time at which the job was added, or null if the group does not know it. */
  readonly enqueuedAtMs: number | null;
  /** The time at which a delayed job becomes ready, or since which a job has been ready. */
  readonly readyAtMs: number | null;
  /** The time at which the job finished or died, or null. */
  readonly endedAtMs: number | null;
  /** The duration of the attempt that completed the job, or null. */
  readonly runMs: number | null;
  /** It is present if the job is `cancelled` because a newer job of a debounced queue replaced it. */
  readonly superseded?: true;
  /** The address of that newer job, which may have been superseded in turn. */
  readonly successor?: string;
}

/** The options for waiting for a job. */
export interface JobWaitOptions {
  /**
   * How long to wait, in milliseconds. The default is 60,000 for `result`, and `Infinity` for
   * `watch`. The job itself continues after a timeout.
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait with the error `cancelled`. */
  readonly signal?: AbortSignal | undefined;
}

/** A stored result. */
export interface JobResult<Result = unknown>
  extends Omit<JobStatus<Result>, "state" | "progress" | "readyAtMs" | "endedAtMs"> {
  /** How the job has finished. */
  readonly state: JobOutcome;
  /** The time at which the job finished. */
  readonly endedAtMs: number;
  /** The number of adjacent jobs from `address` on. It is above 1 only if over 1,000 ended at once. */
  readonly count: number;
}

/** The options for listing results. */
export interface JobResultListOptions {
  /** Selects the results with one outcome. */
  readonly state?: JobOutcome | undefined;
  /** Where the page starts, which is the `next` of the previous page, or null for the first. */
  readonly after?: string | null | undefined;
  /** The maximum number of results, from 1 to 1,000. Defaults to 100. */
  readonly limit?: number | undefined;
}

/** A page of results, newest first. */
export interface JobResultPage<Result = unknown> {
  /** The results of this page. */
  readonly results: JobResult<Result>[];
  /** The value of `after` for the next page, or null if this is the last page. */
  readonly next: string | null;
}

/** Percentiles of a duration, in milliseconds. */
export interface JobPercentiles {
  /** The number of recent samples, which is at most 1,000. */
  readonly samples: number;
  /** The median. */
  readonly p50: number;
  /** The 95th percentile. */
  readonly p95: number;
  /** The 99th percentile. */
  readonly p99: number;
}

/** The timings of a group's recent jobs, and the size of its results. */
export interface JobStatistics {
  /** The number of jobs that have a stored result. */
  readonly results: number;
  /** The size that the results count towards their limit. */
  readonly resultBytes: number;
  /** The age of the oldest result, or null if there is none. */
  readonly oldestResultAgeMs: number | null;
  /** The total of the results that were deleted early because of the size limit. */
  readonly evictedResults: number;
  /** The time since a result was last deleted early, or null if none was. */
  readonly lastEvictionAgeMs: number | null;
  /** How long jobs were ready before their delivery. It is null until the coordinator delivers one. */
  readonly waitingMs: JobPercentiles | null;
  /** How long the attempts ran that completed a job. It is null until one completes. */
  readonly runningMs: JobPercentiles | null;
}
