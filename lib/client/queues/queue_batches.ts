/** This module stores the jobs of one call of `queue.addMany`. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { unwrapDiskFull } from "../../base/async/retry.ts";
import { DELIVERY_MS, type EncodedJob, type EnqueueAccess } from "../jobs/enqueue.ts";
import { type BatchTransport, enqueueBatch } from "../jobs/enqueue_batch.ts";
import type { AddedJob } from "../jobs/job_handle.ts";
import { identityOf, recentTopicOf, type UniqueDelivery } from "../jobs/job_ids.ts";

const CHUNK_JOBS = 1_000;

/**
 * The error of `addMany` if only some jobs were stored. Its code is `outcome_unknown` if any other job
 * may have been stored too, and otherwise that of the first failure.
 */
export class AddManyError<Result = unknown> extends TrilogError {
  /**
   * For each given job, its handle, or null if it was not acknowledged. After `outcome_unknown`,
   * such a job may have been stored, so only jobs with ids can safely be added again.
   */
  readonly jobs: readonly (AddedJob<Result> | null)[];

  /** @internal */
  constructor(cause: TrilogError, jobs: readonly (AddedJob<Result> | null)[]) {
    const missing = jobs.filter((job) => job === null).length;
    super(cause.code, `Cannot add ${missing} of ${jobs.length} jobs: ${cause.message}`, {
      cause,
      retryable: false,
    });
    this.jobs = jobs;
  }
}

/** How a relay sends the jobs of its rows. */
export interface RowSending {
  /** For each job, the text by which its partition recognises a repetition, from any relay. */
  readonly requestIds: readonly string[];
  /** Is called directly before each request, and throws if the rows must be read again. */
  readonly requireRecent: () => void;
}

/** Returns a client that calls `check` directly before each request to a partition. */
export function checkingRequests(client: EnqueueAccess, check: () => void): EnqueueAccess {
  return {
    clock: client.clock,
    isApplication: client.isApplication,
    newRequestId: () => client.newRequestId(),
    topic: (name) => client.topic(name),
    recentTopic: (name) => recentTopicOf(client, name),
    latestMetadata: async () => await client.latestMetadata?.(),
    async partitionRequest(topic, partition, method, request, options) {
      check();
      return await client.partitionRequest(topic, partition, method, request, options);
    },
  };
}

/**
 * Returns the delivery of each job, and the first error, unless a later one leaves the outcome unknown.
 * No chunk is sent after an error.
 */
export async function sendInChunks(
  client: EnqueueAccess,
  topic: string,
  jobs: readonly EncodedJob[],
  requestIds: readonly string[] = [],
): Promise<{ deliveries: (UniqueDelivery | null)[]; error: TrilogError | null }> {
  const deliveries = new Array<UniqueDelivery | null>(jobs.length).fill(null);
  let error: TrilogError | null = null;
  for (let start = 0; start < jobs.length && error === null; start += CHUNK_JOBS) {
    const requestId = client.newRequestId();
    const transport = {
      identityOf: (index: number) =>
        identityOf(requestIds[start + index] ?? `${requestId}/${index}`),
      deadlineMs: DELIVERY_MS,
      // A relay cannot know whether another one has sent the same rows.
      isRetry: requestIds.length > 0,
    };
    const outcomes = await sendChunk(
      client,
      topic,
      jobs.slice(start, start + CHUNK_JOBS),
      transport,
    )
      .catch((thrown) => [toTrilogError(thrown)]);
    for (const [at, outcome] of outcomes.entries()) {
      if (!(outcome instanceof Error)) deliveries[start + at] = outcome;
      else if (error?.code === "outcome_unknown") continue;
      else if (error === null || outcome.outcomeUnknown) error = unwrapDiskFull(outcome);
    }
  }
  return { deliveries, error };
}

async function sendChunk(
  client: EnqueueAccess,
  topic: string,
  jobs: readonly EncodedJob[],
  transport: BatchTransport,
): Promise<(UniqueDelivery | TrilogError)[]> {
  const bytes = jobs.reduce((sum, { message }) => sum + message.sizeBytes, 0);
  const release = client.backlog?.reserve(topic, bytes);
  return await enqueueBatch(client, topic, jobs, transport).finally(release);
}
