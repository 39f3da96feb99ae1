/**
 * Runs of small batches are merged, so that a backup and a restore handle a few large ones.
 * Offsets, timestamps, keys, values and headers stay as they are. Producer ids are dropped, because
 * a restored partition never reads them.
 */

import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  NO_PRODUCER,
  patchBaseOffset,
  readBatchHeader,
  writeBatchHeader,
} from "../../protocol/batch/batch_header.ts";
import { openRecords, requireIntact } from "../../protocol/batch/batch_reader.ts";
import { STANDARD_LIMITS } from "../../protocol/batch/size_limits.ts";
import { varintSize, varlongSize, writeVarint, writeVarlong } from "../../protocol/batch/varint.ts";
import type { Part } from "./backup_file.ts";

/** Reading one job reads its whole batch, so merged batches stay small. */
export const MERGED_BYTES = 16 * 1024;
const SMALL_BYTES = 2 * 1024;
/** The deltas of a record can grow until it has three times the size of the smallest record. */
const MAX_GROWTH = 3;
/** Merged batches end at fixed offsets, so that restic finds them again after retention has run. */
const ALIGNED_OFFSETS = 1_024;
/** Up to this time, the difference between two valid timestamps is a safe integer. */
const MAX_TIMESTAMP_MS = 2 ** 48;
/** Up to this length, a loop copies bytes faster than a view does. */
const SHORT_BYTES = 32;
const WITHOUT_PRODUCER = { producerId: NO_PRODUCER, producerEpoch: -1, baseSequence: -1 };

/**
 * Passes parts on to `emit` in their order. Any other part ends a run of batches, so no message stays
 * behind when a partition's copy ends early.
 */
export class BatchMerger {
  private readonly bytes: Uint8Array;
  private size = BATCH_HEADER_BYTES;
  private count = 0;
  private topic = "";
  private partition = 0;
  private from = 0;
  private to = 0;
  private baseTimestampMs = -1;
  private maxTimestampMs = -1;

  /** A merged batch ends once it has `mergedBytes`. With 0, nothing is merged. */
  constructor(private readonly emit: (part: Part) => void, private readonly mergedBytes: number) {
    this.bytes = new Uint8Array(mergedBytes + MAX_GROWTH * SMALL_BYTES);
  }

  add(part: Part, knownHeader?: BatchHeader): void {
    const header = part.kind === "batch" && this.headerIfMergeable(part.bytes, knownHeader);
    if (!header) {
      this.flush();
      return this.emit(part);
    }
    const { topic, partition, bytes } = part;
    const { baseOffset, offsets } = header;
    // The new checksum would hide a damaged message.
    requireIntact(bytes, header, STANDARD_LIMITS);
    // Offsets between two batches count as lost, whereas those within a batch are only empty.
    const follows = baseOffset === this.to && partition === this.partition && topic === this.topic;
    const isFull = this.size >= this.mergedBytes || blockOf(baseOffset) !== blockOf(this.from);
    if (!follows || isFull) this.flush();
    if (this.from === this.to) {
      [this.topic, this.partition, this.from] = [topic, partition, baseOffset];
    }
    this.to = baseOffset + offsets;
    this.addRecords(bytes, header);
  }

  private headerIfMergeable(batch: Uint8Array, known?: BatchHeader): BatchHeader | null {
    if (batch.length > SMALL_BYTES || this.mergedBytes === 0) return null;
    const header = known ?? readBatchHeader(batch);
    const isPlain = header.compression === "none" && !header.isTransactional;
    const isInRange = header.offsets <= ALIGNED_OFFSETS &&
      header.maxTimestampMs <= MAX_TIMESTAMP_MS;
    return isPlain && isInRange ? header : null;
  }

  private addRecords(batch: Uint8Array, header: BatchHeader): void {
    const { bytes } = this;
    const reader = openRecords(batch, header);
    for (let left = header.count; left > 0; left -= 1) {
      const end = reader.varint() + reader.at;
      const attributes = reader.byte();
      const timestampMs = header.baseTimestampMs + reader.varlong();
      const offsetDelta = header.baseOffset - this.from + reader.varint();
      const start = reader.skip(end - reader.at);
      if (this.count === 0) this.baseTimestampMs = this.maxTimestampMs = timestampMs;
      const deltaMs = timestampMs - this.baseTimestampMs;
      const length = 1 + varlongSize(deltaMs) + varintSize(offsetDelta) + end - start;
      let at = writeVarint(bytes, this.size, length);
      bytes[at] = attributes;
      at = writeVarint(bytes, writeVarlong(bytes, at + 1, deltaMs), offsetDelta);
      this.size = at + end - start;
      if (end - start > SHORT_BYTES) bytes.set(batch.subarray(start, end), at);
      else for (let from = start; from < end; from += 1) bytes[at++] = batch[from];
      this.count += 1;
      this.maxTimestampMs = Math.max(this.maxTimestampMs, timestampMs);
    }
  }

  private flush(): void {
    const { topic, partition, from, to, count, baseTimestampMs, maxTimestampMs } = this;
    if (from === to) return;
    const bytes = this.bytes.slice(0, this.size);
    const header = { compression: "none", count, baseTimestampMs, maxTimestampMs } as const;
    writeBatchHeader(bytes, { ...header, ...WITHOUT_PRODUCER }, to - from);
    patchBaseOffset(bytes, from, 0);
    [this.from, this.count, this.size] = [to, 0, BATCH_HEADER_BYTES];
    this.baseTimestampMs = this.maxTimestampMs = -1;
    this.emit({ kind: "batch", topic, partition, bytes });
  }
}

function blockOf(offset: number): number {
  return Math.floor(offset / ALIGNED_OFFSETS);
}
