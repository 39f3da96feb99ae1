/**
 * The message browser reads one partition by offset, or searches it by key. A list has only the
 * beginning of each long value, and the page fetches the rest in pieces.
 */

import { equalBytes, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { TurnBudget } from "../../base/load/turn_budget.ts";
import {
  type BatchRecord,
  endOffsetOf,
  maxRecordBytes,
  recordsOf,
} from "../../protocol/batch/batch_reader.ts";
import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import { moveWithin } from "../../client/consumer/group_offsets.ts";
import { PartitionReads, recordsFrom } from "../../client/consumer/partition_reads.ts";
import type { ApiClient, Exchange, Route } from "../../gateways/http/exchange.ts";
import { type Json, requestError } from "../../gateways/http/message.ts";
import { viewRoute } from "./route.ts";

const MAX_MESSAGES = 100;
const FETCH_BYTES = 256 * 1024;
/** A list ends early once it has read this much, so that large messages cannot delay it. */
const MAX_READ_BYTES = 4 * 1024 * 1024;
/** Reading backwards takes ranges of offsets that double, up to this length. */
const MAX_RANGE_OFFSETS = 4_096;
const PIECE_BYTES = 4 * 1024 * 1024;
/** The size at which a value is truncated. */
const MAX_VALUE_BYTES = 16 * 1024;

const SEARCH_FETCH_BYTES = 1024 * 1024;
/** The approximate duration of one search request. The page shows the progress between requests. */
const SEARCH_MS = 700;
/** The number of bytes that searches may decompress in one event-loop turn. */
const MAX_BYTES_PER_TURN = 8 * 1024 * 1024;

function readerOf(client: ApiClient, exchange: Exchange, partition: number): PartitionReads {
  const topic = exchange.parameters.text("topic");
  const options = () => ({ deadlineMs: exchange.remainingMs(), signal: exchange.signal() });
  return new PartitionReads(client, { topic, partition }, options);
}

/** The messages in the offsets [offset, next), and the work that reading them has taken. */
interface Slice {
  readonly offset: number;
  readonly next: number;
  readonly records: readonly BatchRecord[];
  readonly readBytes: number;
}

/**
 * Returns the route that reads messages. It starts at the offset `from` or at the first message at
 * or after `time`. With `last`, it returns that many before the offset `before` or the end.
 */
export function messagesRoute(client: ApiClient): Route {
  return viewRoute("messages", async (exchange) => {
    const { parameters } = exchange;
    const partition = parameters.whole("partition");
    const timeMs = parameters.optionalTime("time");
    const last = parameters.optionalWhole("last");
    const reader = readerOf(client, exchange, partition);
    const [start, end] = await Promise.all([reader.offset("earliest"), reader.offset("latest")]);
    const within = (offset: number) => Math.min(end, Math.max(start, offset));
    const range = { topic: parameters.text("topic"), partition, start, end };
    const back = (offset: number, count: number) => moveWithin(client, range, offset, -count);
    const from = timeMs === null
      ? parameters.optionalWhole("from") ?? 0
      : await reader.offset("time", timeMs);
    const before = within(parameters.optionalWhole("before") ?? end);
    const { offset, next, records } = last === null
      ? await readForwards(reader, within(from), end, MAX_MESSAGES, MAX_READ_BYTES)
      : await readBackwards(reader, before, Math.min(last, MAX_MESSAGES), back);
    return { start, end, offset, next, messages: records.map(recordToJson) };
  });
}

async function readForwards(
  reader: PartitionReads,
  offset: number,
  until: number,
  maxCount = Infinity,
  maxBytes = Infinity,
): Promise<Slice> {
  const records: BatchRecord[] = [];
  let [next, readBytes] = [offset, 0];
  const wantsMore = () => next < until && records.length < maxCount && readBytes < maxBytes;
  while (wantsMore()) {
    const { batches } = await reader.fetch(next, FETCH_BYTES);
    // The rest belongs to an open transaction, or follows one.
    if (batches.length === 0) break;
    // A batch of a few hundred bytes can decompress to a mebibyte, so none is decoded in vain.
    for (const batch of batches) {
      if (!wantsMore()) break;
      const all = recordsFrom({ batches: [batch] }, 0);
      readBytes += Math.max(batch.length, all.reduce((sum, one) => sum + sizeOf(one), 0));
      const wanted = all.filter((record) => record.offset >= next && record.offset < until);
      const room = maxCount - records.length;
      records.push(...wanted.slice(0, room));
      // Offsets can have gaps after an unclean recovery or a compaction.
      next = wanted.length > room ? wanted[room].offset : Math.min(until, endOffsetOf(batch));
    }
  }
  return { offset, next, records, readBytes };
}

/** Begins with the newest messages, so that the limit on bytes leaves out the oldest. */
async function readBackwards(
  reader: PartitionReads,
  next: number,
  count: number,
  back: (offset: number, count: number) => Promise<number>,
): Promise<Slice> {
  let [offset, readBytes, length] = [next, 0, 2];
  let records: readonly BatchRecord[] = [];
  // A range in which everything is aborted or compacted costs a request, but almost no bytes.
  for (let ranges = 0; ranges < MAX_MESSAGES; ranges += 1) {
    if (records.length >= count || readBytes >= MAX_READ_BYTES) break;
    const from = await back(offset, length);
    if (from >= offset) break;
    const slice = await readForwards(reader, from, offset);
    records = [...slice.records, ...records];
    readBytes += slice.readBytes;
    offset = from;
    length = Math.min(2 * length, MAX_RANGE_OFFSETS);
  }
  if (records.length <= count) return { offset, next, records, readBytes };
  records = records.slice(records.length - count);
  return { offset: records[0]?.offset ?? next, next, records, readBytes };
}

function sizeOf({ key, value }: BatchRecord): number {
  return (key?.length ?? 0) + (value?.length ?? 0);
}

/**
 * Returns the route that reads a piece of one message from the byte `from` on. `part` is `key`,
 * `value` or the position of a header.
 */
export function messageRoute(client: ApiClient): Route {
  return viewRoute("message", async (exchange) => {
    const { parameters } = exchange;
    const [offset, part] = [parameters.whole("offset"), parameters.text("part")];
    const reader = readerOf(client, exchange, parameters.whole("partition"));
    const [record] = recordsFrom(await reader.fetch(offset, 1), offset);
    if (record?.offset !== offset) {
      const message = `Cannot read the message at offset ${offset}: it has been deleted`;
      throw new TrilogError("offset_out_of_range", message);
    }
    const bytes = part === "key" || part === "value"
      ? record[part]
      : record.headers[Number(part)]?.value;
    if (!bytes) throw requestError("invalid_argument", "the message has no such part");
    const from = parameters.optionalWhole("from") ?? 0;
    return { size: bytes.length, base64: bytes.subarray(from, from + PIECE_BYTES).toBase64() };
  });
}

/**
 * Returns the route that searches for the messages with a key. It reads one partition, by default the
 * one to which trilog's producers send that key, from the offset `from` on. The response's `next` is
 * the offset at which to continue, and `partitions` is the number of the topic's partitions.
 */
export function searchRoute(client: ApiClient): Route {
  const { clock } = client;
  const budget = new TurnBudget(clock, MAX_BYTES_PER_TURN);
  return viewRoute("search", async (exchange) => {
    const { parameters } = exchange;
    const topic = parameters.text("topic");
    const key = utf8(parameters.text("key"));
    const { length } = (await client.topic(topic)).partitions;
    const partition = parameters.optionalWhole("partition") ?? partitionOfKey(key, length);
    const from = parameters.optionalWhole("from") ?? 0;
    const reader = readerOf(client, exchange, partition);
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
      if (next >= end || !shouldContinue()) {
        return { partition, partitions: length, start, end, next, messages };
      }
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
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return { size, text: decoder.decode(truncated, { stream }) };
  } catch {
    return { size, base64: truncated.toBase64() };
  }
}
