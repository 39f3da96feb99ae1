/**
 * This module compresses a large batch that a server has built. Compressing 16 MiB with gzip takes
 * longer than an election timeout, so the work is spread over many turns of the event loop.
 */

import {
  BATCH_HEADER_BYTES,
  patchBaseOffset,
  readBatchHeader,
  writeBatchHeader,
} from "./batch_header.ts";
import { compressInParts, type Compression } from "./compression.ts";

/**
 * Returns a compressed copy of an uncompressed batch, or the batch itself if compression does not
 * shrink it. `yieldNow` must resolve in a later turn of the event loop.
 */
export async function compressLarge(
  batch: Uint8Array,
  compression: Compression,
  yieldNow: () => Promise<void>,
): Promise<Uint8Array> {
  await yieldNow();
  const records = await compressInParts(compression, batch.subarray(BATCH_HEADER_BYTES), yieldNow);
  if (BATCH_HEADER_BYTES + records.length >= batch.length) return batch;
  const header = readBatchHeader(batch);
  const compressed = new Uint8Array(BATCH_HEADER_BYTES + records.length);
  compressed.set(records, BATCH_HEADER_BYTES);
  writeBatchHeader(compressed, { ...header, compression }, header.offsets);
  patchBaseOffset(compressed, header.baseOffset, header.leaderEpoch);
  return compressed;
}
