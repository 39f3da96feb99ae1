/**
 * PURE. When a delivery ends, its job is finished, is retried after a backoff, or becomes dead. The
 * same rules apply to a worker's report, an expired lease and a timeout. All times are log times.
 */

import { mix } from "../../../base/encoding/mix.ts";
import type { Outcome, WorkResult, WorkSettings } from "../../../protocol/jobs/work.ts";
import type { Change, JobChanges } from "../table/changes.ts";
import type { JobRange } from "../table/job_states.ts";
import { roundedDueTime } from "../work_rules.ts";

/** The largest share of a backoff that is added to it as jitter. */
const MAX_JITTER = 0.25;
/** This many adjacent jobs get the same jitter, so that the table can store them as one range. */
const JITTER_BLOCK = 16;

/**
 * Returns the state change for a reported outcome, or null if the outcome is ignored because the
 * delivery has ended. In a group with steps, `../requests/late_successes.ts` must confirm a `finish`.
 */
export function changeForOutcome(
  outcome: Outcome,
  job: JobRange | null,
  { offset, delivery }: Pick<WorkResult, "offset" | "delivery">,
  { settings, nowMs, delayMs }: { settings: WorkSettings; nowMs: number; delayMs: number | null },
): Pick<Change, "kind" | "delivery" | "untilMs"> | null {
  if (job === null || job.state === "finished") return null;
  const isCurrent = job.state === "leased" && job.deliveryId === delivery;
  if (outcome === "done") {
    if (isCurrent && settings.steps) return { kind: "complete", delivery, untilMs: 0 };
    // In an ordered group, a late report is ignored if the job has been redelivered. Finishing the
    // job would unblock its key while another worker still runs the job.
    const isRunElsewhere = settings.ordered && job.state === "leased" && !isCurrent;
    return isRunElsewhere ? null : { kind: "finish", delivery: 0, untilMs: 0 };
  }
  if (!isCurrent) return null;
  const isLastAttempt = outcome === "retry" && job.attempts > settings.retries;
  if (outcome === "reject" || isLastAttempt) return { kind: "reject", delivery, untilMs: 0 };
  const untilMs = delayMs !== null
    ? roundedDueTime(nowMs, delayMs)
    : outcome === "retry"
    ? roundedDueTime(nowMs, backoffAfter(settings, job.attempts, offset))
    : 0;
  return { kind: outcome, delivery, untilMs };
}

/**
 * Returns the delay before a job is retried after the given number of attempts. Its jitter keeps
 * jobs that have failed together from returning together.
 */
export function backoffAfter(
  { backoffMs, longestBackoffMs }: WorkSettings,
  attempts: number,
  offset: number,
): number {
  const doubledMs = backoffMs * 2 ** Math.min(50, Math.max(0, attempts - 1));
  const hash = mix(0, Math.floor(offset / JITTER_BLOCK) * (2 * attempts + 1));
  return Math.min(longestBackoffMs, Math.floor(doubledMs * (1 + MAX_JITTER * hash / 2 ** 32)));
}

/**
 * Flags an abandoned job as a suspect, and returns the result to apply in place of the reported one.
 *
 * A job is abandoned if the application gave it no outcome. A member of a Kafka share group abandons
 * its batch when it crashes, and a `for await` loop abandons its job when the loop exits early. The
 * job may have caused the crash or the exit, just as when its lease expires.
 */
export function resolveAbandoned(
  result: WorkResult,
  job: JobRange | null,
  settings: WorkSettings,
  changes: JobChanges,
): WorkResult {
  const { sharePartition, offset, delivery, outcome, isAbandoned } = result;
  if (!isAbandoned || job?.state !== "leased" || job.deliveryId !== delivery) return result;
  if (!job.isSuspect) changes.add(sharePartition, "suspect", offset, offset + 1, { delivery });
  // As when a lease expires, the backoff applies only to a job that was already a suspect.
  if (outcome === "retry" && !job.isSuspect) return { ...result, delayMs: result.delayMs ?? 0 };
  if (outcome !== "release") return result;
  // A job that is abandoned for the first time has not failed, because the cause may be an ordinary
  // `break`.
  if (!job.isSuspect) return { ...result, error: null };
  return { ...result, delayMs: backoffAfter(settings, job.attempts, offset) };
}
