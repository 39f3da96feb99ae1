/**
 * This module validates large batches (see `size_limits.ts`). It works in steps and yields to the
 * event loop between them, because a few kilobytes can expand to millions of records.
 */

import { limits } from "../../base/limits.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  readBatchHeader,
  requireContiguous,
} from "./batch_header.ts";
import { requireIntact, type StoredRecord, storedRecordsOf } from "./batch_reader.ts";
import { decompress, decompressInParts } from "./compression.ts";
import { LARGEST_LIMITS } from "./size_limits.ts";
import { invalidBatch, TimestampOutOfRange } from "./varint.ts";

/** The number of records that are validated in one turn of the event loop. */
export const RECORDS_PER_STEP = 20_000;

export interface LargeValidation {
  /** Whether the batch comes from a backup, so that compaction may have removed records. */
  readonly isStored: boolean;
  /** Receives each record with its position in the batch, and may throw to refuse the batch. */
  readonly inspect: (record: StoredRecord, position: number) => void;
  /** Resolves in a later turn of the event loop. If it rejects, the work stops. */
  readonly yieldNow: () => Promise<void>;
}

/** Does the same as `validateBatch` or `validateStored`, within the largest limits. */
export async function validateLarge(
  batch: Uint8Array,
  { isStored, inspect, yieldNow }: LargeValidation,
): Promise<BatchHeader> {
  const header = readBatchHeader(batch);
  if (!isStored) requireContiguous(header);
  else if (header.isTransactional) throw invalidBatch("it belongs to a transaction");
  if (Math.abs(header.maxTimestampMs) > limits.timestampMs) throw new TimestampOutOfRange();
  await yieldNow();
  requireIntact(batch, header, LARGEST_LIMITS);
  await yieldNow();
  const records = await decompressedRecords(batch, header, yieldNow, !isStored);
  let maxTimestampMs = -Infinity;
  let position = 0;
  for (const record of storedRecordsOf(header, records, LARGEST_LIMITS)) {
    if (position % RECORDS_PER_STEP === 0) await yieldNow();
    inspect(record, position);
    maxTimestampMs = Math.max(maxTimestampMs, record.timestampMs);
    position += 1;
  }
  return isStored ? header : { ...header, maxTimestampMs };
}

/** Decompresses the records of a batch of any size. See `decompress` for `isStrict`. */
export async function decompressedRecords(
  batch: Uint8Array,
  { compression }: BatchHeader,
  yieldNow: () => Promise<void>,
  isStrict = false,
): Promise<Uint8Array> {
  const stored = batch.subarray(BATCH_HEADER_BYTES);
  const maxBytes = LARGEST_LIMITS.batchBytes - BATCH_HEADER_BYTES;
  // Snappy and lz4 only copy bytes, which is fast enough for one turn.
  if (compression !== "gzip" && compression !== "zstd") {
    return decompress(compression, stored, maxBytes, isStrict);
  }
  return await decompressInParts(compression, stored, maxBytes, yieldNow);
}
