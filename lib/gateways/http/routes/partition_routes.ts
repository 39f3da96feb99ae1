/** A reader over HTTP keeps its own position, so any server can answer each of its requests. */

import { endOfGapAt, type Gaps, isRestoreJump } from "../../../protocol/topics/epoch_offsets.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { PartitionPin } from "../../../client/connection/access.ts";
import {
  batchesOf,
  type BatchRecord,
  mayHaveJumped,
  PartitionReads,
} from "../../../client/consumer/partition_reads.ts";
import type { FetchResponse } from "../../../protocol/mod.ts";
import type { PARTITION_ROUTES } from "../declarations/partitions.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { type JsonFields, success } from "../message.ts";

const FETCH_BYTES = 1024 * 1024;
/** Compressed batches can be far larger than the fetch, so a page also ends after this size. */
const PAGE_BYTES = 2 * FETCH_BYTES;
/** The approximate size of the JSON around the content of a message or a header. */
const OVERHEAD_BYTES = 64;

interface Place {
  readonly topic: string;
  readonly partition: number;
  readonly partition_id?: string | undefined;
}

interface Page {
  readonly messages: JsonFields[];
  readonly lost: { from: number; to: number }[];
  next: number;
}

export function partitionHandlers(client: ApiClient): Handlers<typeof PARTITION_ROUTES> {
  const readsOf = (exchange: Exchange, place: Place) => {
    const pin: PartitionPin = { raftGroupId: place.partition_id ?? null };
    const options = () => ({ deadlineMs: exchange.remainingMs(), signal: exchange.signal(), pin });
    return { pin, reads: new PartitionReads(client, place, options) };
  };
  return {
    async "GET /topics/{topic}/partitions/{partition}/messages"(exchange, input) {
      const { pin, reads } = readsOf(exchange, input);
      const page = await readPage(reads, input.from, input.wait_seconds * 1_000);
      exchange.reauthorize();
      return success({ ...page, partition_id: pin.raftGroupId });
    },
    async "GET /topics/{topic}/partitions/{partition}/offset"(exchange, input) {
      const { pin, reads } = readsOf(exchange, input);
      const timeMs = input.time === undefined ? 0 : Math.max(0, Date.parse(input.time));
      const offset = await reads.offset(input.at ?? "time", timeMs);
      return success({ offset, partition_id: pin.raftGroupId });
    },
  };
}

async function readPage(reads: PartitionReads, from: number, maxWaitMs: number): Promise<Page> {
  try {
    const response = await reads.fetch(from, FETCH_BYTES, { maxWaitMs });
    const page = pageOf(response, from);
    return mayHaveJumped(response, from) ? withoutRestoreJumps(page, await reads.gaps()) : page;
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "offset_out_of_range") throw thrown;
    // A broker refuses lost offsets before its first message like those that retention has deleted.
    const gaps = await reads.gaps();
    const to = endOfGapAt(gaps, from);
    if (to === null) throw thrown;
    return withoutRestoreJumps({ messages: [], lost: [{ from, to }], next: to }, gaps);
  }
}

function withoutRestoreJumps(page: Page, { restoredTo }: Gaps): Page {
  return { ...page, lost: page.lost.filter((range) => !isRestoreJump(range, restoredTo)) };
}

/** Offsets that compaction removed still belong to a batch, so a gap between batches means loss. */
function pageOf(response: FetchResponse, from: number): Page {
  const { batches, startOffset, endOffset } = response;
  if (batches.length === 0 && startOffset <= from && from < endOffset) {
    return { messages: [], lost: [{ from, to: endOffset }], next: endOffset };
  }
  const page: Page = { messages: [], lost: [], next: from };
  let bytes = 0;
  for (const { baseOffset, offsets, records } of batchesOf(response)) {
    if (baseOffset > page.next) page.lost.push({ from: page.next, to: baseOffset });
    for (const record of records) {
      if (record.offset < from) continue;
      if (bytes >= PAGE_BYTES) return { ...page, next: record.offset };
      page.messages.push(exactFields(record));
      bytes += sizeOf(record);
    }
    page.next = Math.max(page.next, baseOffset + offsets);
  }
  return page;
}

function sizeOf({ key, value, headers }: BatchRecord): number {
  return [{ key, value }, ...headers].reduce(
    (sum, part) => sum + OVERHEAD_BYTES + (part.key?.length ?? 0) + (part.value?.length ?? 0),
    0,
  );
}

function exactFields({ offset, timestampMs, key, value, headers }: BatchRecord): JsonFields {
  return {
    offset,
    time_ms: timestampMs,
    key_base64: key?.toBase64() ?? null,
    value_base64: value?.toBase64() ?? null,
    headers: headers.map((one) => ({ name: one.key, value_base64: one.value?.toBase64() ?? null })),
  };
}
