/**
 * A singleton job is first appended like any other job with an id. Only if that was a duplicate does
 * its sender ask the partition's leader to let it take the id.
 */

import { isUnsupportedVersion } from "../../base/levels.ts";
import type { SingletonMode } from "../../protocol/jobs/singletons.ts";
import { takeIdMethod } from "../../protocol/mod.ts";
import type { RequestOptions } from "../connection/access.ts";
import { singleMessageBatch } from "../producer/one_message.ts";
import { idHashOf, type JobIdAccess, type UniqueDelivery, type UniqueJob } from "./job_ids.ts";

export interface TakeoverOptions {
  readonly singleton?: SingletonMode | undefined;
  readonly uniqueForMs: number;
}

/** An id without a lifetime ends with its job, of which its partition learns only from a poll. */
export function mayTakeId({ singleton, uniqueForMs }: TakeoverOptions): boolean {
  return singleton !== undefined || uniqueForMs === 0;
}

/**
 * Returns the final delivery of a job whose append has returned `first`. If the caller's whole request
 * can be repeated, the job must have the identity of that append.
 */
export async function settleConflict(
  access: JobIdAccess,
  topic: string,
  job: UniqueJob & TakeoverOptions,
  first: UniqueDelivery,
  options: Pick<RequestOptions, "deadlineMs" | "deadline" | "isRetry">,
): Promise<UniqueDelivery> {
  if (!first.duplicate || !mayTakeId(job)) return first;
  const { message, id, identity, dueAtMs, uniqueForMs, singleton = null } = job;
  const { partition } = first;
  const batch = singleMessageBatch(message, message.timestampMs ?? access.clock.wallMs(), identity);
  const request = { batch, idHash: idHashOf(id), dueAtMs, uniqueForMs, singleton };
  const append = { entries: 1, bytes: batch.length };
  try {
    const bounds = { ...options, append };
    const taken = await access.partitionRequest(topic, partition, takeIdMethod, request, bounds);
    return { partition, ...taken };
  } catch (thrown) {
    if (singleton === null && isUnsupportedVersion(thrown)) return first;
    throw thrown;
  }
}
