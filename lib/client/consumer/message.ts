/** PURE. This module defines messages in the form in which consumers receive them. */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";

/**
 * A message and its position. The key and value are views into a larger buffer, so copy them if you
 * keep them for long.
 */
export interface Message extends BatchRecord {
  /** The name of the topic. */
  readonly topic: string;
  /** The partition number, starting at 0. */
  readonly partition: number;
}

/** One or more consecutive messages of one partition. */
export interface MessageBatch {
  /** The name of the topic. */
  readonly topic: string;
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The messages, in offset order. */
  readonly messages: readonly Message[];
}

/** Returns the message for a stored record of the given partition. */
export function messageOf(topic: string, partition: number, record: BatchRecord): Message {
  const { offset, timestampMs, key, value, headers, compression } = record;
  return { topic, partition, offset, timestampMs, key, value, headers, compression };
}
