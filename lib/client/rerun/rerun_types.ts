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
  /**
   * A dead original is always cancelled, with its children, and the rerun gets its unconsumed signals.
   * Only a server of 0.10.0 needs this option for that, unless the queue is one of its workflows.
   */
  readonly cancelOriginals?: boolean | undefined;
  /**
   * Whether a filter leaves out the dead children whose parents already know that they failed, and
   * may have compensated for them. Defaults to true.
   */
  readonly skipReported?: boolean | undefined;
}

/**
 * Why a job was not run again.
 * - `unfinished` means that it is still waiting or running, or a dead `repairable` child.
 * - `cancelled_or_expired` means that it has one of these states, and the filter does not name it.
 * - `no_input` means that its input is not stored, or that a restart has replaced it.
 * - `shortened_input` means that only a part of its input is stored.
 * - `same_id` means that a newer job has its id, apart from a rerun's suffix, or that it has been
 *   run again since it died.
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

/**
 * Why the dead original of a rerun was not cancelled.
 * - `parent` means that it is a child.
 * - `children` means that it has children that are unfinished or dead.
 * - `signals` means that it has signals that it has not consumed.
 * - `dead_letter` means that its dead letter has not been written yet.
 * - `changed` means that it was retried meanwhile, or that the rerun may be that of another job.
 * - `old_server` is never reported, and remains for programs that name it.
 */
export type StillDeadReason =
  | "parent"
  | "children"
  | "signals"
  | "dead_letter"
  | "changed"
  | "old_server";

/** The dead jobs that have a rerun, and that were not cancelled for one reason. */
export interface StillDeadJobs {
  /** Why they were not cancelled. */
  readonly reason: StillDeadReason;
  /** Their number. */
  readonly count: number;
  /** The addresses of up to 100 of them. */
  readonly addresses: readonly string[];
  /** An explanation with their number and the reason. */
  readonly message: string;
}

/** What became of the jobs that matched a filter. */
export interface RerunReport {
  /** The tag in the ids of the new jobs. */
  readonly tag: string;
  /** The number of jobs that this call has added. */
  readonly added: number;
  /** The number of matching jobs that an earlier call with this tag had run again. */
  readonly existing: number;
  /** The number of dead originals that this call has cancelled. `rerun` always sets it. */
  readonly retired?: number;
  /** The dead originals that were not cancelled, by reason. `rerun` always sets it. */
  readonly stillDead?: readonly StillDeadJobs[];
  /**
   * The number of matching children whose parents already knew that they had failed. They
   * were left out, unless `skipReported` is false. It is absent if there were none.
   */
  readonly reported?: number;
  /** The jobs that were not run again, by reason. */
  readonly leftOut: readonly LeftOutJobs[];
  /** What the search could not examine, so that further jobs may have matched. */
  readonly omissions: readonly JobSearchOmission[];
}

/** A report as the library returns it. */
export type FullRerunReport = RerunReport & Required<Pick<RerunReport, "retired" | "stillDead">>;
