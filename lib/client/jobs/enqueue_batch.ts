/**
 * This module sends several jobs idempotently, for senders that keep no state between requests. The
 * jobs of each partition are stored in their given order.
 */

import { displayText, shortUtf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { retriesExhaustedError } from "../../base/async/retry.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import { isLargeMessage, sizeLimitsOf, whyTooLarge } from "../../protocol/batch/size_limits.ts";
import { MAX_UNIQUE_MESSAGES, produceMethod } from "../../protocol/mod.ts";
import { sentence } from "../../base/text/sentence.ts";
import { topicNoun } from "../../protocol/nouns.ts";
import { howToRaiseLimit } from "../../protocol/topics/message_limit.ts";
import { refusalAfterLostAttempt } from "../connection/unknown_outcomes.ts";
import { type EncodedJob, type EnqueueAccess, topicForDelay, withCurrentDates } from "./enqueue.ts";
import {
  appendUniquePrefix,
  type PlainJobs,
  type UniqueDelivery,
  type UniqueJob,
} from "./job_ids.ts";
import { mayTakeId, settleConflict } from "./singletons.ts";

export interface BatchTransport {
  /**
   * Returns a number below 2^52 for the job at an index, which is the same in every repetition of
   * the caller's request. See `sendOneMessage`.
   */
  readonly identityOf: (index: number) => number;
  /** The timeout of each request to a partition. */
  readonly deadlineMs: number;
  /** Whether these identities may have been sent before, by this process or by another. */
  readonly isRetry?: boolean;
}

/** The jobs of one log entry, which are one job with an id or consecutive jobs without ids. */
interface Append {
  readonly partition: number;
  readonly indexes: number[];
  bytes: number;
  /** Whether an attempt without a response has carried these jobs. */
  mayBeStored?: boolean;
}

/** Returns whether a job fits only into a topic whose size limit has been raised. */
export function isLargeJob({ message }: EncodedJob): boolean {
  return isLargeMessage(message.value, message.sizeBytes);
}

/** Throws `message_too_large` if a job exceeds a topic's `maxMessageBytes`. */
export function checkJobSize(
  { message }: EncodedJob,
  topic: string,
  maxMessageBytes: number,
): void {
  const max = sizeLimitsOf(maxMessageBytes);
  const reason = whyTooLarge(message.value?.length ?? 0, message.sizeBytes, max);
  if (reason === null) return;
  const text = sentence`Cannot send message to ${topicNoun(topic)}: ${reason}; ${
    howToRaiseLimit(topic)
  }`;
  throw new TrilogError("message_too_large", text);
}

/**
 * Returns the position or the error of each job. After an error, the later jobs of that partition
 * are not sent and get the same error, so that they cannot overtake a job that is sent again.
 */
export async function enqueueBatch(
  access: EnqueueAccess,
  topic: string,
  encoded: readonly EncodedJob[],
  transport: BatchTransport,
): Promise<(UniqueDelivery | TrilogError)[]> {
  const longestDelayMs = Math.max(...encoded.map(({ delayMs }) => delayMs));
  const { partitions } = await topicForDelay(access, topic, longestDelayMs);
  const nowMs = access.clock.wallMs();
  const jobs = encoded.map((job) => withCurrentDates(job, nowMs));
  const results = new Array<UniqueDelivery | TrilogError>(jobs.length);
  const plan = appendsByPartition(jobs, partitions.length, transport.identityOf(0));
  await Promise.all(plan.map(async (appends) => {
    let error: TrilogError | null = null;
    let mayMix = true;
    while (appends.length > 0) {
      const request = nextRequest(jobs, appends, mayMix);
      const sent: UniqueDelivery[] | TrilogError = error ??
        await send(access, topic, jobs, request, transport).catch(toTrilogError);
      if (sent instanceof Error) error = sent;
      const count = sent instanceof Error ? request.length : sent.length;
      // A leader that has stopped before jobs without ids would probably do so every time.
      if (count < request.length && !hasId(jobs, request[count])) mayMix = false;
      const ended = appends.splice(0, count);
      for (const [at, append] of ended.entries()) {
        for (const [position, index] of append.indexes.entries()) {
          results[index] = sent instanceof Error ? errorOf(append, sent) : {
            ...sent[at],
            offset: sent[at].offset + position,
            duplicate: sent[at].duplicate && hasId(jobs, append),
          };
        }
      }
      const conflicts = ended.map(({ indexes }) => indexes[0]).filter((index) =>
        (results[index] as UniqueDelivery).duplicate && mayTakeId(jobs[index])
      );
      await Promise.all(conflicts.map(async (index) => {
        const job = { ...jobs[index], id: jobs[index].id!, identity: transport.identityOf(index) };
        const bounds = { deadlineMs: transport.deadlineMs, isRetry: transport.isRetry };
        const first = results[index] as UniqueDelivery;
        results[index] = await settleConflict(access, topic, job, first, bounds)
          .catch((thrown) => error = toTrilogError(thrown));
      }));
    }
  }));
  return results;
}

/** The leader that answers a repetition may stop before jobs that a lost attempt has stored. */
function errorOf({ mayBeStored }: Append, error: TrilogError): TrilogError {
  return mayBeStored ? errorAfterLostAttempt(error) : error;
}

/** Returns the error to report for a job that an attempt without a response may have stored. */
export function errorAfterLostAttempt(error: TrilogError): TrilogError {
  return error.code === "cancelled"
    ? retriesExhaustedError(error, true)
    : refusalAfterLostAttempt(error);
}

/** Returns a job's partition. `seed` selects it for a job without a key or an id. */
export function partitionOfJob(job: EncodedJob, partitions: number, seed: number): number {
  const { id, partition, message: { key } } = job;
  const selector = key ?? (id === undefined ? null : shortUtf8(id));
  return partition ??
    (selector === null ? seed % partitions : partitionOfKey(selector, partitions));
}

/** All jobs without a key or an id go to the one partition that `seed` selects. */
function appendsByPartition(
  jobs: readonly EncodedJob[],
  partitions: number,
  seed: number,
): Append[][] {
  const plan = new Map<number, Append[]>();
  for (const [index, job] of jobs.entries()) {
    const { id, message: { sizeBytes } } = job;
    const partition = partitionOfJob(job, partitions, seed);
    const appends = plan.get(partition) ?? [];
    plan.set(partition, appends);
    const last = appends.at(-1);
    const isJoined = last !== undefined && last.bytes + sizeBytes <= limits.messageBytes &&
      id === undefined && !hasId(jobs, last);
    if (isJoined) {
      last.indexes.push(index);
      last.bytes += sizeBytes;
    } else appends.push({ partition, indexes: [index], bytes: sizeBytes });
  }
  return [...plan.values()];
}

function hasId(jobs: readonly EncodedJob[], { indexes }: Append): boolean {
  return jobs[indexes[0]].id !== undefined;
}

/**
 * Returns the first appends that fit into one request. Only a job with an id can lead others. A job that
 * may need a second append ends the request before any job that must not overtake it.
 */
function nextRequest(
  jobs: readonly EncodedJob[],
  appends: readonly Append[],
  mayMix: boolean,
): Append[] {
  const request = appends.slice(0, hasId(jobs, appends[0]) ? MAX_UNIQUE_MESSAGES : 1);
  let bytes = 0;
  const unsettled = new Set<string>();
  const end = request.findIndex((append, at) => {
    bytes += append.bytes;
    const mayOvertake = unsettled.size > 0 &&
      append.indexes.some((index) => unsettled.has(orderOf(jobs[index])));
    const job = jobs[append.indexes[0]];
    if (job.id !== undefined && mayTakeId(job)) unsettled.add(orderOf(job));
    return at > 0 &&
      (mayOvertake || bytes > limits.messageBytes || !(mayMix || hasId(jobs, append)));
  });
  return end < 0 ? request : request.slice(0, end);
}

/** Returns what jobs have in common whose order matters. */
function orderOf({ message: { key }, id = "" }: EncodedJob): string {
  return key === null ? id : displayText(key);
}

/** Sends one request, and returns the first delivery of each of its appends or of the first few. */
async function send(
  access: EnqueueAccess,
  topic: string,
  jobs: readonly EncodedJob[],
  appends: readonly Append[],
  { identityOf, deadlineMs, isRetry: isResent }: BatchTransport,
): Promise<UniqueDelivery[]> {
  const nowMs = access.clock.wallMs();
  const [first, ...others] = appends.map(({ partition, indexes }): UniqueJob | PlainJobs => {
    const job = jobs[indexes[0]];
    const identity = identityOf(indexes[0]);
    if (job.id !== undefined) return { ...job, id: job.id, identity };
    const builder = new BatchBuilder();
    for (const { key, value, headers } of indexes.map((index) => jobs[index].message)) {
      builder.add(key, value, nowMs, headers);
    }
    const producerId = FIRST_SINGLE_BATCH_PRODUCER_ID + identity;
    return { partition, batch: builder.finish({ producerId, producerEpoch: 0, baseSequence: 0 }) };
  });
  if ("id" in first) {
    const onUnknownOutcome = () => appends.forEach((append) => append.mayBeStored = true);
    const isRetry = isResent || appends.some(({ mayBeStored }) => mayBeStored);
    const options = { deadlineMs, onUnknownOutcome, isRetry };
    return await appendUniquePrefix(access, topic, [first, ...others], options);
  }
  const { partition, batch } = first;
  const request = { batch, acks: "quorum" } as const;
  const response = await access.partitionRequest(topic, partition, produceMethod, request, {
    deadlineMs,
    append: { entries: 1, bytes: batch.length },
  });
  return [{ partition, offset: response.baseOffset!, duplicate: false }];
}
