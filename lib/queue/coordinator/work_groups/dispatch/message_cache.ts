/**
 * PURE. This module caches the messages that a coordinator has read from one partition, so that it
 * reads each batch once for all workers. It stores pages, each of which covers a range of offsets.
 */

import { binarySearch } from "../../../../base/binary_search.ts";
import { limits } from "../../../../base/limits.ts";
import type { BatchRecord } from "../../../batch/batch_reader.ts";
import { endOf, type FetchedRecords } from "../message_source.ts";

/**
 * The kind of job change to record for an offset without a message. It is `lose` if retention has
 * deleted the message, and `pass` in every other case.
 */
export type MissingMessage = "lose" | "pass";

interface Page {
  readonly from: number;
  to: number;
  /** The first retained offset of the partition at the time of the read. */
  startOffset: number;
  readonly records: BatchRecord[];
  bytes: number;
  /** The value of `MessageCache.generation` when the page was added or last needed. */
  generation: number;
}

/** An estimate of the memory that a decoded record takes in addition to its content. */
const RECORD_OVERHEAD_BYTES = 200;
/** Pages without jobs that are about to be delivered are evicted while the cache is larger than this. */
const MAX_BYTES = 2 * 1024 * 1024;
const MAX_PAGES = 64;
/**
 * A page that is smaller than this is extended with the next read, if that read starts where the
 * page ends.
 */
const SMALL_PAGE_BYTES = 256 * 1024;

/** Returns the size of the keys, values and headers of some records. */
export function contentBytes(records: readonly BatchRecord[]): number {
  let bytes = 0;
  for (const { key, value, headers } of records) {
    bytes += (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0);
  }
  return bytes;
}

/** Returns whether a message must be the only one in its response, so that the response fits into a frame. */
export function needsOwnResponse(record: BatchRecord): boolean {
  return contentBytes([record]) > limits.recordBytes;
}

export class MessageCache {
  private pages: Page[] = [];
  private lastFound: Page | null = null;
  private generation = 0;

  /** Adds the result of a read that began at `from`. */
  add(from: number, fetched: FetchedRecords): void {
    const { records, startOffset } = fetched;
    const to = Math.max(from + 1, endOf(fetched));
    const bytes = contentBytes(records) + records.length * RECORD_OVERHEAD_BYTES;
    const { generation } = this;
    const last = this.pages.at(-1);
    if (last?.to !== from || last.bytes >= SMALL_PAGE_BYTES) {
      this.pages.push({ from, to, startOffset, records: [...records], bytes, generation });
      return;
    }
    for (const record of records) last.records.push(record);
    Object.assign(last, { to, startOffset, bytes: last.bytes + bytes, generation });
  }

  /** Returns the message at an offset, or why there is none, or null if no page covers it. */
  find(offset: number): BatchRecord | MissingMessage | null {
    const page = this.pageAt(offset);
    if (page === null) return null;
    const { records } = page;
    const guess = records[offset - page.from];
    if (guess?.offset === offset) return guess;
    const record = records[binarySearch(0, records.length, (at) => records[at].offset >= offset)];
    if (record?.offset === offset) return record;
    return offset < page.startOffset ? "lose" : "pass";
  }

  /**
   * Protects the page that covers an offset from the next eviction. Returns its end and size, or
   * null if there is no such page.
   */
  keep(offset: number): { readonly to: number; readonly bytes: number } | null {
    const page = this.pageAt(offset);
    if (page !== null) page.generation = this.generation;
    return page;
  }

  /**
   * Drops the pages before `firstOffset`. If the cache is too large, it also drops the least
   * recently needed pages, except those that were added or kept since the previous call.
   */
  evict(firstOffset: number): void {
    const pages = this.pages.filter(({ to }) => to > firstOffset);
    let bytes = pages.reduce((sum, page) => sum + page.bytes, 0);
    while (bytes > MAX_BYTES || pages.length > MAX_PAGES) {
      const oldest = pages.reduce((left, right) =>
        right.generation < left.generation ? right : left
      );
      if (oldest.generation === this.generation) break;
      pages.splice(pages.indexOf(oldest), 1);
      bytes -= oldest.bytes;
    }
    this.pages = pages;
    this.lastFound = null;
    this.generation += 1;
  }

  clear(): void {
    this.pages = [];
    this.lastFound = null;
  }

  private pageAt(offset: number): Page | null {
    const { lastFound } = this;
    if (lastFound !== null && offset >= lastFound.from && offset < lastFound.to) return lastFound;
    return this.lastFound = this.pages.find(({ from, to }) => offset >= from && offset < to) ??
      null;
  }
}
