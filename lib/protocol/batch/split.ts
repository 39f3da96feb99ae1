/**
 * This module splits compressed batches whose uncompressed records exceed the size limit of a
 * stored batch. Kafka clients that limit a batch by its compressed size send such batches. After
 * the split, reading them needs no more memory than reading any other batch. It is used only below
 * feature level 3, which cannot store large batches.
 */

import { assert } from "../../base/assert.ts";
import { limits } from "../../base/limits.ts";
import { BATCH_HEADER_BYTES, NO_PRODUCER, readBatchHeader } from "./batch_header.ts";
import { storedRecordsOf } from "./batch_reader.ts";
import { BatchBuilder } from "./batch_writer.ts";
import { decompressInParts } from "./compression.ts";
import { STANDARD_LIMITS } from "./size_limits.ts";

/**
 * The uncompressed size of one resulting batch, which is compressed in one turn of the event loop.
 */
const PART_BYTES = 128 * 1024;

/**
 * Whether `batch` may be split. Batches of idempotent producers may not, because retries are
 * detected per batch. Snappy and lz4 batches may not either, because trilog's decoders for them
 * cannot work in chunks.
 */
export function isSplittable(batch: Uint8Array): boolean {
  if (batch.length > limits.batchBytes) return false;
  const { compression, producerId } = readBatchHeader(batch);
  return producerId === NO_PRODUCER && (compression === "gzip" || compression === "zstd");
}

/**
 * Splits `batch` into batches with the same records, order and compression. It validates all
 * records but not the checksum. `yieldNow` is called after each step and must resolve in a later turn
 * of the event loop. If it rejects, the work stops. Throws like `validateBatch`.
 */
export async function splitBatch(
  batch: Uint8Array,
  yieldNow: () => Promise<void>,
): Promise<Uint8Array[]> {
  const header = readBatchHeader(batch);
  const { compression } = header;
  assert(
    compression === "gzip" || compression === "zstd",
    "only gzip and zstd batches can be split",
  );
  const compressed = batch.subarray(BATCH_HEADER_BYTES, header.sizeBytes);
  const records = await decompressInParts(compression, compressed, limits.dividedBytes, yieldNow);
  const parts: Uint8Array[] = [];
  let builder = new BatchBuilder();
  // The batch is copied, because the builder's buffer is sized for the uncompressed records.
  const finish = () => parts.push(builder.finish({ compression }).slice());
  for (
    const { key, value, timestampMs, headers } of storedRecordsOf(header, records, STANDARD_LIMITS)
  ) {
    const messageBytes = (key?.length ?? 0) + (value?.length ?? 0) + headers.length;
    if (builder.count > 0 && builder.sizeBytes + messageBytes > PART_BYTES) {
      finish();
      await yieldNow();
      builder = new BatchBuilder(PART_BYTES);
    }
    builder.add(key, value, timestampMs, headers);
  }
  finish();
  return parts;
}
