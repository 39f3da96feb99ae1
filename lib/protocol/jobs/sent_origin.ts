/**
 * This module writes and reads the origin of a message that a job has sent. The origin is the same
 * if a restore makes the job send the message again. Idempotency keys derive from it, so none of
 * these hashes may ever change.
 */

import { createHash } from "node:crypto";
import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import { ID_HEADER } from "../../protocol/jobs/job_ids.ts";
import {
  bytesOfSent,
  MAX_SENT_BYTES,
  SENT_HEADER,
  type SentMessage,
  STABLE_KEY_REQUEST,
} from "../../protocol/jobs/job_messages.ts";
import {
  encodeKeyOnlyHeader,
  type GroupJob,
  isKeyOnlyHeader,
} from "../../protocol/jobs/parent_link.ts";
import { withoutIdMark } from "./sent_ids.ts";

type Content = Omit<SentMessage, "childGroup">;

const ORIGIN_DIGITS = 32;
const CHECKSUM_DIGITS = 8;
/** Begins an origin that also counts in a queue. The others have only hexadecimal digits. */
const QUEUE_MARK = "q";

export function isStableKeyRequest({ key, value }: Content["headers"][number]): boolean {
  return key === SENT_HEADER && value !== null && displayText(value) === STABLE_KEY_REQUEST;
}

/**
 * Adds the header with its origin to each message. `senderKey` identifies the step or the completion
 * that sends them. Only equal messages are numbered, because concurrent code may send the others in
 * another order next time. Headers other than the id do not count, since they hold times and traces.
 * `isRequested` says for each message whether its worker has asked for a stable key.
 */
export function withOrigins(
  messages: readonly SentMessage[],
  senderKey: string,
  isRequested: readonly boolean[] = [],
): SentMessage[] {
  const counts = new Map<string, number>();
  return messages.map((message, at) => {
    const { headers } = message;
    const ids = headers.filter(({ key }) => key === ID_HEADER);
    const identity = hashOf(senderKey, { ...message, headers: ids });
    const count = counts.get(identity) ?? 0;
    counts.set(identity, count + 1);
    const digits = createHash("sha256").update(`${identity}\n${count}`).digest("hex");
    const origin = ((isRequested[at] ? QUEUE_MARK : "") + digits).slice(0, ORIGIN_DIGITS);
    const header = { key: SENT_HEADER, value: utf8(origin + checksumOf(origin, message)) };
    const marked = { ...message, headers: [...headers, header] };
    // A restore refuses a larger message.
    return bytesOfSent(marked) <= MAX_SENT_BYTES ? marked : message;
  });
}

/**
 * Returns a job with the headers that its workers get, from which they derive its idempotency key. A
 * key-only header that a worker has passed on is removed, because it would give two jobs one key.
 */
export function asDelivered<Job extends Content & Omit<GroupJob, "group">>(
  group: string,
  job: Job,
): Job {
  if (!job.headers.some(isWithheld)) return job;
  const { topic, partition, offset } = job;
  const headers = job.headers.filter((header) => !isWithheld(header));
  const origin = sentOriginOf(job);
  // In a queue, stored jobs without the mark have always had the keys of their addresses.
  if (origin !== null && (group !== topic || origin.startsWith(QUEUE_MARK))) {
    const key = createHash("sha256").update(`${group}\n${origin}`).digest("hex")
      .slice(0, ORIGIN_DIGITS);
    headers.push(encodeKeyOnlyHeader({ group, topic, partition, offset }, key));
  }
  return { ...job, headers };
}

function isWithheld(header: Content["headers"][number]): boolean {
  return header.key === SENT_HEADER || isKeyOnlyHeader(header);
}

/**
 * Returns the origin of a message, or null if it has none. Programs pass headers on to other
 * messages, so the header counts only in the message for which its checksum was computed.
 */
export function sentOriginOf({ topic, key, value, headers }: Content): string | null {
  const last = headers.at(-1);
  if (last?.key !== SENT_HEADER || last.value?.length !== ORIGIN_DIGITS + CHECKSUM_DIGITS) {
    return null;
  }
  const text = displayText(last.value);
  const origin = text.slice(0, ORIGIN_DIGITS);
  const checksum = checksumOf(origin, { topic, key, value, headers: headers.slice(0, -1) });
  return text === origin + checksum ? origin : null;
}

/** The outbox removes the mark of an id before it appends the message. */
function checksumOf(origin: string, content: Content): string {
  return hashOf(origin, { ...content, headers: withoutIdMark(content.headers) }).slice(
    0,
    CHECKSUM_DIGITS,
  );
}

function hashOf(prefix: string, { topic, key, value, headers }: Content): string {
  const hash = createHash("sha256").update(`${prefix}\n${topic}\n`);
  for (const part of [key, value, ...headers.flatMap((one) => [utf8(one.key), one.value])]) {
    hash.update(`${part?.length ?? -1}\n`);
    if (part !== null) hash.update(part);
  }
  return hash.digest("hex");
}
