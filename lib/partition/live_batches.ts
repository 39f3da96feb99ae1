/**
 * PURE. This module builds the compacted batches of a round of compaction. It merges the surviving
 * ("live") messages of consecutive batches into larger batches, and preserves their offsets. A
 * source batch is never split, so each compacted batch replaces a whole number of source batches.
 */

import { emptyBatch, patchBaseOffset, readBatchHeader } from "../protocol/batch/batch_header.ts";
import { recordsAsStored, type StoredRecord } from "../protocol/batch/batch_reader.ts";
import { BatchBuilder, RECORD_OVERHEAD_BYTES } from "../protocol/batch/batch_writer.ts";
import type { Compression } from "../protocol/batch/compression.ts";
import type { CommandOf } from "./commands.ts";

/**
 * The maximum uncompressed size of a merged batch. It is small enough to be compressed in one
 * event-loop turn.
 */
const MAX_MERGED_BYTES = 256 * 1024;
/**
 * The maximum number of offsets in a batch, because the batch format stores offset deltas in 31
 * bits.
 */
const MAX_OFFSETS = 2 ** 31 - 1;

/** The number of time spans into which the retention time is divided. */
const SPANS_IN_RETENTION = 8;

/**
 * Returns the length of the time spans within which messages may be merged, because the messages of
 * a batch expire together. `retentionMs` is the topic's age limit, or 0.
 */
export function mergeSpanMs(retentionMs: number): number {
  return retentionMs === 0 ? Infinity : retentionMs / SPANS_IN_RETENTION;
}

/** A batch from the log that is to be compacted. */
export interface SourceBatch {
  /** The batch, with its base offset filled in. */
  readonly batch: Uint8Array;
  /** The original log append time of its newest message. */
  readonly newestMs: number;
  /** Whether the batch belongs to an aborted transaction, so that none of its messages survives. */
  readonly wasAborted?: boolean;
  /** Whether the caller knows that no message survives, so that the batch need not be decoded. */
  readonly isObsolete?: boolean;
}

export interface MergedBatch extends Pick<CommandOf<"place">, "batch" | "newestMs"> {
  /**
   * This is set for a large batch. The batch is uncompressed then, and the caller must apply this
   * codec, because that takes many turns of the event loop.
   */
  readonly largeCompression?: Compression;
}

/** A compacted batch that is being built. */
interface PendingBatch {
  readonly from: number;
  to: number;
  newestMs: number;
  readonly builder: BatchBuilder;
  /** The compression of its first source batch. */
  readonly compression: Compression;
}

export class LiveBatches {
  /** The number of messages that have been removed. */
  dropped = 0;
  private pending: PendingBatch | null = null;

  /**
   * `isLive` selects the messages that survive. Time is divided into spans of length `spanMs`, and
   * messages of different spans are not merged, so that they can expire by age.
   */
  constructor(
    private readonly isLive: (record: StoredRecord) => boolean,
    private readonly spanMs: number,
    private readonly maxBytes: number = MAX_MERGED_BYTES,
  ) {}

  /**
   * Adds the next source batch. Returns a compacted batch if one has been completed, and null
   * otherwise.
   */
  add(source: SourceBatch): MergedBatch | null {
    const { batch, newestMs, wasAborted = false, isObsolete = false } = source;
    const { baseOffset: from, offsets, count, compression, baseTimestampMs } = readBatchHeader(
      batch,
    );
    const live = wasAborted || isObsolete ? [] : [...recordsAsStored(batch)].filter(this.isLive);
    const { pending } = this;
    const to = from + offsets;
    const completed = pending !== null && this.mayMerge(pending, from, to, newestMs, live)
      ? null
      : this.finish();
    const next: PendingBatch = this.pending ?? {
      from,
      to,
      newestMs,
      builder: new BatchBuilder(undefined, baseTimestampMs),
      compression,
    };
    for (const { key, value, timestampMs, headers, offset } of live) {
      next.builder.add(key, value, timestampMs, headers, offset - next.from);
    }
    next.to = to;
    next.newestMs = Math.max(next.newestMs, newestMs);
    this.pending = next;
    this.dropped += count - live.length;
    return completed;
  }

  /** Completes and returns the batch that is being built, or returns null if there is none. */
  finish(): MergedBatch | null {
    const { pending } = this;
    this.pending = null;
    if (pending === null) return null;
    const { from, to, builder, compression, newestMs } = pending;
    if (builder.count === 0) return { batch: emptyBatch(from, to, 0), newestMs };
    const { isLarge } = builder;
    const batch = builder.finish({
      compression: isLarge ? "none" : compression,
      offsets: to - from,
    });
    patchBaseOffset(batch, from, 0);
    return isLarge ? { batch, newestMs, largeCompression: compression } : { batch, newestMs };
  }

  /** Returns whether the messages can be merged into the batch that is being built. */
  private mayMerge(
    pending: PendingBatch,
    from: number,
    to: number,
    newestMs: number,
    live: readonly StoredRecord[],
  ): boolean {
    if (pending.to !== from || to - pending.from > MAX_OFFSETS) return false;
    // The spans are fixed. Otherwise each round could merge a newer message into the batch, and the
    // batch would never expire.
    if (Math.floor(newestMs / this.spanMs) !== Math.floor(pending.newestMs / this.spanMs)) {
      return false;
    }
    const bytes = live.reduce((sum, record) => sum + sizeOf(record), 0);
    return pending.builder.sizeBytes + bytes <= this.maxBytes;
  }
}

/** Returns the share of a batch's stored size that belongs to its surviving messages. */
export function liveBytesIn(batch: Uint8Array, isLive: (record: StoredRecord) => boolean): number {
  let [liveBytes, allBytes] = [0, 0];
  for (const record of recordsAsStored(batch)) {
    allBytes += sizeOf(record);
    if (isLive(record)) liveBytes += sizeOf(record);
  }
  return liveBytes === 0 ? 0 : batch.length * liveBytes / allBytes;
}

/** Returns the approximate size of a record before compression. */
export function sizeOf({ key, value, headers }: StoredRecord): number {
  return (key?.length ?? 0) + (value?.length ?? 0) + headers.length + RECORD_OVERHEAD_BYTES;
}
