/**
 * MACHINE. This module converts jobs to and from their form in a backup. That form has only the
 * states `finished`, `waiting` and `dead`, because deliveries and key locks do not outlast a
 * restore.
 *
 * The code uses these terms for jobs:
 *
 * - A `taken` job has been delivered to a worker, which runs it or is about to.
 * - A `lent` job has been delivered to an SQS client, and is hidden until a deadline.
 * - A `blocked` job waits for an earlier job with the same key.
 * - A `copied` job is dead, has been copied to the dead-letter topic, and is still listed.
 * - A `suspect` is a job that may have crashed a worker, because its lease expired or its worker
 *   abandoned it.
 *
 * A backup stores taken, lent and blocked jobs as `waiting`, and copied jobs as `finished` with the
 * flag `isCopied`.
 */

import type { SavedJobs } from "../../../protocol/work.ts";
import { type JobProperties, type JobRange, NEW_JOB } from "./job_states.ts";

/** Feature level 2 keeps only the lowest 30 bits of the attempts in a backup. */
const ATTEMPTS_MODULUS = 2 ** 30;

export function savedJobsOf(jobs: JobRange): SavedJobs {
  const { from, to, state, attempts, mark, priority, isSuspect } = jobs;
  const isCopied = state === "copied";
  // An attempt implies a delivery, so most jobs need no details for that.
  const wasDelivered = jobs.wasDelivered && attempts === 0;
  const hasDetails = priority !== "normal" || isSuspect || wasDelivered || isCopied;
  const common = {
    count: to - from,
    details: hasDetails ? { priority, isSuspect, wasDelivered, isCopied } : null,
  };
  // The outcome of a running job is unknown, so its current attempt does not count.
  if (state === "taken") {
    return { ...common, state: "waiting", attempts: attempts - 1, timestampMs: 0 };
  }
  const savedState = isCopied
    ? "finished"
    : state === "blocked" || state === "lent"
    ? "waiting"
    : state;
  return { ...common, state: savedState, attempts, timestampMs: mark };
}

export function restoredJob({ state, attempts, details }: SavedJobs): JobProperties {
  return {
    ...NEW_JOB,
    state: details?.isCopied ? "copied" : state,
    attempts: attempts % ATTEMPTS_MODULUS,
    priority: details?.priority ?? "normal",
    isSuspect: details?.isSuspect ?? false,
    wasDelivered: details?.wasDelivered ?? false,
  };
}
