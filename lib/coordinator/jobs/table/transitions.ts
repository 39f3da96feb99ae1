/**
 * MACHINE. Each kind of change moves a job from some states to another. `changes.ts` describes the
 * kinds, and `job_states.ts` describes the states.
 */

import { type HasFeatureLevel, levelOf, REVIVED_JOBS_LEVEL } from "../../../base/levels.ts";
import { JOB_SCAN_LEVEL } from "../../../base/stored_levels.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import type { Change } from "./changes.ts";
import {
  isUnstarted,
  type JobProperties,
  type JobRange,
  type JobState,
  NEW_JOB,
  type SpanValues,
} from "./job_states.ts";

/** The index, timestamp and feature level of the log entry that contains a change. */
export interface ChangeContext extends HasFeatureLevel {
  readonly index: number;
  readonly timeMs: LogMs;
}

export type ChangedJob = JobProperties & SpanValues;

const FINISHED: ChangedJob = moved(NEW_JOB, "finished", 0, {});

/** Returns a job after a change, or null if the change does not apply to the job's state. */
export function changedJob(
  job: JobRange,
  { kind, delivery, untilMs }: Change,
  context: ChangeContext,
): ChangedJob | null {
  const { state, attempts, priority, deliveryId, dueAtMs, diedAtMs, isSuspended } = job;
  const { index, timeMs } = context;
  const isScanned = levelOf(context) >= JOB_SCAN_LEVEL;
  const isCurrentDelivery = state === "leased" && deliveryId === delivery;
  const isAvailable = state === "waiting" || (state === "invisible" && dueAtMs <= timeMs);
  const isExpectedAndDue = isAvailable && dueAtMs <= timeMs && attempts === delivery;
  // A job that returns takes its place behind the jobs that were due before it.
  const newDueTime = { dueAtMs: isScanned ? Math.max(untilMs, timeMs) : untilMs };
  switch (kind) {
    case "lease":
    case "prefetch":
      if (!isAvailable) return null;
      return moved(job, "leased", attempts + 1, { deliveryId: index }, kind === "prefetch");
    case "early_lease":
      if (state !== "waiting" || job.wasDelivered) return null;
      return moved(job, "leased", 1, { deliveryId: delivery });
    case "finish":
    case "complete_late":
    case "lose":
    case "pass":
    case "cancel":
      return state === "finished" ? null : FINISHED;
    case "retry":
      return isCurrentDelivery ? moved(job, "waiting", attempts, newDueTime) : null;
    case "release":
      if (!isCurrentDelivery) return null;
      return { ...moved(job, "waiting", attempts - 1, newDueTime), wasDelivered: isScanned };
    case "reject":
      return isCurrentDelivery ? moved(job, "dead", attempts, { diedAtMs: timeMs }) : null;
    case "defer":
      return state === "waiting" ? moved(job, "waiting", attempts, newDueTime) : null;
    case "revive":
      if (state !== "dead" && state !== "copied") return null;
      return { ...moved(NEW_JOB, "waiting", 0, newDueTime), priority, ...revivalMarks(context) };
    case "suspect":
      return isCurrentDelivery ? { ...job, isSuspect: true } : null;
    case "block":
      return isAvailable ? { ...moved(job, "blocked", attempts, { dueAtMs }), isSuspended } : null;
    case "unblock":
      return state === "blocked" ? { ...job, state: "waiting" } : null;
    case "copy":
      return state === "dead" ? moved(job, "copied", attempts, { diedAtMs }) : null;
    case "drop":
      return state === "copied" ? FINISHED : null;
    case "expire":
      return isAvailable || state === "blocked" ? FINISHED : null;
    case "supersede":
      return isUnstarted(job) ? FINISHED : null;
    case "hide":
      return isExpectedAndDue ? moved(job, "invisible", attempts + 1, newDueTime) : null;
    case "extend":
      return state === "invisible" && attempts === delivery
        ? moved(job, "invisible", attempts, newDueTime)
        : null;
    case "give_up":
      return isExpectedAndDue ? moved(job, "dead", attempts, { diedAtMs: timeMs }) : null;
    case "mark_delivered":
      return state === "waiting" || state === "blocked" ? { ...job, wasDelivered: true } : null;
    default:
      return changedStepJob(job, kind, isCurrentDelivery, newDueTime);
  }
}

function revivalMarks(context: ChangeContext): Pick<JobProperties, "wasDelivered" | "wasRevived"> {
  const level = levelOf(context);
  return { wasDelivered: level >= JOB_SCAN_LEVEL, wasRevived: level >= REVIVED_JOBS_LEVEL };
}

/** Like {@link changedJob}, for the kinds that only groups with steps use. */
function changedStepJob(
  job: JobRange,
  kind: Change["kind"],
  isCurrentDelivery: boolean,
  { dueAtMs }: Pick<SpanValues, "dueAtMs">,
): ChangedJob | null {
  if (kind === "wake") {
    if (!job.isSuspended) return null;
    return { ...job, isSuspended: false, dueAtMs: Math.min(job.dueAtMs, dueAtMs) };
  }
  if (kind === "prolong_wait") return job.isSuspended ? { ...job, dueAtMs } : null;
  if (!isCurrentDelivery) return null;
  if (kind === "complete") return FINISHED;
  if (kind === "advance") return { ...job, attempts: 1, isSuspect: false, isPrefetched: false };
  if (kind !== "suspend") return null;
  const released = moved(job, "waiting", job.attempts - 1, { dueAtMs });
  return { ...released, isSuspect: false, isSuspended: true, wasDelivered: true };
}

function moved(
  { priority, isSuspect, wasDelivered, wasRevived }: JobProperties,
  state: JobState,
  attempts: number,
  { deliveryId = 0, dueAtMs = 0, diedAtMs = 0 }: Partial<SpanValues>,
  isPrefetched = false,
): ChangedJob {
  return {
    state,
    attempts,
    deliveryId,
    dueAtMs,
    diedAtMs,
    priority,
    isSuspect,
    isPrefetched,
    isSuspended: false,
    wasDelivered,
    wasRevived,
  };
}
