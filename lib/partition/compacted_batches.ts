/**
 * This module tracks compacted batches. Log compaction appends the surviving messages of the oldest
 * entries to the log again, with their original offsets. This table records the log entry of each
 * such batch, in offset order. The original entries then count as holding no messages.
 *
 * A "round" of compaction processes all messages from the start of the partition, and counts only
 * if it completes. Before `firstDirtyOffset`, each key has at most one message, so the next round
 * looks for newer messages of a key only from that offset on.
 *
 * A tombstone marks its key as deleted. A consumer may have read an older message of that key
 * before compaction removed the message, and must still be able to reach the tombstone. A tombstone
 * is therefore removed only some time after a completed round has covered it (compare the delete
 * horizon of KIP-534).
 */

import { binarySearch } from "../base/collections/binary_search.ts";
import * as t from "../base/encoding/codec.ts";
import { mixOf } from "../base/encoding/mix.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { storedDate, storedLogTime } from "../base/time/time_kinds.ts";
import type { BatchHeader } from "../protocol/batch/batch_header.ts";

const compacted = t.record({
  /**
   * The batch covers the offsets [from, to). Offsets without a message were superseded by a newer
   * message.
   */
  from: t.whole,
  to: t.whole,
  /** The index of the log entry that contains the batch. */
  index: t.whole,
  sizeBytes: t.whole,
  /**
   * The latest producer timestamp in the batch, in milliseconds since 1970. It is never negative.
   */
  maxTimestampMs: storedDate,
  /** The original log append time of the newest message in the batch. */
  newestMs: storedLogTime,
});
export type CompactedBatch = t.Decoded<typeof compacted>;

/**
 * Returns the table entry for a batch that is stored in log entry `index` and has its base offset
 * filled in.
 */
export function compactedBatchOf(
  header: BatchHeader,
  index: number,
  newestMs: number,
): CompactedBatch {
  const { baseOffset: from, offsets, sizeBytes, maxTimestampMs } = header;
  const latestMs = Math.max(0, maxTimestampMs);
  return { from, to: from + offsets, index, sizeBytes, maxTimestampMs: latestMs, newestMs };
}

const round = t.record({
  /** The offset before which the round has compacted all messages. */
  to: t.whole,
  /** The log append time at which the round ended. */
  timeMs: storedLogTime,
  /** The number of messages that the round has removed. */
  dropped: t.whole,
});
export type CompactionRound = t.Decoded<typeof round>;

const storedBatches = t.record({
  list: t.list(compacted),
  last: t.nullable(round),
  deleteHorizonRound: t.nullable(round),
});

export class CompactedBatches {
  private list: CompactedBatch[] = [];
  /** The last completed round. */
  last: CompactionRound | null = null;
  /**
   * The round that determines the next delete horizon. Once this round is old enough, the
   * tombstones before its end offset may be removed.
   */
  deleteHorizonRound: CompactionRound | null = null;
  /**
   * A checksum of all compacted batches. It does not depend on the order in which they were added
   * or removed.
   */
  private batchesChecksum = 0;
  sizeBytes = 0;

  /** Whether there are currently no compacted batches. */
  get isEmpty(): boolean {
    return this.list.length === 0;
  }

  /** Whether the partition has never been compacted. */
  get isUnused(): boolean {
    return this.isEmpty && this.last === null;
  }

  /**
   * The first offset that no completed round has compacted. Before it, each key has at most one
   * message.
   */
  get firstDirtyOffset(): number {
    return this.last?.to ?? 0;
  }

  get first(): CompactedBatch | undefined {
    return this.list[0];
  }

  /** The offset after the last compacted batch, or 0 if there is none. */
  get end(): number {
    return this.list.at(-1)?.to ?? 0;
  }

  [Symbol.iterator](): Iterator<CompactedBatch> {
    return this.list[Symbol.iterator]();
  }

  /** Returns the first compacted batch that ends after `offset`. */
  at(offset: number): CompactedBatch | undefined {
    return this.list[this.positionOf(offset)];
  }

  /** Adds a compacted batch, which replaces all compacted batches within its offset range. */
  put(compacted: CompactedBatch): void {
    const first = this.positionOf(compacted.from);
    let end = first;
    while (end < this.list.length && this.list[end].from < compacted.to) end += 1;
    this.updateTotals(this.list.splice(first, end - first, compacted), -1);
    this.updateTotals([compacted], 1);
  }

  /**
   * Records a completed round. `deletedTo` is the offset before which the round has removed
   * tombstones.
   */
  endRound(round: CompactionRound, deletedTo: number): void {
    this.last = round;
    if (this.deleteHorizonRound === null || this.deleteHorizonRound.to <= deletedTo) {
      this.deleteHorizonRound = this.last;
    }
  }

  /** Removes the batches that end at or before `offset`. */
  dropBefore(offset: number): void {
    this.updateTotals(this.list.splice(0, this.positionOf(offset)), -1);
  }

  /** Removes the batches whose log entries are lost. */
  removeLost(isLost: (index: number) => boolean): void {
    this.updateTotals(this.list.filter(({ index }) => isLost(index)), -1);
    this.list = this.list.filter(({ index }) => !isLost(index));
  }

  /** Returns the lowest log index of any compacted batch, or `Infinity` if there is none. */
  lowestIndex(): number {
    return this.list.reduce((lowest, { index }) => Math.min(lowest, index), Infinity);
  }

  checksum(): number {
    return mixOf(
      this.batchesChecksum,
      this.list.length,
      this.firstDirtyOffset,
      this.deleteHorizonRound?.to ?? 0,
    );
  }

  store(): Packable {
    const { list, last, deleteHorizonRound } = this;
    return storedBatches.encode({ list, last, deleteHorizonRound });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): CompactedBatches {
    const { list, last, deleteHorizonRound } = storedBatches.decode(packed, "places");
    const compactedBatches = new CompactedBatches();
    compactedBatches.list = [...list];
    compactedBatches.updateTotals(list, 1);
    compactedBatches.last = last;
    compactedBatches.deleteHorizonRound = deleteHorizonRound;
    return compactedBatches;
  }

  private positionOf(offset: number): number {
    return binarySearch(0, this.list.length, (at) => this.list[at].to > offset);
  }

  private updateTotals(compactedBatches: readonly CompactedBatch[], sign: 1 | -1): void {
    for (const { from, to, index, sizeBytes } of compactedBatches) {
      this.batchesChecksum = (this.batchesChecksum + sign * mixOf(from, to, index)) >>> 0;
      this.sizeBytes += sign * sizeBytes;
    }
  }
}
