/**
 * PURE. This module caches the messages that a coordinator has read from one partition, by their
 * offsets. `read_ahead.ts` decides which messages it holds.
 */

import { limits } from "../../../base/limits.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { FetchedRanges } from "../message_source.ts";
import { OffsetMap } from "./offset_map.ts";
import type { LeaderLimits } from "../../../base/server_limits.ts";

/**
 * The kind of job change to record for an offset without a message. It is `lose` if retention has
 * deleted the message or a recovery has lost it, and `pass` in every other case.
 */
export type MissingMessage = "lose" | "pass";

/** An estimate of the memory that a decoded record takes in addition to its content. */
const RECORD_OVERHEAD_BYTES = 200;
/** No eviction is worthwhile before this many bytes have been added. */
const MIN_ADDED_BYTES = 256 * 1024;

/** Returns the size of the keys, values and headers of some records. */
export function contentBytes(records: readonly BatchRecord[]): number {
  let bytes = 0;
  for (const record of records) bytes += contentBytesOf(record);
  return bytes;
}

/** Returns the memory that some records take in a cache. */
export function memoryOfAll(records: readonly BatchRecord[]): number {
  return contentBytes(records) + records.length * RECORD_OVERHEAD_BYTES;
}

export function contentBytesOf({ key, value, headers }: BatchRecord): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0);
  return bytes;
}

/** Returns whether a message must be the only one in its response, so that the response fits into a frame. */
export function needsOwnResponse(record: BatchRecord): boolean {
  return contentBytesOf(record) > limits.recordBytes;
}

export class MessageCache {
  /** The average memory of the messages that were added last. */
  meanBytes = RECORD_OVERHEAD_BYTES;
  /** An offset above all that are cached. */
  endOffset = 0;
  private messages = new OffsetMap<BatchRecord | MissingMessage>();
  /** The records that the last eviction has kept, and whether each of them is a copy. */
  private retained = new Map<BatchRecord, boolean>();
  private retainedBytes = 0;
  private addedBytes = 0;

  constructor(private readonly limits: Pick<LeaderLimits, "maxWindowBytes"> = {}) {}

  get isEmpty(): boolean {
    return this.messages.isEmpty;
  }

  /** Whether the cache has doubled since the last eviction, which bounds the cost of evictions. */
  get needsEviction(): boolean {
    const minBytes = Math.min(MIN_ADDED_BYTES, this.limits.maxWindowBytes ?? Infinity);
    return this.addedBytes > Math.max(minBytes, this.retainedBytes);
  }

  /** Adds records, which must be in offset order. */
  add(records: readonly BatchRecord[]): void {
    if (records.length === 0) return;
    for (const record of records) this.messages.set(record.offset, record);
    const bytes = memoryOfAll(records);
    this.addedBytes += bytes;
    this.meanBytes = bytes / records.length;
    this.endOffset = Math.max(this.endOffset, records.at(-1)!.offset + 1);
  }

  /** Adds the result of a read of some ranges. The offsets that it has not reached stay unknown. */
  addRanges(
    ranges: readonly OffsetRange[],
    { records, startOffset, readTo }: FetchedRanges,
    lostRanges: readonly OffsetRange[] = [],
  ): void {
    this.add(records);
    for (const { from, to } of ranges) {
      for (let offset = from; offset < Math.min(to, readTo); offset += 1) {
        if (this.has(offset)) continue;
        const isLost = offset < startOffset ||
          lostRanges.some((lost) => lost.from <= offset && offset < lost.to);
        this.messages.set(offset, isLost ? "lose" : "pass");
        this.addedBytes += RECORD_OVERHEAD_BYTES;
        this.endOffset = Math.max(this.endOffset, offset + 1);
      }
    }
  }

  has(offset: number): boolean {
    return this.messages.get(offset) !== undefined;
  }

  /** Returns the message at an offset, or why there is none, or null if that is unknown. */
  find(offset: number): BatchRecord | MissingMessage | null {
    return this.messages.get(offset) ?? null;
  }

  /** Returns the memory that the message at an offset takes, or an estimate if it is not cached. */
  bytesAt(offset: number): number {
    const message = this.messages.get(offset);
    return message === undefined ? this.meanBytes : memoryOf(message);
  }

  /**
   * Evicts the messages below an offset, and returns whether that has made enough room. It does while
   * jobs finish in order, and is much faster than {@link retain}.
   */
  evictBelow(first: number): boolean {
    const enoughBytes = this.addedBytes / 2;
    let bytes = 0;
    this.messages.deleteBelow(first, (message) => {
      bytes += memoryOf(message);
      if (this.retained.size > 0) this.retained.delete(message as BatchRecord);
    });
    this.addedBytes = Math.max(0, this.addedBytes - bytes);
    return bytes >= enoughBytes && !this.needsEviction;
  }

  /**
   * Evicts all messages but those at some offsets. A record is a view that keeps its whole response
   * in memory, so it is copied when it outlasts a second eviction.
   */
  retain(offsets: Iterable<number>): void {
    const messages = new OffsetMap<BatchRecord | MissingMessage>();
    const retained = new Map<BatchRecord, boolean>();
    let bytes = 0;
    for (const offset of offsets) {
      let message = this.messages.get(offset);
      if (message === undefined || messages.get(offset) !== undefined) continue;
      if (typeof message !== "string") {
        const isCopy = this.retained.get(message);
        if (isCopy === false) message = copyOf(message);
        retained.set(message, isCopy !== undefined);
      }
      messages.set(offset, message);
      bytes += memoryOf(message);
    }
    this.messages = messages;
    this.retained = retained;
    this.retainedBytes = bytes;
    this.addedBytes = 0;
  }

  delete(offset: number): void {
    const message = this.messages.get(offset);
    if (message === undefined) return;
    this.messages.delete(offset);
    this.retained.delete(message as BatchRecord);
    this.addedBytes = Math.max(0, this.addedBytes - memoryOf(message));
  }

  clear(): void {
    this.messages = new OffsetMap();
    this.retained.clear();
    this.retainedBytes = this.addedBytes = this.endOffset = 0;
  }
}

function memoryOf(message: BatchRecord | MissingMessage): number {
  return RECORD_OVERHEAD_BYTES + (typeof message === "string" ? 0 : contentBytesOf(message));
}

function copyOf(record: BatchRecord): BatchRecord {
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  const headers = record.headers.map(({ key, value }) => ({ key, value: copy(value) }));
  return { ...record, key: copy(record.key), value: copy(record.value), headers };
}
