/**
 * PURE. Joins what is left of batches that follow each other into larger ones, with their offsets. A new
 * one begins where a batch begins; so each stands for whole batches.
 */

import { emptyBatch, patchBaseOffset, readBatchHeader } from "../batch/batch_header.ts";
import { recordsAsStored, type StoredRecord } from "../batch/batch_reader.ts";
import { BatchBuilder, RECORD_OVERHEAD_BYTES } from "../batch/batch_writer.ts";
import type { Compression } from "../batch/compression.ts";
import type { CommandOf } from "./commands.ts";

/** Records of one batch, unpacked: they are compressed in one turn of the event loop. */
const PART_BYTES = 256 * 1024;
/** A batch names offsets in 31 bits. */
const MOST_OFFSETS = 2 ** 31 - 1;

/** A batch of the log. */
export interface Source {
  /** With its offset there. */
  readonly batch: Uint8Array;
  /** Stamp of its newest message when that was first in the log. */
  readonly newestMs: number;
  /** None of its messages stays: they were aborted. */
  readonly isVoid?: boolean;
}

export type Placed = Pick<CommandOf<"place">, "batch" | "newestMs">;

/** What goes into one batch. */
interface Part {
  readonly from: number;
  to: number;
  newestMs: number;
  readonly builder: BatchBuilder;
  /** That of its first batch. */
  readonly compression: Compression;
}

export class LiveBatches {
  /** How many messages were left out. */
  dropped = 0;
  private part: Part | null = null;

  /**
   * `isLive`: which messages stay. `spanMs`: time is divided into spans of this length, and messages
   * of different spans are not joined, so that they can expire by age.
   */
  constructor(
    private readonly isLive: (record: StoredRecord) => boolean,
    private readonly spanMs: number,
  ) {}

  /** Takes the next batch; returns one that has become full, or null. */
  add(source: Source): Placed | null {
    const { batch, newestMs, isVoid = false } = source;
    const { baseOffset: from, offsets, count, compression, baseTimestampMs } = readBatchHeader(
      batch,
    );
    const live = isVoid ? [] : [...recordsAsStored(batch)].filter(this.isLive);
    const { part } = this;
    const to = from + offsets;
    const full = part !== null && this.mayJoin(part, from, to, newestMs, live)
      ? null
      : this.finish();
    const next: Part = this.part ?? {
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
    this.part = next;
    this.dropped += count - live.length;
    return full;
  }

  /** The last batch; null where there was none. */
  finish(): Placed | null {
    const { part } = this;
    this.part = null;
    if (part === null) return null;
    const { from, to, builder, compression, newestMs } = part;
    if (builder.count === 0) return { batch: emptyBatch(from, to, 0), newestMs };
    const batch = builder.finish({ compression, offsets: to - from });
    patchBaseOffset(batch, from, 0);
    return { batch, newestMs };
  }

  /** Whether more messages certainly have room in a batch. */
  private mayJoin(
    part: Part,
    from: number,
    to: number,
    newestMs: number,
    live: readonly StoredRecord[],
  ): boolean {
    if (part.to !== from || to - part.from > MOST_OFFSETS) return false;
    // Spans are fixed: otherwise each round would join a newer message, and the batch never expire.
    if (Math.floor(newestMs / this.spanMs) !== Math.floor(part.newestMs / this.spanMs)) {
      return false;
    }
    const bytes = live.reduce((sum, record) => sum + sizeOf(record), 0);
    return part.builder.sizeBytes + bytes <= PART_BYTES;
  }
}

function sizeOf({ key, value, headers }: StoredRecord): number {
  return (key?.length ?? 0) + (value?.length ?? 0) + headers.length + RECORD_OVERHEAD_BYTES;
}
