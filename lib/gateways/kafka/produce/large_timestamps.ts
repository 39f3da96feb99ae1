/**
 * This module applies a topic's timestamp settings to large batches. It works in steps, because
 * decoding such a batch in one turn of the event loop would stall the broker.
 */

import { setTimestamps } from "../../../protocol/batch/batch_header.ts";
import type { StoredRecord } from "../../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../protocol/batch/batch_writer.ts";
import { compressLarge } from "../../../protocol/batch/large_compression.ts";
import { validateLarge } from "../../../protocol/batch/large_validation.ts";

/** Resolves in a later turn of the event loop. If it rejects, the work stops. */
type YieldNow = () => Promise<void>;

/** Validates a batch, and returns the indexes of the messages whose timestamps are refused. */
export async function refusedInLarge(
  batch: Uint8Array,
  isRefused: (timestampMs: number) => boolean,
  yieldNow: YieldNow,
): Promise<number[]> {
  const indexes: number[] = [];
  const inspect = ({ timestampMs }: StoredRecord, index: number) => {
    if (isRefused(timestampMs)) indexes.push(index);
  };
  await validateLarge(batch, { isStored: false, inspect, yieldNow });
  return indexes;
}

/**
 * Validates a batch, and returns it with this timestamp in every record. The bytes must not be
 * shared.
 */
export async function largeWithTimestamp(
  batch: Uint8Array,
  timestampMs: number,
  yieldNow: YieldNow,
): Promise<Uint8Array> {
  const builder = new BatchBuilder(batch.length);
  let earliestMs = Infinity;
  const inspect = (record: StoredRecord) => {
    earliestMs = Math.min(earliestMs, record.timestampMs);
    builder.add(record.key, record.value, timestampMs, record.headers);
  };
  const header = await validateLarge(batch, { isStored: false, inspect, yieldNow });
  await yieldNow();
  const { baseTimestampMs, maxTimestampMs, compression } = header;
  // If all records have the base timestamp, changing the header saves compressing them again.
  if (earliestMs === baseTimestampMs && maxTimestampMs === baseTimestampMs) {
    setTimestamps(batch, timestampMs);
    return batch;
  }
  const { producerId, producerEpoch, baseSequence, isTransactional } = header;
  const stamped = builder.finish({ producerId, producerEpoch, baseSequence, isTransactional });
  return compression === "none" ? stamped : await compressLarge(stamped, compression, yieldNow);
}
