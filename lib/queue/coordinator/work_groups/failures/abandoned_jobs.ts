/**
 * PURE. This module handles abandoned jobs, to which the application gave no outcome. A member of a
 * Kafka share group abandons its batch when it crashes, and a `for await` loop abandons its job
 * when the loop exits early. The job may have caused the crash or exit, so it becomes a suspect, as
 * it does when its lease expires. A suspect is delivered without other jobs (see `job_picker.ts`).
 *
 * A `taken` job has been delivered to a worker, which runs it or is about to. Its `mark` is the id
 * of that delivery.
 */

import type { WorkResult, WorkSettings } from "../../../protocol/work.ts";
import type { JobChanges } from "../table/changes.ts";
import type { JobRange } from "../table/job_states.ts";
import { backoffAfter } from "../work_rules.ts";

/**
 * Marks an abandoned job as a suspect, and returns the result to apply in place of the reported one.
 * It needs feature level 3.
 */
export function resolveAbandoned(
  result: WorkResult,
  job: JobRange | null,
  settings: WorkSettings,
  changes: JobChanges,
): WorkResult {
  const { sharePartition, offset, delivery, outcome, isAbandoned } = result;
  if (!isAbandoned || job?.state !== "taken" || job.mark !== delivery) return result;
  if (!job.isSuspect) changes.add(sharePartition, "suspect", offset, offset + 1, { delivery });
  if (outcome !== "release") return result;
  // A job that is abandoned for the first time has not failed, because the cause may be an ordinary
  // `break`.
  if (!job.isSuspect) return { ...result, error: null };
  return { ...result, delayMs: backoffAfter(settings, job.attempts) };
}
