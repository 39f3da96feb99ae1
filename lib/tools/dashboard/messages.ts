/** Messages of one partition for the page's browser: a few at a time, long values cut. */

import { type BatchRecord, endOffsetOf, recordsOf } from "../../queue/batch/batch_reader.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import type { Queue, Route } from "../../queue/http/exchange.ts";
import type { Json } from "../../queue/http/message.ts";
import { viewRoute } from "./route.ts";

const MOST_MESSAGES = 100;
const FETCH_BYTES = 256 * 1024;
/** More of a value is not shown. */
const SHOWN_BYTES = 16 * 1024;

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

export function shownRecord({ offset, timestampMs, key, value, headers }: BatchRecord): Json {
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
