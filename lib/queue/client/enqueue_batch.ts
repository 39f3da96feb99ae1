/**
 * This module sends several jobs idempotently, for senders that keep no state between requests. The
 * jobs of each partition are stored in their given order.
 */

import { utf8 } from "../../base/bytes.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../batch/batch_header.ts";
import { BatchBuilder, checkMessage } from "../batch/batch_writer.ts";
import { partitionOfKey } from "../batch/murmur2.ts";
import { isLargeMessage, sizeLimitsOf } from "../batch/size_limits.ts";
import { MAX_UNIQUE_MESSAGES, produceMethod } from "../protocol/mod.ts";
import { type EncodedJob, type EnqueueAccess, topicForDelay } from "./enqueue.ts";
import { appendUniquePrefix, type UniqueDelivery } from "./job_ids.ts";

export interface BatchTransport {
  /**
   * Returns a number below 2^52 for the job at an index, which is the same in every repetition of
   * the caller's request. See `sendOneMessage`.
   */
  readonly identityOf: (index: number) => number;
  /** The timeout of each request to a partition. */
  readonly deadlineMs: number;
}

/** Jobs that one request appends to a partition: either all have an id or none has. */
interface Append {
  readonly partition: number;
  readonly indexes: number[];
  bytes: number;
}

/** Returns whether a job fits only into a topic whose size limit has been raised. */
export function isLargeJob({ message }: EncodedJob): boolean {
  return isLargeMessage(message.value, message.sizeBytes);
}

/** Throws `message_too_large` if a job exceeds a topic's `maxMessageBytes`. */
export function checkJobSize({ message }: EncodedJob, maxMessageBytes: number): void {
  checkMessage(message.value, message.sizeBytes, sizeLimitsOf(maxMessageBytes));
}

/**
 * Returns the position or the error of each job. After an error, the later jobs of that partition
 * are not sent and get the same error, so that they cannot overtake a job that is sent again.
 */
export async function enqueueBatch(
  access: EnqueueAccess,
  topic: string,
  jobs: readonly EncodedJob[],
  transport: BatchTransport,
): Promise<(UniqueDelivery | TrilogError)[]> {
  const longestDelayMs = Math.max(...jobs.map(({ delayMs }) => delayMs));
  const { partitions } = await topicForDelay(access, topic, longestDelayMs);
  const results = new Array<UniqueDelivery | TrilogError>(jobs.length);
  const plan = appendsByPartition(jobs, partitions.length, transport.identityOf(0));
  await Promise.all(plan.map(async (appends) => {
    let error: TrilogError | null = null;
    for (const { partition, indexes } of appends) {
      while (indexes.length > 0) {
        const sent: UniqueDelivery[] | TrilogError = error ??
          await send(access, topic, jobs, { partition, indexes }, transport).catch(toTrilogError);
        if (sent instanceof Error) error = sent;
        const outcomes = sent instanceof Error ? indexes.map(() => sent) : sent;
        for (const outcome of outcomes) results[indexes.shift()!] = outcome;
      }
    }
  }));
  return results;
}

/** All jobs without a key or an id go to the one partition that `seed` selects. */
function appendsByPartition(
  jobs: readonly EncodedJob[],
  partitions: number,
  seed: number,
): Append[][] {
  const plan = new Map<number, Append[]>();
  for (const [index, { id, message: { key, sizeBytes } }] of jobs.entries()) {
    const selector = key ?? (id === undefined ? null : utf8(id));
    const partition = selector === null ? seed % partitions : partitionOfKey(selector, partitions);
    const appends = plan.get(partition) ?? [];
    plan.set(partition, appends);
    const last = appends.at(-1);
    const isJoined = last !== undefined && last.bytes + sizeBytes <= limits.messageBytes &&
      (id === undefined) === (jobs[last.indexes[0]].id === undefined) &&
      (id === undefined || last.indexes.length < MAX_UNIQUE_MESSAGES);
    if (isJoined) {
      last.indexes.push(index);
      last.bytes += sizeBytes;
    } else appends.push({ partition, indexes: [index], bytes: sizeBytes });
  }
  return [...plan.values()];
}

/** Sends one `Append`, and returns the deliveries of all its jobs or of the first few. */
async function send(
  access: EnqueueAccess,
  topic: string,
  jobs: readonly EncodedJob[],
  { partition, indexes }: Omit<Append, "bytes">,
  { identityOf, deadlineMs }: BatchTransport,
): Promise<UniqueDelivery[]> {
  if (jobs[indexes[0]].id !== undefined) {
    const unique = indexes.map((index) => {
      const { id, message, dueAtMs, uniqueForMs } = jobs[index];
      return { id: id!, message, dueAtMs, uniqueForMs, identity: identityOf(index) };
    });
    return await appendUniquePrefix(access, topic, unique, { deadlineMs });
  }
  const builder = new BatchBuilder();
  const nowMs = access.clock.wallMs();
  for (const { key, value, headers } of indexes.map((index) => jobs[index].message)) {
    builder.add(key, value, nowMs, headers);
  }
  const producerId = FIRST_SINGLE_BATCH_PRODUCER_ID + identityOf(indexes[0]);
  const batch = builder.finish({ producerId, producerEpoch: 0, baseSequence: 0 });
  const request = { batch, acks: "quorum" } as const;
  const response = await access.partitionRequest(topic, partition, produceMethod, request, {
    deadlineMs,
  });
  return indexes.map((_, at) => ({
    partition,
    offset: response.baseOffset! + at,
    duplicate: false,
  }));
}
