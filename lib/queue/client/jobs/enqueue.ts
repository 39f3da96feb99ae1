/** This module validates and sends one job, for the library and for the HTTP API. */

import { TrilogError } from "../../../base/errors.ts";
import { partitionOfKey } from "../../batch/murmur2.ts";
import { PRIORITIES, retentionConflict, validDelayMs } from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import type { Enqueued, EnqueueOptions } from "./enqueue_options.ts";
import { formatJobAddress } from "./job_address.ts";
import {
  appendUnique,
  DEFAULT_UNIQUE_FOR_MS,
  identityOf,
  type JobIdAccess,
  recentTopicOf,
} from "./job_ids.ts";
import { headerList, jobValue, validJobId, withJobHeaders } from "./job_message.ts";
import { sendOneMessage } from "../producer/one_message.ts";
import { choiceOption, requireKnownOptions } from "../options.ts";
import { copyMessage, type EncodedMessage, encodeMessage } from "../producer/outgoing.ts";
import type { Producer } from "../producer/producer.ts";

/** The default time for which the client retries sending a job. A producer has the same default. */
const DELIVERY_MS = 30_000;

export const OPTION_NAMES: readonly (keyof EnqueueOptions)[] = [
  "id",
  "key",
  "headers",
  "delayMs",
  "expiresInMs",
  "priority",
  "uniqueForMs",
];

export interface EnqueueAccess extends JobIdAccess, Pick<PartitionRequests, "reword"> {
  newRequestId(): string;
  /** Refreshes the metadata of the topics in use. */
  latestMetadata?(): Promise<void>;
}

/** How a job is sent. */
export interface EnqueueTransport {
  readonly deadlineMs?: number;
  /**
   * A number below 2^52 that is the same in every repetition of the caller's request. A repetition
   * within a minute gets the original result. By default, every call is a new request.
   */
  readonly identity?: number | undefined;
  /** The producer that batches jobs without an id. Without it, each job is its own request. */
  readonly producer?: Pick<Producer, "send">;
}

/** A validated job. */
export interface EncodedJob {
  readonly message: EncodedMessage;
  readonly id: string | undefined;
  readonly delayMs: number;
  /** The time at which the job is due, or 0 if it has no delay. */
  readonly dueAtMs: number;
  readonly uniqueForMs: number;
  /** The partition of a job in a batch, instead of the one that its key selects. */
  readonly partition?: number;
}

/** Validates a job and copies its bytes. Throws `invalid_argument` or `message_too_large`. */
export function encodeJob(value: unknown, options: EnqueueOptions, nowMs: number): EncodedJob {
  requireKnownOptions(options, OPTION_NAMES);
  const duration = (name: "delayMs" | "expiresInMs" | "uniqueForMs") =>
    options[name] === undefined ? undefined : validDelayMs(`option ${name}`, options[name]);
  const [delayMs = 0, expiresInMs] = [duration("delayMs"), duration("expiresInMs")];
  const id = options.id === undefined ? undefined : validJobId(options.id);
  if (id === undefined && options.uniqueForMs !== undefined) {
    const message = "Cannot use option uniqueForMs: the job has no id. Set the option id too";
    throw new TrilogError("invalid_argument", message);
  }
  const { key = null, priority } = options;
  const headers = withJobHeaders(headerList(options.headers), {
    id,
    priority: priority === undefined ? undefined : choiceOption("priority", priority, PRIORITIES),
    dueAtMs: delayMs > 0 ? nowMs + delayMs : undefined,
    expiresAtMs: expiresInMs === undefined ? undefined : nowMs + delayMs + expiresInMs,
  });
  return {
    message: copyMessage(encodeMessage({ key, value: jobValue(value), headers })),
    id,
    delayMs,
    dueAtMs: delayMs > 0 ? nowMs + delayMs : 0,
    uniqueForMs: duration("uniqueForMs") ?? DEFAULT_UNIQUE_FOR_MS,
  };
}

/** Sends one job and resolves when it is durable. See `Client.enqueue`. */
export async function enqueueJob(
  access: EnqueueAccess,
  topic: string,
  value: unknown,
  options: EnqueueOptions = {},
  { deadlineMs = DELIVERY_MS, producer, ...transport }: EnqueueTransport = {},
): Promise<Enqueued> {
  const { message, id, delayMs, ...lifetime } = encodeJob(value, options, access.clock.wallMs());
  const metadata = await topicForDelay(access, topic, delayMs);
  const { key, headers } = message;
  if (id === undefined && producer !== undefined) {
    const delivered = await producer.send(topic, { key, value: message.value, headers });
    return {
      address: formatJobAddress({ topic, ...delivered, offset: delivered.offset! }),
      duplicate: false,
    };
  }
  const identity = transport.identity ?? identityOf(access.newRequestId());
  if (id !== undefined) {
    const unique = { id, ...lifetime, identity, deadlineMs };
    const { duplicate, ...delivered } = await appendUnique(access, topic, message, unique);
    return { address: formatJobAddress({ topic, ...delivered }), duplicate };
  }
  // The identity selects the partition, so that a repeated request reaches the same one.
  const { length } = metadata.partitions;
  const partition = key === null ? identity % length : partitionOfKey(key, length);
  const { offset } = await sendOneMessage(access, topic, partition, message, identity, deadlineMs);
  return { address: formatJobAddress({ topic, partition, offset: offset! }), duplicate: false };
}

/**
 * Returns a topic's metadata. Throws `invalid_argument` if the topic's retention may delete a job
 * with this delay before it is due.
 */
export async function topicForDelay(access: EnqueueAccess, topic: string, delayMs: number) {
  const cached = await recentTopicOf(access, topic);
  if (retentionConflict(cached, delayMs) === null) return cached;
  // The retention time may have been raised a moment ago.
  await access.latestMetadata?.();
  const latest = await access.topic(topic);
  const conflict = retentionConflict(latest, delayMs);
  if (conflict === null) return latest;
  const error = new TrilogError("invalid_argument", `Cannot enqueue job: ${conflict}`);
  throw access.reword?.(error) ?? error;
}
