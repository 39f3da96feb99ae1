/**
 * This module serves the dashboard's message browser, which reads one partition by offset or
 * searches it by key. Long values are truncated.
 */

import { equalBytes, utf8 } from "../../base/encoding/bytes.ts";
import { TurnBudget } from "../../base/load/turn_budget.ts";
import {
  type BatchRecord,
  endOffsetOf,
  maxRecordBytes,
  recordsOf,
} from "../../protocol/batch/batch_reader.ts";
import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import { moveWithin } from "../../client/consumer/group_offsets.ts";
import { PartitionReads } from "../../client/consumer/partition_reads.ts";
import type { ApiClient, Route } from "../../gateways/http/exchange.ts";
import type { Json } from "../../gateways/http/message.ts";
import { viewRoute } from "./route.ts";

const MAX_MESSAGES = 100;
const FETCH_BYTES = 256 * 1024;
/** The size at which a value is truncated. */
const MAX_VALUE_BYTES = 16 * 1024;

const SEARCH_FETCH_BYTES = 1024 * 1024;
/** The approximate duration of one search request. The page shows the progress between requests. */
const SEARCH_MS = 700;
/** The number of bytes that searches may decompress in one event-loop turn. */
const MAX_BYTES_PER_TURN = 8 * 1024 * 1024;

/**
 * Returns the route that reads messages. It starts at the offset `from`, at the first message at or
 * after `time`, or `last` messages before the end.
 */
export function messagesRoute(client: ApiClient): Route {
  return viewRoute("messages", async ({ parameters, remainingMs, signal }) => {
    const topic = parameters.text("topic");
    const partition = parameters.whole("partition");
    const timeMs = parameters.optionalTime("time");
    const last = parameters.optionalWhole("last");
    const requestOptions = () => ({ deadlineMs: remainingMs(), signal: signal() });
    const reader = new PartitionReads(client, { topic, partition }, requestOptions);
    const earliest = await reader.offset("earliest");
    const beforeEnd = async (count: number) => {
      const end = await reader.offset("latest");
      return await moveWithin(client, { topic, partition, start: earliest, end }, end, -count);
    };
    const requestedOffset = timeMs !== null
      ? await reader.offset("time", timeMs)
      : last !== null
      ? await beforeEnd(last)
      : parameters.optionalWhole("from") ?? 0;
    const offset = Math.max(earliest, requestedOffset);
    const { batches, startOffset, endOffset } = await reader.fetch(offset, FETCH_BYTES);
    const messages: Json[] = [];
    let next = offset;
    for (const batch of batches) {
      // Stop before decoding further batches. A batch of a few hundred bytes can decompress to a
      // mebibyte, so decoding thousands of them would take seconds.
      if (messages.length === MAX_MESSAGES) break;
      for (const record of recordsOf(batch)) {
        if (record.offset < offset) continue;
        if (messages.length === MAX_MESSAGES) break;
        messages.push(recordToJson(record));
        next = record.offset + 1;
      }
      // Offsets can have gaps after an unclean recovery or a compaction.
      if (messages.length < MAX_MESSAGES) next = endOffsetOf(batch);
    }
    return { start: startOffset, end: endOffset, offset, next, messages };
  });
}

/**
 * Returns the route that searches for the messages with a key. `partition` defaults to the one to
 * which producers send that key. `from` defaults to the first message. The response's `next` is the
 * offset at which to continue.
 */
export function searchRoute(client: ApiClient): Route {
  const { clock } = client;
  const budget = new TurnBudget(clock, MAX_BYTES_PER_TURN);
  return viewRoute("search", async ({ parameters, remainingMs, signal }) => {
    const topic = parameters.text("topic");
    const key = utf8(parameters.text("key"));
    const { length } = (await client.topic(topic)).partitions;
    const partition = parameters.optionalWhole("partition") ?? partitionOfKey(key, length);
    const from = parameters.optionalWhole("from") ?? 0;
    const requestOptions = () => ({ deadlineMs: remainingMs(), signal: signal() });
    const reader = new PartitionReads(client, { topic, partition }, requestOptions);
    const messages: Json[] = [];
    const endMs = clock.monotonicMs() + SEARCH_MS;
    const shouldContinue = () => clock.monotonicMs() < endMs && messages.length < MAX_MESSAGES;
    const start = await reader.offset("earliest");
    for (let next = Math.max(start, from);;) {
      const { batches, endOffset: end } = await reader.fetch(next, SEARCH_FETCH_BYTES);
      if (batches.length === 0) next = end;
      for (const batch of batches) {
        // A few hundred bytes can decompress to a mebibyte.
        if (budget.isExhausted) await budget.waitForCapacity();
        budget.charge(maxRecordBytes(batch));
        for (const record of recordsOf(batch)) {
          const hasKey = record.key !== null && equalBytes(record.key, key);
          if (hasKey && record.offset >= next) messages.push(recordToJson(record));
        }
        next = endOffsetOf(batch);
        if (!shouldContinue()) break;
      }
      if (next >= end || !shouldContinue()) return { partition, start, end, next, messages };
    }
  });
}

function recordToJson({ offset, timestampMs, key, value, headers }: BatchRecord): Json {
  return {
    offset,
    timeMs: timestampMs,
    key: bytesToJson(key),
    value: bytesToJson(value),
    headers: headers.map(({ key, value }) => [key, bytesToJson(value)]),
  };
}

/** Encodes bytes as text if they are valid UTF-8, and otherwise as base64. */
function bytesToJson(bytes: Uint8Array | null): Json {
  if (bytes === null) return null;
  const truncated = bytes.subarray(0, MAX_VALUE_BYTES);
  const size = bytes.length;
  try {
    // Truncation may split a character, which must not count as invalid UTF-8.
    const stream = truncated.length < size;
    const text = new TextDecoder("utf-8", { fatal: true }).decode(truncated, { stream });
    return { size, text };
  } catch {
    return { size, base64: truncated.toBase64() };
  }
}
