/**
 * This module reads the batches of a partition from newer to older ones. A log can only be read
 * forwards, so it reads a window of offsets at a time, whose width follows the size of the messages.
 */

import { readBatchHeader } from "../../protocol/batch/batch_header.ts";
import type { OffsetRange } from "../../protocol/batch/record_selection.ts";
import { BatchReader, notOnDiskError } from "../fetch/fetching.ts";
import type { ServedPartition } from "../served_partition.ts";

/** The size at which a window aims. */
export const WINDOW_BYTES = 256 * 1024;
/** A window that turns out to be larger than this is given up for a narrower one. */
const MAX_WINDOW_BYTES = 4 * WINDOW_BYTES;
/** The least that one read counts for, because the log is read in blocks. */
const MIN_READ_BYTES = 16 * 1024;
const FIRST_WIDTH = 16;
const GROWTH = 4;

export interface StoredBatch {
  readonly bytes: Uint8Array;
  /** Whether it may decompress to more than one turn of the event loop should handle. */
  readonly isLarge: boolean;
}

export interface Window {
  /** The batches, newest first, hold all messages from this offset on. */
  readonly from: number;
  readonly batches: readonly StoredBatch[];
  readonly readBytes: number;
}

export class BackwardReader {
  private width = FIRST_WIDTH;
  private bytesPerOffset = 0;

  constructor(private readonly partition: ServedPartition) {}

  /**
   * Reads the end of a range of retained offsets. The window may start before the range, where its
   * first batch does. It is empty if the read has to be repeated.
   */
  readEndOf({ from: lowest, to }: OffsetRange): Window {
    const { partition } = this;
    const aim = Math.max(lowest, to - this.width);
    const batchStart = partition.machine.locate(aim)?.baseOffset ?? aim;
    const from = Math.max(partition.startOffset, Math.min(aim, batchStart));
    const batches: StoredBatch[] = [];
    let [readBytes, storedBytes] = [0, 0];
    for (let next = from; next < to;) {
      const wantedBytes = 1 + Math.floor((to - next - 1) * this.bytesPerOffset);
      const reader = new BatchReader(partition, next, Math.min(wantedBytes, WINDOW_BYTES));
      if ((reader.nextLocation?.baseOffset ?? to) >= to) break;
      if (readBytes > MAX_WINDOW_BYTES) {
        this.width = Math.ceil((to - next) / 2);
        return { from: to, batches: [], readBytes };
      }
      reader.readAvailable();
      if (reader.batches.length === 0) throw notOnDiskError(partition, "search", next);
      for (const bytes of reader.batches) {
        if (readBatchHeader(bytes).baseOffset >= to) break;
        batches.push({ bytes, isLarge: reader.hasLargeBatch });
      }
      const bytes = reader.bytes + reader.omittedBytes;
      storedBytes += bytes;
      readBytes += Math.max(bytes, MIN_READ_BYTES);
      next = reader.nextOffset;
      this.bytesPerOffset = storedBytes / (next - from);
    }
    const fitting = batches.length === 0 ? Infinity : Math.ceil(WINDOW_BYTES / this.bytesPerOffset);
    this.width = Math.min(GROWTH * Math.max(this.width, to - from), fitting);
    return { from, batches: batches.reverse(), readBytes: Math.max(readBytes, MIN_READ_BYTES) };
  }
}
