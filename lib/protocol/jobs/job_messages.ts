/** PURE. This module declares the messages that a job sends through its coordinator's outbox. */

import * as t from "../../base/encoding/codec.ts";
import { groupedNumber } from "../../base/text/units.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";

/** The limits of the children in one call, and of the messages in one step or one attempt. */
export const MAX_SENT_MESSAGES: number = DEFAULT_LIMITS.messagesPerStep;
export const MAX_SENT_BYTES = 256 * 1024;

/** The header with the origin of a sent message. The coordinator adds it, beyond those limits. */
export const SENT_HEADER = "trilog-sent";

/**
 * With this value in that header, a worker asks for an origin that also counts in a queue and in a
 * save.
 */
export const STABLE_KEY_REQUEST = "key";

const MESSAGE_OVERHEAD_BYTES = 24;
const HEADER_OVERHEAD_BYTES = 24;

export const contentFields = {
  key: t.nullable(t.binary),
  value: t.nullable(t.binary),
  headers: t.list(t.record({ key: t.text, value: t.nullable(t.binary) })),
} as const;

export const sentMessage = t.record({
  topic: t.name,
  ...contentFields,
  /** The work group that runs the message as a child job, or null for an ordinary message. */
  childGroup: t.nullable(t.name),
});
export type SentMessage = t.Decoded<typeof sentMessage>;

/** Returns the size that a message counts towards the limits. It bounds the encoded size. */
export function bytesOfSent(
  { topic, key, value, headers, childGroup }:
    & Omit<SentMessage, "childGroup">
    & Partial<SentMessage>,
): number {
  let bytes = MESSAGE_OVERHEAD_BYTES + topic.length + (childGroup?.length ?? 0) +
    (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) {
    // A UTF-16 code unit takes at most three bytes.
    bytes += HEADER_OVERHEAD_BYTES + 3 * header.key.length + (header.value?.length ?? 0);
  }
  return bytes;
}

export function bytesOfAllSent(messages: readonly SentMessage[] | null | undefined): number {
  return messages?.reduce((sum, message) => sum + bytesOfSent(message), 0) ?? 0;
}

/** Returns which limit a number of messages with a total size exceeds, or null if none. */
export function exceededSendLimit(
  count: number,
  bytes: number,
  maxCount: number = MAX_SENT_MESSAGES,
): string | null {
  if (count > maxCount) return `the limit is ${groupedNumber(maxCount)} at once`;
  if (bytes <= MAX_SENT_BYTES) return null;
  return `they have ${groupedNumber(bytes)} bytes, and the limit is ${
    groupedNumber(MAX_SENT_BYTES)
  } at once`;
}
