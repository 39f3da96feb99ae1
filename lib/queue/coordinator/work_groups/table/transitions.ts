/**
 * MACHINE. This module defines how each kind of change affects a job. `changes.ts` describes the
 * kinds, and `job_states.ts` describes the states.
 *
 * The code uses these terms for jobs:
 *
 * - A `waiting` job may be delivered once its due time has come.
 * - A `taken` job has been delivered to a worker, which runs it or is about to.
 * - A `lent` job has been delivered to an SQS client, and is hidden until a deadline.
 * - A `blocked` job waits for an earlier job with the same key.
 * - A `dead` job has failed and is not retried automatically.
 * - A `copied` job is dead, has been copied to the dead-letter topic, and is still listed.
 * - A `finished` job needs no further delivery.
 * - A `suspect` is a job that may have crashed a worker, because its lease expired or its worker
 *   abandoned it.
 *
 * A job's `mark` is the id of its delivery if it is taken, the time of its failure if it is dead or
 * copied, 0 if it is finished, and otherwise its due time.
 */

import { type HasFeatureLevel, JOB_SCAN_LEVEL, levelOf } from "../../../../base/levels.ts";
import type { Change } from "./changes.ts";
import { type JobProperties, type JobRange, type JobState, NEW_JOB } from "./job_states.ts";

/** The index, timestamp and feature level of the log entry that contains a change. */
export interface ChangeContext extends HasFeatureLevel {
  readonly index: number;
  readonly timeMs: number;
}

export type ChangedJob = JobProperties & { readonly mark: number };

const FINISHED: ChangedJob = { ...NEW_JOB, state: "finished", mark: 0 };

/** Returns a job after a change, or null if the change does not apply to the job's state. */
export function changedJob(
  job: JobRange,
  { kind, delivery, untilMs }: Change,
  context: ChangeContext,
): ChangedJob | null {
  const { state, attempts, mark } = job;
  const { index, timeMs } = context;
  const isScanned = levelOf(context) >= JOB_SCAN_LEVEL;
  const isCurrentDelivery = state === "taken" && mark === delivery;
  const isAvailable = state === "waiting" || (state === "lent" && mark <= timeMs);
  const isExpectedAndDue = isAvailable && mark <= timeMs && attempts === delivery;
  // A job that returns takes its place behind the jobs that were due before it.
  const dueMs = isScanned ? Math.max(untilMs, timeMs) : untilMs;
  switch (kind) {
    case "take":
    case "prefetch":
      return isAvailable ? moved(job, "taken", attempts + 1, index, kind === "prefetch") : null;
    case "finish":
    case "lose":
    case "pass":
    case "cancel":
      return state === "finished" ? null : FINISHED;
    case "retry":
      return isCurrentDelivery ? moved(job, "waiting", attempts, dueMs) : null;
    case "release":
      if (!isCurrentDelivery) return null;
      return { ...moved(job, "waiting", attempts - 1, dueMs), wasDelivered: isScanned };
    case "reject":
      return isCurrentDelivery ? moved(job, "dead", attempts, timeMs) : null;
    case "defer":
      return state === "waiting" ? moved(job, "waiting", attempts, dueMs) : null;
    case "revive":
      if (state !== "dead" && state !== "copied") return null;
      return { ...NEW_JOB, priority: job.priority, wasDelivered: isScanned, mark: dueMs };
    case "suspect":
      return isCurrentDelivery ? { ...job, isSuspect: true } : null;
    case "block":
      return isAvailable ? moved(job, "blocked", attempts, mark) : null;
    case "unblock":
      return state === "blocked" ? moved(job, "waiting", attempts, mark) : null;
    case "copy":
      return state === "dead" ? moved(job, "copied", attempts, mark) : null;
    case "drop":
      return state === "copied" ? FINISHED : null;
    case "expire":
      return isAvailable || state === "blocked" ? FINISHED : null;
    case "lend":
      return isExpectedAndDue ? moved(job, "lent", attempts + 1, dueMs) : null;
    case "extend":
      return state === "lent" && attempts === delivery ? moved(job, "lent", attempts, dueMs) : null;
    case "give_up":
      return isExpectedAndDue ? moved(job, "dead", attempts, timeMs) : null;
    case "admit":
      return null;
  }
}

function moved(
  { priority, isSuspect, wasDelivered }: JobRange,
  state: JobState,
  attempts: number,
  mark: number,
  isPrefetched = false,
): ChangedJob {
  return { state, attempts, mark, priority, isSuspect, isPrefetched, wasDelivered };
}
