/** The library of 0.10.0 also runs on Node.js 20, which cannot decompress zstd batches itself. */

import { limits } from "../../base/limits.ts";
import { BATCH_HEADER_BYTES, readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { decompress } from "../../protocol/batch/compression.ts";
import { decompressedRecords } from "../../protocol/batch/large_validation.ts";
import { uncompressedBatch } from "../../protocol/batch/portable_compression.ts";
import { isTooLarge } from "../produce/large_batches.ts";

/**
 * Returns the first batches of a response with those in zstd decompressed. They have at most
 * `maxBytes` together, unless the first alone is larger.
 */
export async function withoutZstd(
  batches: readonly Uint8Array[],
  maxBytes: number,
  yieldNow: () => Promise<void>,
): Promise<Uint8Array[]> {
  const readable: Uint8Array[] = [];
  let bytes = 0;
  for (const stored of batches) {
    const isZstd = readBatchHeader(stored).compression === "zstd";
    const batch = isZstd ? await uncompressedCopy(stored, yieldNow) : stored;
    bytes += batch.length;
    if (readable.length > 0 && bytes > maxBytes) break;
    readable.push(batch);
  }
  return readable;
}

/** Only a large batch needs several turns of the event loop. */
async function uncompressedCopy(batch: Uint8Array, yieldNow: () => Promise<void>) {
  const header = readBatchHeader(batch);
  try {
    const data = batch.subarray(BATCH_HEADER_BYTES);
    return uncompressedBatch(header, decompress("zstd", data, limits.batchBytes));
  } catch (thrown) {
    if (!isTooLarge(thrown)) throw thrown;
    return uncompressedBatch(header, await decompressedRecords(batch, header, yieldNow));
  }
}
