/** Messages of one partition for the page's browser, by offset or by key; long values are cut. */

import { equalBytes, utf8 } from "../../base/bytes.ts";
import { TurnBudget } from "../../base/turn_budget.ts";
import {
  type BatchRecord,
  endOffsetOf,
  mostRecordBytes,
  recordsOf,
} from "../../queue/batch/batch_reader.ts";
import { partitionOfKey } from "../../queue/batch/murmur2.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import type { Queue, Route } from "../../queue/http/exchange.ts";
import type { Json } from "../../queue/http/message.ts";
import { viewRoute } from "./route.ts";

const MOST_MESSAGES = 100;
const FETCH_BYTES = 256 * 1024;
/** More of a value is not shown. */
const SHOWN_BYTES = 16 * 1024;

const SEARCH_FETCH_BYTES = 1024 * 1024;
/** One request of a search takes about so long: the page shows how far it is. */
const SEARCH_MS = 700;
/** Bytes that searches unpack in one turn of the event loop. */
const TURN_BYTES = 8 * 1024 * 1024;

/**
 * `from`: an offset, or from the end where it is negative; `time`: instead of it, the first message
 * at or after that time.
 */
export function messagesRoute(queue: Queue): Route {
  return viewRoute("messages", async ({ parameters, leftMs, signal }) => {
    const topic = parameters.text("topic");
    const partition = parameters.whole("partition");
    const timeMs = parameters.optionalTime("time");
    const last = parameters.optionalWhole("last");
    const bounds = () => ({ deadlineMs: leftMs(), signal });
    const reads = new PartitionReads(queue, { topic, partition }, bounds);
    const earliest = await reads.offset("earliest");
    const wanted = timeMs !== null
      ? await reads.offset("time", timeMs)
      : last !== null
      ? await reads.offset("latest") - last
      : parameters.optionalWhole("from") ?? 0;
    const offset = Math.max(earliest, wanted);
    const { batches, startOffset, endOffset } = await reads.fetch(offset, FETCH_BYTES);
    const messages: Json[] = [];
    let next = offset;
    for (const batch of batches) {
      // Some hundred bytes may unpack to a mebibyte: thousands of such batches would take seconds.
      if (messages.length === MOST_MESSAGES) break;
      for (const record of recordsOf(batch)) {
        if (record.offset < offset) continue;
        if (messages.length === MOST_MESSAGES) break;
        messages.push(shownRecord(record));
        next = record.offset + 1;
      }
      // Offsets may have gaps: a recovery or a compaction leaves some out.
      if (messages.length < MOST_MESSAGES) next = endOffsetOf(batch);
    }
    return { start: startOffset, end: endOffset, offset, next, messages };
  });
}

/**
 * The messages with a key. `partition`: by default the one that producers send the key to. `from`:
 * where to go on; by default the first message. The answer's `next` is where the search got to.
 */
export function searchRoute(queue: Queue): Route {
  const { clock } = queue;
  const budget = new TurnBudget(clock, TURN_BYTES);
  return viewRoute("search", async ({ parameters, leftMs, signal }) => {
    const topic = parameters.text("topic");
    const key = utf8(parameters.text("key"));
    const { length } = (await queue.topic(topic)).partitions;
    const partition = parameters.optionalWhole("partition") ?? partitionOfKey(key, length);
    const from = parameters.optionalWhole("from") ?? 0;
    const bounds = () => ({ deadlineMs: leftMs(), signal });
    const reads = new PartitionReads(queue, { topic, partition }, bounds);
    const messages: Json[] = [];
    const endMs = clock.monotonicMs() + SEARCH_MS;
    const goesOn = () => clock.monotonicMs() < endMs && messages.length < MOST_MESSAGES;
    const start = await reads.offset("earliest");
    for (let next = Math.max(start, from);;) {
      const { batches, endOffset: end } = await reads.fetch(next, SEARCH_FETCH_BYTES);
      if (batches.length === 0) next = end;
      for (const batch of batches) {
        // Some hundred bytes may unpack to a mebibyte.
        if (budget.isSpent) await budget.room();
        budget.take(mostRecordBytes(batch));
        for (const record of recordsOf(batch)) {
          const hasKey = record.key !== null && equalBytes(record.key, key);
          if (hasKey && record.offset >= next) messages.push(shownRecord(record));
        }
        next = endOffsetOf(batch);
        if (!goesOn()) break;
      }
      if (next >= end || !goesOn()) return { partition, start, end, next, messages };
    }
  });
}

function shownRecord({ offset, timestampMs, key, value, headers }: BatchRecord): Json {
  return {
    offset,
    timeMs: timestampMs,
    key: shownBytes(key),
    value: shownBytes(value),
    headers: headers.map(({ key, value }) => [key, shownBytes(value)]),
  };
}

/** Text where the bytes are UTF-8, else base64. */
function shownBytes(bytes: Uint8Array | null): Json {
  if (bytes === null) return null;
  const shown = bytes.subarray(0, SHOWN_BYTES);
  const size = bytes.length;
  try {
    // The cut may go through a character: its first bytes are no fault.
    const stream = shown.length < size;
    const text = new TextDecoder("utf-8", { fatal: true }).decode(shown, { stream });
    return { size, text };
  } catch {
    return { size, base64: shown.toBase64() };
  }
}
