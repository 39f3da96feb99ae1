/** A job is validated and turned into a message here, for both the library and the HTTP API. */

import { pooledUtf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { type Audience, inWordsOf } from "../application_wording.ts";
import { SINGLETON_MODES, type SingletonMode } from "../../protocol/jobs/singletons.ts";
import { PRIORITIES, retentionConflict, validDelayMs } from "../../protocol/mod.ts";
import { TOLERATED_ERROR_MS } from "../connection/cluster_clock.ts";
import type { EnqueueOptions } from "./enqueue_options.ts";
import type { JobBacklog } from "./job_backlog.ts";
import { DEFAULT_UNIQUE_FOR_MS, type JobIdAccess, recentTopicOf } from "./job_ids.ts";
import { headerList, jobValue, validJobId, withJobHeaders } from "./job_message.ts";
import { choiceOption, requireKnownOptions } from "../options.ts";
import { copyMessage, type EncodedMessage, encodeMessage } from "../producer/outgoing.ts";

/**
 * How long the client retries a job that is sent without a producer, unless the call has a timeout.
 */
export const DELIVERY_MS = 30_000;

export const OPTION_NAMES: readonly (keyof EnqueueOptions)[] = [
  "id",
  "key",
  "headers",
  "delayMs",
  "expiresInMs",
  "priority",
  "uniqueForMs",
  "singleton",
];

export interface EnqueueAccess extends JobIdAccess, Audience {
  newRequestId(): string;
  /** Refreshes the metadata of the topics in use. */
  latestMetadata?(): Promise<void>;
  readonly backlog?: JobBacklog;
  /** The client's option `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

/** A validated job. */
export interface EncodedJob {
  readonly message: EncodedMessage;
  readonly id: string | undefined;
  readonly delayMs: number;
  /** The time at which the job is due, or 0 if it has no delay. */
  readonly dueAtMs: number;
  readonly uniqueForMs: number;
  readonly singleton?: SingletonMode | undefined;
  /** What the job's due time and expiry were computed from, if it has either. */
  readonly dating?:
    | { readonly nowMs: number; readonly expiresInMs: number | undefined }
    | undefined;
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
  if (id === undefined && (options.uniqueForMs ?? options.singleton) !== undefined) {
    const name = options.singleton === undefined ? "uniqueForMs" : "singleton";
    const message = `Cannot use option ${name}: the job has no id. Set the option id too`;
    throw new TrilogError("invalid_argument", message);
  }
  const singleton = options.singleton === undefined
    ? undefined
    : choiceOption("singleton", options.singleton, SINGLETON_MODES);
  const { key = null, priority } = options;
  const headers = withJobHeaders(headerList(options.headers), {
    id,
    priority: priority === undefined ? undefined : choiceOption("priority", priority, PRIORITIES),
    ...datesOf(nowMs, delayMs, expiresInMs),
  });
  const body = jobValue(value);
  const message = encodeMessage({
    key,
    value: typeof body === "string" ? pooledUtf8(body) : body,
    headers,
  });
  const mayShareBytes = value instanceof Uint8Array || key instanceof Uint8Array ||
    options.headers !== undefined;
  return {
    message: mayShareBytes ? copyMessage(message) : message,
    id,
    delayMs,
    dueAtMs: delayMs > 0 ? nowMs + delayMs : 0,
    uniqueForMs: duration("uniqueForMs") ?? DEFAULT_UNIQUE_FOR_MS,
    singleton,
    dating: delayMs > 0 || expiresInMs !== undefined ? { nowMs, expiresInMs } : undefined,
  };
}

function datesOf(nowMs: number, delayMs: number, expiresInMs: number | undefined) {
  return {
    dueAtMs: delayMs > 0 ? nowMs + delayMs : undefined,
    expiresAtMs: expiresInMs === undefined ? undefined : nowMs + delayMs + expiresInMs,
  };
}

/**
 * Returns a job whose durations count from `nowMs`. Call it after {@link topicForDelay}, because a
 * client learns the cluster's time with its metadata, and may have encoded the job before that.
 */
export function withCurrentDates<Job extends EncodedJob>(job: Job, nowMs: number): Job {
  const { dating, delayMs } = job;
  if (dating === undefined || Math.abs(nowMs - dating.nowMs) <= TOLERATED_ERROR_MS) return job;
  const { key, value, headers } = job.message;
  const dates = datesOf(nowMs, delayMs, dating.expiresInMs);
  const message = encodeMessage({ key, value, headers: withJobHeaders(headers, dates) });
  return { ...job, message, dueAtMs: dates.dueAtMs ?? 0, dating: { ...dating, nowMs } };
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
  const error = new TrilogError("invalid_argument", sentence`Cannot enqueue job: ${conflict}`);
  throw inWordsOf(access, error);
}
