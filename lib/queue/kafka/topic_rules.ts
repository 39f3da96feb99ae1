/**
 * This module applies a topic's size and timestamp settings to the batches that Kafka clients send.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { CRC_START, readBatchHeader, shiftTimestamps } from "../batch/batch_header.ts";
import { crc32c } from "../../base/crc32c.ts";
import { CorruptBatchError, TimestampOutOfRange } from "../batch/varint.ts";
import type { TopicConfigs } from "./topic_configs.ts";

/**
 * Throws if the topic's settings reject a batch. If the topic uses `LogAppendTime`, shifts all
 * timestamps of the batch so that the latest equals `nowMs`, and returns `nowMs`. Otherwise returns
 * -1.
 */
export function applyTopicSettings(
  configs: Pick<TopicConfigs, "cachedValue">,
  topic: string,
  batch: Uint8Array,
  nowMs: number,
): number {
  const limitOf = (name: string) => Number(configs.cachedValue(topic, name) ?? Infinity);
  const maxBytes = limitOf("max.message.bytes");
  // The partition applies higher limits itself, because the cache may lag behind a raise.
  if (batch.length > maxBytes && maxBytes < limits.batchBytes) {
    const reason = `the batch has ${batch.length} bytes, and max.message.bytes is ${maxBytes}`;
    throw new TrilogError("message_too_large", `Cannot produce to ${topic}: ${reason}`);
  }
  const usesLogAppendTime =
    configs.cachedValue(topic, "message.timestamp.type") === "LogAppendTime";
  const maxAheadMs = limitOf("message.timestamp.after.max.ms");
  const maxBehindMs = limitOf("message.timestamp.before.max.ms");
  if (!usesLogAppendTime && maxAheadMs === Infinity && maxBehindMs === Infinity) return -1;
  const { crc, baseTimestampMs, maxTimestampMs } = readBatchHeader(batch);
  if (!usesLogAppendTime) {
    const isTooFarAhead = maxTimestampMs > nowMs + maxAheadMs;
    if (isTooFarAhead || baseTimestampMs < nowMs - maxBehindMs) throw new TimestampOutOfRange();
    return -1;
  }
  if (crc32c(batch, CRC_START) !== crc) throw new CorruptBatchError();
  shiftTimestamps(batch, nowMs - maxTimestampMs);
  return nowMs;
}
