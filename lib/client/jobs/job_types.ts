/** This module declares the types with which applications inspect and manage jobs. */

import type { SettingOverride } from "../../protocol/jobs/setting_override.ts";
import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";
import type {
  DebounceOptions,
  DebounceSettings,
  HistoryOptions,
  HistorySettings,
  PerKeyOptions,
  PerKeySettings,
} from "./feature_types.ts";

/**
 * The state of a job that is not finished. A `delayed` job is scheduled for later or waits for a
 * retry, a `blocked` job waits for an earlier job with its key, a `suspended` job waits for a time, a
 * signal or its children, and a `dead` job is not retried.
 */
export type JobState = "ready" | "delayed" | "blocked" | "running" | "suspended" | "dead";

/** The number of a group's jobs in each state, and the totals since the group was created. */
export interface JobCounts {
  /** The number of jobs that could start now. */
  readonly ready: number;
  /** The number of jobs that are scheduled for later or wait for a retry. */
  readonly delayed: number;
  /** The number of jobs that wait for an earlier job with their key. */
  readonly blocked: number;
  /** The number of jobs that workers hold. */
  readonly running: number;
  /** The number of jobs that wait for a time, a signal or their children. */
  readonly suspended: number;
  /** The number of dead jobs, including dead-lettered ones that are still listed. */
  readonly dead: number;
  /** The number of messages that the group has not read yet, so that their state is unknown. */
  readonly unscanned: number;
  /** How long the oldest ready job has been ready, or null if no job is ready. */
  readonly oldestReadyAgeMs: number | null;
  /** The total of the jobs that workers have completed. */
  readonly completed: number;
  /** The total of the failed attempts. */
  readonly failedAttempts: number;
  /** The total of the cancelled jobs. */
  readonly cancelled: number;
  /** The total of the cancelled jobs that newer jobs of a debounced queue have replaced. */
  readonly superseded?: number;
  /** The total of the jobs that expired before they could run. */
  readonly expired: number;
  /** The number of unfinished jobs whose messages were deleted by retention or lost in a recovery. */
  readonly lost: number;
}

/** A failed attempt of a job. */
export interface JobAttempt {
  /** The number of the attempt. It starts at 1 again when a dead job is retried. */
  readonly attempt: number;
  /** The time of the failure, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  /** The name and host of the worker, or an empty string if they are unknown. */
  readonly worker: string;
  /** The message of the error. */
  readonly message: string;
  /** The stack trace, or the end of a command's standard error. */
  readonly stack: string | null;
}

/** A job with its message and its failed attempts. */
export interface JobDetails {
  /** The address of the job, as `topic/partition/offset`. */
  readonly address: string;
  /** The id with which the job was enqueued, if it has one. */
  readonly id: string | null;
  /** The state of the job. */
  readonly state: JobState;
  /** The priority with which the job was enqueued. */
  readonly priority: "high" | "normal" | "low";
  /** The number of attempts so far, including a running one. */
  readonly attempts: number;
  /** The time at which a delayed job becomes ready, or since which a job has been ready. */
  readonly readyAtMs: number | null;
  /**
   * The time at which a running job's worker received it. A failover of the coordinator resets it.
   */
  readonly startedAtMs?: number;
  /** The time at which a dead job died. */
  readonly diedAtMs: number | null;
  /** Whether the job is dead and has been copied to the dead-letter topic. */
  readonly isDeadLettered: boolean;
  /**
   * True if the caller has the `inspect` permission for the topic, but not `consume`. The id, the
   * timestamp, the key and the value are then null, and there are no headers.
   */
  readonly isMessageHidden?: true;
  /**
   * It is present if the workers of a workflow cannot continue the job. A `held` job does not match its
   * handler, and loses no attempts. A `stopped` one has lost an attempt for that. A `postponed` one
   * waits for a worker with a higher version, or for the end of a cancelled job with its id, whose
   * address is then in `awaits`. The reason names the remedy.
   */
  readonly obstacle?: {
    readonly kind: "held" | "stopped" | "postponed";
    readonly reason: string;
    readonly awaits?: string;
  };
  /** The timestamp of the message, or null if retention or compaction has deleted the message. */
  readonly timestampMs: number | null;
  /** The key of the message. */
  readonly key: Uint8Array | null;
  /** The value of the message. */
  readonly value: Uint8Array | null;
  /** The headers of the message. */
  readonly headers: readonly RecordHeader[];
  /** What the running attempt has last passed to `job.progress`, or null. */
  readonly progress: unknown;
  /** The first failed attempt and the last nine, oldest first. */
  readonly errors: readonly JobAttempt[];
}

/** The conditions that a job must meet. */
export interface JobFilter {
  /** The state of the job. */
  readonly state?: JobState | undefined;
  /** The topic of the job. */
  readonly topic?: string | undefined;
  /** A text that the name or the message of one of the job's errors contains, ignoring letter case. */
  readonly error?: string | undefined;
  /** A text that the stack trace of that error contains, ignoring letter case. */
  readonly stack?: string | undefined;
  /**
   * The key of the job. It needs the `consume` permission, and reads the messages of all jobs that
   * meet the other conditions. `retry` and `cancel` refuse `undefined`, which would select all keys.
   */
  readonly key?: string | Uint8Array;
}

/** The conditions of a retry. Times are `Date`s or milliseconds since the Unix epoch, and inclusive. */
export interface JobRetryFilter extends JobFilter {
  /** The earliest time at which the job was added. It needs the job's message. */
  readonly since?: Date | number;
  /** The latest time at which the job was added. */
  readonly until?: Date | number;
  /** The earliest time at which the job died. */
  readonly endedSince?: Date | number;
  /** The latest time at which the job died. */
  readonly endedUntil?: Date | number;
}

/** The options for listing jobs. */
export interface JobListOptions extends JobFilter {
  /** The address after which the page starts, usually the `next` of the previous page, or null. */
  readonly after?: string | null | undefined;
  /** The maximum number of jobs, from 1 to 1,000. Defaults to 100. */
  readonly limit?: number | undefined;
  /**
   * Receives the warnings that are otherwise printed, such as those about jobs that a filter leaves
   * out because their errors or keys are unknown.
   */
  readonly onWarning?: ((warning: string) => void) | undefined;
}

/** The options for retrying jobs. */
export interface JobRetryOptions {
  /**
   * Whether a filter with `error` also selects the failed jobs whose errors are not all stored, such
   * as those of a mass failure. Defaults to false.
   */
  readonly includeMissingErrors?: boolean | undefined;
  /**
   * Whether a retry leaves out the dead children whose parents already know that they failed, and may
   * have compensated for them. It defaults to true for a filter, and to false for an address or an id.
   */
  readonly skipReported?: boolean | undefined;
  /**
   * Receives the warnings that are otherwise printed, such as those about jobs that a filter has
   * skipped. With it, `cancel` also checks whether another group may still run a cancelled job.
   */
  readonly onWarning?: ((warning: string) => void) | undefined;
}

/** The options for cancelling jobs. */
export interface JobCancelOptions extends Omit<JobRetryOptions, "skipReported"> {
  /**
   * Whether new jobs can use the ids of the cancelled jobs. Defaults to true, except in a subscription.
   * Pass false to go on suppressing duplicates, which is also faster for a large backlog.
   */
  readonly freeId?: boolean | undefined;
  /**
   * Whether the id is freed even if its job is already finished, so that the same work can run
   * again. The job must be selected by its id. Defaults to false.
   */
  readonly freeFinishedId?: boolean | undefined;
  /**
   * Whether the jobs and their children end at once, without waiting for their handlers. A clean-up
   * message or a replacement may then overtake a handler. An ordered queue refuses this for a running job.
   */
  readonly force?: boolean | undefined;
}

/** A page of jobs, ordered by address. */
export interface JobPage {
  /** The jobs of this page. */
  readonly jobs: JobDetails[];
  /** The value of `after` for the next page, or null if this is the last page. */
  readonly next: string | null;
}

/** One job, named by its address or by its id. */
export type JobReference = string | { readonly id: string };

/** A limit on how many jobs of a group start within a period. */
export interface JobRate {
  /** The number of jobs, which is at least 1. */
  readonly limit: number;
  /** The length of the period, in milliseconds. */
  readonly periodMs: number;
}

/** The settings of a work group. Durations are in milliseconds. */
export interface JobGroupSettings {
  /** The number of times that a failed job is retried. */
  readonly retries: number;
  /** The delay before the first retry, which doubles with each further one. */
  readonly backoffMs: number;
  /** The maximum delay between retries. Setting only a longer `backoffMs` raises it to match. */
  readonly longestBackoffMs: number;
  /** How long a worker keeps its jobs without contacting the coordinator. */
  readonly leaseMs: number;
  /**
   * The topic that receives copies of dead jobs, or null if there is none. A job gets no copy if it is
   * too large for that topic, or has no key although the topic is compacted.
   */
  readonly deadLetters: string | null;
  /** Whether jobs with the same key run one at a time, in order. */
  readonly ordered: boolean;
  /** The time after which a running attempt fails, or 0 for no limit. A new queue has an hour. */
  readonly timeoutMs: number;
  /** The rate limit of all workers together, or null if there is none. */
  readonly rate: JobRate | null;
  /** The maximum number of running jobs. It is null without a limit, and 0 while paused. */
  readonly concurrency: number | null;
  /** How long a job stays listed after it died and was dead-lettered. Defaults to seven days. */
  readonly keepDeadMs: number;
  /**
   * How long the results of jobs are stored. A new queue has an hour, and any other group has 0. With
   * 0, no values are stored, and those that were are deleted. A history needs at least ten minutes.
   */
  readonly keepResultsMs: number;
  /**
   * Whether jobs can store steps, wait, send messages, and be parents or children. A queue or a
   * subscription gets it whenever it is configured.
   */
  readonly steps: boolean;
  /** Another name for `steps`. It is absent unless it is true. */
  readonly workflow?: boolean;
  /** The topic that receives a message for each job that ends, or null. It needs `steps`. */
  readonly outcomes: string | null;
  /** The fairness and the limits for each key. It is absent if there are none. */
  readonly perKey?: PerKeySettings;
  /** The debouncing of jobs with the same key. It is absent if there is none. */
  readonly debounce?: DebounceSettings;
  /** The history of finished jobs. It is absent if there is none. */
  readonly history?: HistorySettings;
}

/** The settings that are replaced as a whole, and that null removes. */
export interface JobFeatureOptions {
  /** Fairness and limits for each key. They cannot be combined with `ordered` or `debounce`. */
  readonly perKey?: PerKeyOptions | null | undefined;
  /** Makes only the last job of a burst with one key run. It switches `ordered` on. */
  readonly debounce?: DebounceOptions | null | undefined;
  /** Keeps finished jobs in a topic. `true` stands for the defaults, and `false` removes it. */
  readonly history?: HistoryOptions | boolean | null | undefined;
}

/** The settings to change, and the topics to add. By default, omitted settings keep their values. */
export type JobGroupOptions =
  & {
    readonly [Name in keyof Omit<JobGroupSettings, keyof JobFeatureOptions>]?:
      | JobGroupSettings[Name]
      | undefined;
  }
  & JobFeatureOptions
  & {
    /**
     * In `configure`, true returns the omitted settings to what the queue's code declares, which ends
     * all overrides. In the declaration of a queue it defaults to true, so a setting that disappears
     * from the code returns to its default. A pause always stays, and the settings that hold data
     * never return to a default: `history`, `outcomes`, `deadLetters`, `keepResultsMs` and `keepDeadMs`.
     */
    readonly resetOmitted?: boolean | undefined;
    readonly topics?: readonly string[] | undefined;
    /** Where the group starts in a topic that it does not have yet. A new group has `earliest`. */
    readonly from?: "earliest" | "latest" | undefined;
  };

/** A worker that is connected to a group. */
export interface JobWorker {
  /** The worker's random id. */
  readonly worker: string;
  /** The name of the application. */
  readonly client: string;
  /**
   * The address from which the worker has connected. For a worker that uses HTTP, as Python's does,
   * it is that of the server which passes its requests on, and `client` names the worker's host.
   */
  readonly host: string;
  /** The number of jobs that the worker holds. */
  readonly jobs: number;
  /** How long the worker has held its oldest job. */
  readonly oldestMs: number;
  /** The time since the worker's last request. */
  readonly lastHeardMs: number;
}

/** A work group in a list. */
export interface JobGroupSummary {
  /** The name of the group. */
  readonly group: string;
  /** The topics that the group consumes, sorted by name. */
  readonly topics: readonly string[];
  /** Whether the delivery of jobs is paused. */
  readonly isPaused: boolean;
  /** The number of workers. */
  readonly workers: number;
  /** The number of jobs in each state, and the totals. */
  readonly counts: JobCounts;
}

/** A work group with its settings and workers. */
export interface JobGroupDescription extends Omit<JobGroupSummary, "workers"> {
  /** The settings and limits. */
  readonly settings: JobGroupSettings;
  /** The settings that differ from what the workers' code declares, because an operator has set them. */
  readonly overrides?: readonly SettingOverride[];
  /** The connected workers. */
  readonly workers: readonly JobWorker[];
}
