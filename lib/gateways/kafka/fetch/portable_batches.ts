/**
 * This module replaces the batches of a fetch that some clients could not decompress (see
 * `../../../protocol/batch/portable_compression.ts`) or could not pass (`trailing_gaps.ts`). The log keeps them as
 * they were sent.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { KeyedMutex } from "../../../base/async/keyed_mutex.ts";
import { limits } from "../../../base/limits.ts";
import { isPortable, portableCopy } from "../../../protocol/batch/portable_compression.ts";
import type { BatchReader } from "../../../broker/fetch/fetching.ts";
import { clientDisconnected, TimeSlice } from "../time_slicing.ts";
import { type GapCandidate, mayHaveTrailingGap, splitTrailingGap } from "./trailing_gaps.ts";

/**
 * No further batch is converted for a response once this many bytes have been decompressed. A few
 * megabytes of batches can hold a gigabyte of records.
 */
const MAX_CONVERTED_BYTES = 8 * limits.messageBytes;

/** The batches that a fetch has read from one partition. */
type FetchedBatches = GapCandidate & Pick<BatchReader, "maxBytes" | "dropBatchesFrom">;

export function needsConversion(partition: FetchedBatches): boolean {
  return !partition.batches.every(isPortable) || mayHaveTrailingGap(partition);
}

export class BatchConverter {
  /** A broker converts one batch at a time, which bounds the memory of decompressed records. */
  private readonly mutex = new KeyedMutex<"convert">(Infinity);
  private readonly timeSlice: TimeSlice;

  constructor(clock: Clock) {
    this.timeSlice = new TimeSlice(clock);
  }

  /**
   * Converts the batches of a response in place. A batch may grow, so the size limits are applied
   * again. The batches that no longer fit are left for the next fetch, except for the first one of
   * the response (KIP-74).
   */
  async convert(
    partitions: readonly FetchedBatches[],
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<void> {
    let responseBytes = 0;
    let convertedBytes = 0;
    for (const partition of partitions) {
      if (mayHaveTrailingGap(partition)) {
        await this.inTurn(signal, (yieldNow) => splitTrailingGap(partition, yieldNow));
      }
      const { batches } = partition;
      const endBytes = Math.min(maxBytes, responseBytes + partition.maxBytes);
      for (const [index, stored] of batches.entries()) {
        const isReady = isPortable(stored);
        const copy = isReady || convertedBytes >= MAX_CONVERTED_BYTES
          ? null
          : await this.inTurn(signal, (yieldNow) => portableCopy(stored, yieldNow));
        convertedBytes += copy?.recordBytes ?? 0;
        const batch = isReady ? stored : copy?.batch;
        if (batch === undefined || (responseBytes > 0 && responseBytes + batch.length > endBytes)) {
          partition.dropBatchesFrom(index);
          break;
        }
        batches[index] = batch;
        responseBytes += batch.length;
      }
    }
  }

  private inTurn<Result>(
    signal: AbortSignal,
    work: (yieldNow: () => Promise<void>) => Promise<Result>,
  ): Promise<Result> {
    const yieldIfDue = async () => {
      if (this.timeSlice.remainingMs <= 0) await this.timeSlice.yieldTurn();
      if (signal.aborted) throw clientDisconnected("answer the request");
    };
    return this.mutex.run("convert", async () => {
      await yieldIfDue();
      return await work(yieldIfDue);
    });
  }
}
