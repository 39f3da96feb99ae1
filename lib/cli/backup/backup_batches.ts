/** This module trims record batches to a range of offsets, for backups and restores. */

import { emptyBatch, patchBaseOffset, readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";

/**
 * Returns the part of a batch from offset `from` (inclusive) to `to` (exclusive), or null if that
 * part is empty. A batch can begin before `from` if its first messages were deleted, or if
 * compaction has merged the batch with batches that were already copied.
 */
export function clipBatch(batch: Uint8Array, from: number, to = Infinity): Uint8Array | null {
  const { baseOffset, offsets, compression, baseTimestampMs } = readBatchHeader(batch);
  const [first, end] = [Math.max(from, baseOffset), Math.min(to, baseOffset + offsets)];
  if (first >= end) return null;
  if (end - first === offsets) return batch;
  const builder = new BatchBuilder(undefined, baseTimestampMs);
  for (const { key, value, timestampMs, headers, offset } of recordsAsStored(batch)) {
    if (offset < first || offset >= end) continue;
    builder.add(key, value, timestampMs, headers, offset - first);
  }
  if (builder.count === 0) return emptyBatch(first, end, 0);
  const clipped = builder.finish({ compression, offsets: end - first });
  patchBaseOffset(clipped, first, 0);
  return clipped;
}
