/** The first messages of an outbox's queue become the batch and the ids of one request. */

import { charactersOf, concatBytes } from "../../../base/encoding/bytes.ts";
import { truncatedSha256 } from "../../../base/encoding/sha256.ts";
import { DEFAULT_UNIQUE_FOR_MS } from "../../../client/jobs/job_ids.ts";
import { encodeOffsets } from "../../../partition/id_table.ts";
import { BatchBuilder } from "../../../protocol/batch/batch_writer.ts";
import type { OutboxIds } from "../../../protocol/batch/outbox_ids.ts";
import { encodeChildHeader } from "../../../protocol/jobs/parent_link.ts";
import { uniqueIdOf, withoutIdMark } from "../../../protocol/jobs/sent_ids.ts";
import { NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import { timeIn } from "../../jobs/dispatch/job_headers.ts";
import type { OutboxMessage } from "./outbox.ts";

export interface OutboxBatch {
  readonly batch: Uint8Array;
  readonly ids: OutboxIds | null;
}

/** Keeps only the first message of each id. */
export function withDistinctIds(messages: readonly OutboxMessage[]): OutboxMessage[] {
  const seen = new Set<string>();
  return messages.filter((message) => {
    const id = uniqueIdOf(message);
    if (id === null) return true;
    const key = charactersOf(id);
    if (seen.has(key)) return false;
    seen.add(key);
    return true;
  });
}

export function batchOf(messages: readonly OutboxMessage[], timestampMs: number): OutboxBatch {
  const builder = new BatchBuilder();
  const ids = [];
  for (const [at, message] of messages.entries()) {
    const { key, value, headers, child } = message;
    const id = uniqueIdOf(message);
    const own = id === null ? headers : withoutIdMark(headers);
    builder.add(key, value, timestampMs, child === null ? own : [...own, encodeChildHeader(child)]);
    if (id === null) continue;
    const delayMs = Math.max(0, timeIn(message, NOT_BEFORE_HEADER) - timestampMs);
    ids.push({ at, hash: truncatedSha256(id), delayMs });
  }
  const listed = ids.length === 0 ? null : {
    hashes: concatBytes(ids.map(({ hash }) => hash)),
    positions: encodeOffsets(ids.map(({ at }) => at)),
    delaysMs: encodeOffsets(ids.map(({ delayMs }) => delayMs)),
    uniqueForMs: DEFAULT_UNIQUE_FOR_MS,
  };
  return { batch: builder.finish({}), ids: listed };
}
