/**
 * PURE. This module defines the topic options that raise the size limit of messages. A topic from
 * below feature level 3 may hold a high value of Kafka's setting that was never applied. The value
 * therefore raises the limit only together with a second option, which is now set with it.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { LARGE_MESSAGES, type TopicOption } from "./topic_options.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { phrase, type Sentence, sentence } from "../../base/text/sentence.ts";

export const MAX_MESSAGE_BYTES = "max.message.bytes";

/** Returns a topic's limit if it has been raised, and 0 otherwise. */
export function raisedLimitOf(options: readonly TopicOption[]): number {
  const valueOf = (wanted: string) => options.find(({ name }) => name === wanted)?.value;
  const bytes = valueOf(LARGE_MESSAGES) === "true" ? Number(valueOf(MAX_MESSAGE_BYTES)) : 0;
  const isRaised = Number.isSafeInteger(bytes) && bytes > limits.messageBytes;
  return isRaised ? Math.min(bytes, limits.largeMessageBytes) : 0;
}

/** Returns whether an option affects which batches of Kafka clients are accepted, or their times. */
export function isProduceOption({ name }: TopicOption): boolean {
  return name === MAX_MESSAGE_BYTES || name === LARGE_MESSAGES ||
    name.startsWith("message.timestamp.");
}

/** Returns the size of the largest value that trilog's own clients may send to a topic. */
export function messageLimitOf(options: readonly TopicOption[]): number {
  return raisedLimitOf(options) || limits.messageBytes;
}

/** Returns the advice that follows the refusal of a message that is too large. */
export function howToRaiseLimit(topic: string): Sentence {
  const command = `\`trilog topic alter ${argumentWord(topic)} --max-message-bytes SIZE\``;
  const remedy = phrase("raise_message_limit", command, { topic });
  return sentence`${remedy} raises the limit up to 16 MiB`;
}

/** Throws `invalid_argument` unless a topic can have this limit. */
export function requireMessageLimit(bytes: number): void {
  const { messageBytes: min, largeMessageBytes: max } = limits;
  if (bytes >= min && bytes <= max) return;
  const reason = `it must be from ${min} (1 MiB) to ${max} (16 MiB and 64 KiB)`;
  throw new TrilogError(
    "invalid_argument",
    `Cannot set the size limit of messages to ${bytes} bytes: ${reason}`,
  );
}

/** Returns the changes that give a topic a limit. A null value removes an option. */
export function messageLimitChanges(bytes: number): { name: string; value: string | null }[] {
  const isRaised = bytes > limits.messageBytes;
  return [
    { name: MAX_MESSAGE_BYTES, value: isRaised ? String(bytes) : null },
    { name: LARGE_MESSAGES, value: isRaised ? "true" : null },
  ];
}
