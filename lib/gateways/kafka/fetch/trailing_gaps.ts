/**
 * This module separates a batch from its trailing gap, which is the offsets behind its last record.
 * Compaction merges any number of removed or aborted messages into such a gap. kafkajs and sarama
 * would pass it at one offset per fetch, and librdkafka would commit no offset behind it. As an empty
 * batch, the gap is replaced with a marker (`abort_markers.ts`).
 */

import { int32At, int64At } from "../../../base/encoding/bytes.ts";
import {
  emptyBatch,
  field,
  patchBaseOffset,
  readBatchHeader,
  writeBatchHeader,
} from "../../../protocol/batch/batch_header.ts";
import { storedRecordsOf } from "../../../protocol/batch/batch_reader.ts";
import { decompressedRecords, RECORDS_PER_STEP } from "../../../protocol/batch/large_validation.ts";
import { LARGEST_LIMITS } from "../../../protocol/batch/size_limits.ts";
import type { BatchReader } from "../../../broker/fetch/fetching.ts";
import { isEmptyBatch } from "./abort_markers.ts";

export type GapCandidate = Pick<BatchReader, "batches" | "offset" | "hasMore">;

/**
 * Returns whether the last batch with records may have a trailing gap that no later record moves
 * the client past. Only decoding can tell, so a batch counts only if the client is already within
 * it, or if it ends the partition.
 */
export function mayHaveTrailingGap({ batches, offset, hasMore }: GapCandidate): boolean {
  const batch = batches.findLast(hasRecords);
  if (batch === undefined) return false;
  if (int32At(batch, field.count) > int32At(batch, field.lastOffsetDelta)) return false;
  return int64At(batch, field.baseOffset) < offset || (!hasMore && batch === batches.at(-1));
}

/**
 * Replaces the last batch that has records with one that ends at its last record, and an empty one.
 * The former is omitted if all its records precede the requested offset.
 */
export async function splitTrailingGap(
  { batches, offset }: GapCandidate,
  yieldNow: () => Promise<void>,
): Promise<void> {
  const index = batches.findLastIndex(hasRecords);
  const batch = batches[index];
  const header = readBatchHeader(batch);
  const { baseOffset, offsets, leaderEpoch } = header;
  const records = await decompressedRecords(batch, header, yieldNow);
  let gapFrom = baseOffset;
  let count = 0;
  for (const record of storedRecordsOf(header, records, LARGEST_LIMITS)) {
    gapFrom = record.offset + 1;
    if (++count % RECORDS_PER_STEP === 0) await yieldNow();
  }
  if (gapFrom === baseOffset + offsets) return;
  batches[index] = emptyBatch(gapFrom, baseOffset + offsets, leaderEpoch);
  if (gapFrom <= offset) return;
  const shortened = batch.slice();
  writeBatchHeader(shortened, header, gapFrom - baseOffset);
  patchBaseOffset(shortened, baseOffset, leaderEpoch);
  batches.splice(index, 0, shortened);
}

function hasRecords(batch: Uint8Array): boolean {
  return !isEmptyBatch(batch);
}
