/** This module declares the options and the report of `queue.rerun`. */

import type { JobSearchOmission } from "../search/search_types.ts";

/** The options for running jobs again. */
export interface RerunOptions {
  /**
   * The end of the new jobs' ids, which are `ID~rerun-TAG`, or `ID~EVENT.NAME~rerun-TAG` in a
   * subscription. For an hour, a call with the same tag adds no job twice, so it resumes one that was
   * interrupted. It has 1 to 40 letters, digits, dashes or underscores, and defaults to a random one.
   */
  readonly tag?: string | undefined;
}

/**
 * Why a job was not run again.
 * - `unfinished` means that it is still waiting or running.
 * - `cancelled_or_expired` means that it has one of these states, and the filter does not name it.
 * - `no_input` means that its input is not stored.
 * - `shortened_input` means that only a part of its input is stored.
 * - `same_id` means that an earlier job of the same call has its id, apart from a rerun's suffix.
 * - `other_topic` means that its group no longer reads its topic.
 * - `changed` means that it was retried, cancelled or removed during the call.
 */
export type LeftOutReason =
  | "unfinished"
  | "cancelled_or_expired"
  | "no_input"
  | "shortened_input"
  | "same_id"
  | "other_topic"
  | "changed";

/** The jobs that matched a filter, and that were not run again for one reason. */
export interface LeftOutJobs {
  /** Why they were left out. */
  readonly reason: LeftOutReason;
  /** Their number. */
  readonly count: number;
  /** The addresses of up to 100 of them. It is empty for the reason `changed`. */
  readonly addresses: readonly string[];
  /** A sentence with their number and the reason. */
  readonly message: string;
}

/** What became of the jobs that matched a filter. */
export interface RerunReport {
  /** The tag in the ids of the new jobs. */
  readonly tag: string;
  /** The number of jobs that this call has added. */
  readonly added: number;
  /** The number of jobs that an earlier call with this tag had added. */
  readonly existing: number;
  /** The jobs that were not run again, by reason. */
  readonly leftOut: readonly LeftOutJobs[];
  /** What the search could not examine, so that further jobs may have matched. */
  readonly omissions: readonly JobSearchOmission[];
}
