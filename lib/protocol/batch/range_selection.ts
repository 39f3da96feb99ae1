/**
 * PURE. This module tracks a read of some offset ranges of a partition. Its caller supplies the
 * stored batches in offset order, and it keeps only the records in those ranges.
 */

import { readBatchHeader } from "./batch_header.ts";
import { type OffsetRange, selectRecords } from "./record_selection.ts";

/** The most bytes to read in one step. */
const MAX_STEP_BYTES = 256 * 1024;

export class RangeSelection {
  readonly batches: Uint8Array[] = [];
  /** The total size of `batches`. */
  bytes = 0;
  /** An offset of the ranges that is below this and not in `batches` has no message. */
  readTo = 0;
  /** Retention has deleted the messages before this offset. */
  startOffset = 0;
  /** The index of the first range that ends after `readTo`. */
  private at = 0;
  private bytesPerOffset = 0;

  /** `ranges` must be sorted, and must be neither empty nor overlap. */
  constructor(private readonly ranges: readonly OffsetRange[]) {}

  /** The next offset to read, or null if all have been read. */
  get nextOffset(): number | null {
    const range = this.ranges.at(this.at);
    return range === undefined ? null : Math.max(range.from, this.readTo);
  }

  /**
   * The size limit for the read at {@link nextOffset}. A short range gets one batch, and a long
   * range of small batches does not cost a read for each of them.
   */
  get stepBytes(): number {
    const offsets = this.ranges[this.at].to - this.nextOffset!;
    return Math.min(MAX_STEP_BYTES, 1 + Math.floor((offsets - 1) * this.bytesPerOffset));
  }

  /** Returns the first `limit` ranges that remain to be read. */
  remaining(limit: number): OffsetRange[] {
    return this.ranges.slice(this.at, this.at + limit)
      .map(({ from, to }) => ({ from: Math.max(from, this.readTo), to }));
  }

  /** Adds the batch that contains {@link nextOffset}, or else the first one after it. */
  addStored(batch: Uint8Array): void {
    const { baseOffset, offsets } = readBatchHeader(batch);
    const to = baseOffset + offsets;
    let end = this.at;
    while (end < this.ranges.length && this.ranges[end].from < to) end += 1;
    const selected = selectRecords(batch, this.remaining(end - this.at));
    this.bytesPerOffset = batch.length / offsets;
    this.addSelected(selected === null ? [] : [selected], to);
  }

  /** Adds all the records that the ranges have before `readTo`. */
  addSelected(batches: readonly Uint8Array[], readTo: number): void {
    for (const batch of batches) {
      this.batches.push(batch);
      this.bytes += batch.length;
    }
    this.skipTo(readTo);
  }

  recordStart(startOffset: number): void {
    this.startOffset = Math.max(this.startOffset, startOffset);
    this.skipTo(startOffset);
  }

  /** Records that no further message lies before an offset. */
  skipTo(offset: number): void {
    this.readTo = Math.max(this.readTo, offset);
    while (this.at < this.ranges.length && this.ranges[this.at].to <= this.readTo) this.at += 1;
  }
}
