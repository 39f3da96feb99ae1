/**
 * This module applies a topic's size and timestamp settings to the batches that Kafka clients send.
 * It decodes a batch only if the topic has a timestamp setting. A large batch is judged and changed
 * by its header alone, because decoding it in one turn of the event loop would stall the broker.
 */

import { crc32c } from "../../base/crc32c.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { CRC_START, readBatchHeader, shiftTimestamps } from "../batch/batch_header.ts";
import { recordsAsStored, type StoredRecord, validateBatch } from "../batch/batch_reader.ts";
import { BatchBuilder } from "../batch/batch_writer.ts";
import { CorruptBatchError, TimestampOutOfRange } from "../batch/varint.ts";
import { isTooLarge } from "../broker/large_batches.ts";
import type { TopicConfigs } from "./topic_configs.ts";

/** The timestamp of a message that has none, and the append time in a topic with `CreateTime`. */
export const NO_TIMESTAMP = -1;

export class TimestampsRefused extends TimestampOutOfRange {
  /** `indexes` holds the indexes of the refused messages within their batch. */
  constructor(readonly indexes: readonly number[]) {
    super();
  }
}

/**
 * Returns the batch to append, and the time that its messages got if the topic uses
 * `LogAppendTime`. Throws if the topic's settings reject the batch.
 */
export function applyTopicSettings(
  configs: Pick<TopicConfigs, "cachedValue">,
  topic: string,
  batch: Uint8Array,
  nowMs: number,
): { readonly batch: Uint8Array; readonly logAppendTimeMs: number } {
  const limitOf = (name: string) => Number(configs.cachedValue(topic, name) ?? Infinity);
  const maxBytes = limitOf("max.message.bytes");
  // The partition applies higher limits itself, because the cache may lag behind a raise.
  if (batch.length > maxBytes && maxBytes < limits.batchBytes) {
    const reason = `the batch has ${batch.length} bytes, and max.message.bytes is ${maxBytes}`;
    throw new TrilogError("message_too_large", `Cannot produce to ${topic}: ${reason}`);
  }
  if (configs.cachedValue(topic, "message.timestamp.type") === "LogAppendTime") {
    return { batch: withTimestamp(batch, nowMs), logAppendTimeMs: nowMs };
  }
  const latestMs = nowMs + limitOf("message.timestamp.after.max.ms");
  const earliestMs = nowMs - limitOf("message.timestamp.before.max.ms");
  if (latestMs < Infinity || earliestMs > -Infinity) requireBetween(batch, earliestMs, latestMs);
  return { batch, logAppendTimeMs: NO_TIMESTAMP };
}

/** Validates a batch and returns its records, or null if it is large. */
function recordsUnlessLarge(batch: Uint8Array): Iterable<StoredRecord> | null {
  try {
    validateBatch(batch);
  } catch (thrown) {
    if (isTooLarge(thrown)) return null;
    throw thrown;
  }
  return recordsAsStored(batch);
}

function requireBetween(batch: Uint8Array, earliestMs: number, latestMs: number): void {
  const isRefused = (ms: number) => ms !== NO_TIMESTAMP && (ms < earliestMs || ms > latestMs);
  const records = recordsUnlessLarge(batch);
  if (records === null) {
    const { baseTimestampMs, maxTimestampMs } = readBatchHeader(batch);
    if (isRefused(baseTimestampMs) || isRefused(maxTimestampMs)) throw new TimestampOutOfRange();
    return;
  }
  const indexes = Array.from(records, ({ timestampMs }) => timestampMs)
    .flatMap((timestampMs, index) => isRefused(timestampMs) ? [index] : []);
  if (indexes.length > 0) throw new TimestampsRefused(indexes);
}

/**
 * Returns the batch with this timestamp in every record. Kafka sets a flag in the header instead,
 * which released builds and clients would refuse. A large batch is shifted, so that its latest
 * record has the timestamp.
 */
function withTimestamp(batch: Uint8Array, timestampMs: number): Uint8Array {
  const header = readBatchHeader(batch);
  const records = recordsUnlessLarge(batch);
  if (records === null) {
    if (crc32c(batch, CRC_START) !== header.crc) throw new CorruptBatchError();
    shiftTimestamps(batch, timestampMs - header.maxTimestampMs);
    return batch;
  }
  const builder = new BatchBuilder(batch.length);
  for (const { key, value, headers } of records) builder.add(key, value, timestampMs, headers);
  const { producerId, producerEpoch, baseSequence, isTransactional, compression } = header;
  return builder.finish({ producerId, producerEpoch, baseSequence, isTransactional, compression });
}
