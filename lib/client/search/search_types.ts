/** This module declares the types with which applications search for jobs. */

import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";
import type { JobOutcome } from "../jobs/job_status_types.ts";
import type { JobAttempt, JobState } from "../jobs/job_types.ts";

/** The state of a job that a search has found. A job is `unscanned` until its queue has read it. */
export type FoundJobState = "unscanned" | JobState | JobOutcome;

/** The conditions of a search. A job must meet all that are given. */
export interface JobSearchFilter {
  /** The address of the job, as `topic/partition/offset`. */
  readonly address?: string | undefined;
  /** The beginning of the job's id, or all of it. Letter case matters. */
  readonly idPrefix?: string | undefined;
  /** The whole key of the job. */
  readonly key?: string | Uint8Array | undefined;
  /** The state of the job. */
  readonly state?: FoundJobState | undefined;
  /**
   * A text in the job's id, key, input, result or errors. Letter case is ignored, and so is whether
   * JSON has escaped a character.
   */
  readonly text?: string | undefined;
  /**
   * Whether `text` ignores the white space around JSON's punctuation, so that `"order":42` finds
   * `"order": 42`. The default is false.
   */
  readonly ignoreSpacing?: boolean | undefined;
  /** The earliest {@link FoundJob.timeMs}, as a date or in milliseconds since the Unix epoch. */
  readonly since?: Date | number | undefined;
  /** The latest {@link FoundJob.timeMs}, as a date or in milliseconds since the Unix epoch. */
  readonly until?: Date | number | undefined;
  /** The earliest time at which the job finished or died. */
  readonly endedSince?: Date | number | undefined;
  /** The latest time at which the job finished or died. */
  readonly endedUntil?: Date | number | undefined;
}

/** The options for one page of a search. */
export interface JobSearchOptions extends JobSearchFilter {
  /** The `next` of the previous page of the same search, or null for the first page. */
  readonly after?: string | null | undefined;
  /** The maximum number of jobs, from 1 to 1,000. Defaults to 100. */
  readonly limit?: number | undefined;
}

/**
 * What a search has of a job's message.
 * - `kept` means all of it.
 * - `shortened` means its first 256 KiB.
 * - `omitted` means only the key, because the history keeps no inputs.
 * - `never_ran` means nothing, because the job was superseded, lost or purged before it ran.
 * - `missing` means nothing, because the message has been deleted.
 */
export type FoundInput = "kept" | "shortened" | "omitted" | "never_ran" | "missing";

/** A job that a search has found. Times are in milliseconds since the Unix epoch. */
export interface FoundJob<Input = unknown, Result = unknown> {
  /** The name of the queue or work group. */
  readonly queue: string;
  /** The address of the job, as `topic/partition/offset`. */
  readonly address: string;
  /** The number of adjacent jobs from `address` on. It is above 1 only if over 1,000 ended at once. */
  readonly count: number;
  /** The id with which the job was added, or null. */
  readonly id: string | null;
  /** The state of the job. */
  readonly state: FoundJobState;
  /**
   * The time by which jobs are ordered. It is the time at which the job finished, or at which it was
   * added if it was waiting, running or dead when the search began.
   */
  readonly timeMs: number;
  /** The number of attempts so far, including a running one. */
  readonly attempts: number;
  /** How much of the message `key`, `value`, `headers` and `data` hold. */
  readonly input: FoundInput;
  /** The key of the message. */
  readonly key: Uint8Array | null;
  /** The value of the message. */
  readonly value: Uint8Array | null;
  /** The headers of the message. */
  readonly headers: readonly RecordHeader[];
  /** The input, without validation. It is undefined unless the value is kept and is JSON. */
  readonly data: Input | undefined;
  /** The value of a job that is done, without validation. */
  readonly result: Result | undefined;
  /** The failed attempts, oldest first. Without a history, a finished job has at most its last. */
  readonly errors: readonly JobAttempt[];
  /** The time at which the job was added, or null if it is unknown. */
  readonly enqueuedAtMs: number | null;
  /** The time at which a delayed job becomes ready, or since which a job has been ready. */
  readonly readyAtMs: number | null;
  /** The time at which the job finished or died, or null. */
  readonly endedAtMs: number | null;
  /** The duration of the attempt that completed the job, or null. */
  readonly runMs: number | null;
  /** True if the job is cancelled because a newer job of a debounced queue has replaced it. */
  readonly superseded?: true;
  /** The address of that newer job. */
  readonly successor?: string;
}

/**
 * Why a search may have missed jobs.
 * - `gap` means that the history has no entries for a period, or that `since` has skipped jobs which
 *   were added before it and have died after it.
 * - `removed` means that entries, results or messages are deleted, or that entries lack inputs.
 * - `no_history` means that older jobs have finished while the queue had no history.
 * - `not_authorized` means that the caller may not read the queue's jobs or its history.
 * - `unavailable` means that a server has not responded. A new search may succeed.
 */
export type JobSearchOmissionKind =
  | "gap"
  | "removed"
  | "no_history"
  | "not_authorized"
  | "unavailable";

/** A part of the jobs that a search could not examine. */
export interface JobSearchOmission {
  /** The name of the queue, or null if it is unknown which queues are affected. */
  readonly queue: string | null;
  /** Why the jobs were not examined. */
  readonly kind: JobSearchOmissionKind;
  /** The start of the affected period, or null if it has none or is unknown. */
  readonly fromMs: number | null;
  /** The end of the affected period, or null if it has none or is unknown. */
  readonly toMs: number | null;
  /** A sentence that explains the omission. */
  readonly message: string;
}

/** A page of a search. It may be short or empty although `next` leads to further jobs. */
export interface JobSearchPage<Input = unknown, Result = unknown> {
  /** The jobs of this page, newest first. */
  readonly jobs: FoundJob<Input, Result>[];
  /** What this page could not examine. Later pages do not repeat it, so collect that of all pages. */
  readonly omissions: JobSearchOmission[];
  /** The time back to which the pages so far have searched, or null if this is the last page. */
  readonly searchedBackToMs: number | null;
  /** The value of `after` for the next page, or null if this is the last page. */
  readonly next: string | null;
}
