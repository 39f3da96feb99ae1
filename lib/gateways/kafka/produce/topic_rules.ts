/**
 * This module applies a topic's size and timestamp settings to the batches that Kafka clients send.
 * It decodes a batch only if the topic has a timestamp setting. A large batch is decoded later, in
 * steps (`large_timestamps.ts`).
 */

import { TrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import { readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { recordsAsStored, validateBatch } from "../../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../protocol/batch/batch_writer.ts";
import { TimestampOutOfRange } from "../../../protocol/batch/varint.ts";
import { isTooLarge, type LargeBatchRule } from "../../../broker/produce/large_batches.ts";
import { largeWithTimestamp, refusedInLarge } from "./large_timestamps.ts";
import type { ProduceSettings } from "../settings/topic_configs.ts";

/** The timestamp of a message that has none, and the append time in a topic with `CreateTime`. */
export const NO_TIMESTAMP = -1;

export class TimestampsRefused extends TimestampOutOfRange {
  /** `indexes` holds the indexes of the refused messages within their batch. */
  constructor(readonly indexes: readonly number[]) {
    super();
  }
}

export interface BatchToAppend {
  readonly batch: Uint8Array;
  /** The time that the messages get if the topic uses `LogAppendTime`. */
  readonly logAppendTimeMs: number;
  /** The work that remains to be done on a large batch, or null. */
  readonly rule: LargeBatchRule | null;
}

/** Returns the batch to append. Throws if the topic's settings reject the batch. */
export function applyTopicSettings(
  settings: ProduceSettings,
  topic: string,
  batch: Uint8Array,
  nowMs: number,
): BatchToAppend {
  const limitOf = (name: string) => Number(settings(name) ?? Infinity);
  const maxBytes = limitOf("max.message.bytes");
  // The partition applies higher limits itself, because the cache may lag behind a raise.
  if (batch.length > maxBytes && maxBytes < limits.batchBytes) {
    const reason = `the batch has ${batch.length} bytes, and max.message.bytes is ${maxBytes}`;
    throw new TrilogError("message_too_large", `Cannot produce to ${topic}: ${reason}`);
  }
  if (settings("message.timestamp.type") === "LogAppendTime") {
    if (!isLarge(batch)) {
      return { batch: withTimestamp(batch, nowMs), logAppendTimeMs: nowMs, rule: null };
    }
    const rule: LargeBatchRule = (large, yieldNow) => largeWithTimestamp(large, nowMs, yieldNow);
    return { batch, logAppendTimeMs: nowMs, rule };
  }
  const latestMs = nowMs + limitOf("message.timestamp.after.max.ms");
  const earliestMs = nowMs - limitOf("message.timestamp.before.max.ms");
  const isLimited = latestMs < Infinity || earliestMs > -Infinity;
  const rule = isLimited ? requireBetween(batch, earliestMs, latestMs) : null;
  return { batch, logAppendTimeMs: NO_TIMESTAMP, rule };
}

/** Returns whether a batch is large, and validates it if it is not. */
function isLarge(batch: Uint8Array): boolean {
  try {
    validateBatch(batch);
    return false;
  } catch (thrown) {
    if (isTooLarge(thrown)) return true;
    throw thrown;
  }
}

/** Checks the timestamps of a batch. For a large batch, it returns the check instead. */
function requireBetween(
  batch: Uint8Array,
  earliestMs: number,
  latestMs: number,
): LargeBatchRule | null {
  const isRefused = (ms: number) => ms !== NO_TIMESTAMP && (ms < earliestMs || ms > latestMs);
  if (!isLarge(batch)) {
    const timesMs = Array.from(recordsAsStored(batch), ({ timestampMs }) => timestampMs);
    refuse(timesMs.flatMap((timestampMs, index) => isRefused(timestampMs) ? [index] : []));
    return null;
  }
  // A batch that was split is checked one part at a time, but clients count within the whole batch.
  let checkedCount = 0;
  return async (part, yieldNow) => {
    const indexes = await refusedInLarge(part, isRefused, yieldNow);
    refuse(indexes.map((index) => checkedCount + index));
    checkedCount += readBatchHeader(part).count;
    return part;
  };
}

function refuse(indexes: readonly number[]): void {
  if (indexes.length > 0) throw new TimestampsRefused(indexes);
}

/**
 * Returns the batch with this timestamp in every record. Kafka sets a flag in the header instead,
 * which trilog's partitions and clients would refuse.
 */
function withTimestamp(batch: Uint8Array, timestampMs: number): Uint8Array {
  const builder = new BatchBuilder(batch.length);
  for (const { key, value, headers } of recordsAsStored(batch)) {
    builder.add(key, value, timestampMs, headers);
  }
  const header = readBatchHeader(batch);
  const { producerId, producerEpoch, baseSequence, isTransactional, compression } = header;
  return builder.finish({ producerId, producerEpoch, baseSequence, isTransactional, compression });
}
