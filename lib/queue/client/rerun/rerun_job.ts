/** This module runs one job again. The library, the HTTP API and the command line share it. */

import { TrilogError } from "../../../base/errors.ts";
import { formatJobAddress, type JobAddress } from "../jobs/job_address.ts";
import { targetOf } from "../jobs/job_status_reader.ts";
import type { JobReference } from "../jobs/job_types.ts";
import { sendInChunks } from "../queues/queue_batches.ts";
import { findJob } from "../search/find_job.ts";
import type { JobSearchFilter } from "../search/search_types.ts";
import { rerunOf, tagOf } from "./rerun_message.ts";
import { obstacleOf, type RerunAccess, topicsToRerunIn } from "./rerun_rules.ts";
import type { RerunOptions } from "./rerun_types.ts";

export interface Rerun extends JobAddress {
  readonly id: string;
  readonly tag: string;
  /** Whether an earlier call with the same tag had added the job. */
  readonly duplicate: boolean;
}

export function isJobReference(jobs: JobReference | JobSearchFilter): jobs is JobReference {
  return typeof jobs !== "object" || jobs === null || "id" in jobs;
}

/** Rejects with `no_such_job`, or with `invalid_argument` if the job cannot be run again. */
export async function rerunJob(
  client: RerunAccess,
  group: string,
  reference: JobReference,
  options: RerunOptions = {},
): Promise<Rerun> {
  const tag = tagOf(options, () => client.newRequestId());
  // A job from a search has both, and a newer job may have its id.
  const target = targetOf((reference as { address?: string })?.address ?? reference);
  const topics = await topicsToRerunIn(client, group);
  const job = await findJob(client, group, target);
  const obstacle = obstacleOf(job, topics);
  if (obstacle !== null) {
    const message = `Cannot run job ${formatJobAddress(job)} again: ${obstacle.text}`;
    throw new TrilogError("invalid_argument", message);
  }
  const rerun = rerunOf(job, tag, client.clock.wallMs());
  const { deliveries: [delivery], error } = await sendInChunks(client, job.topic, [rerun]);
  if (error !== null) throw withTagAdvice(error, tag, `job ${formatJobAddress(job)}`);
  return { topic: job.topic, ...delivery!, id: rerun.id!, tag };
}

/** Names the tag, because the caller may not have chosen it. */
export function withTagAdvice(error: TrilogError, tag: string, jobs: string): TrilogError {
  const message = `Cannot run ${jobs} again: ${error.message}. ` +
    `To add no job twice, repeat the call with the tag ${tag}`;
  return new TrilogError(error.code, message, { cause: error, retryable: false });
}
