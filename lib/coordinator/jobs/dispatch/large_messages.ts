/**
 * This module bounds the cached messages that are larger than the whole window of their queue. A
 * window holds at least one message, so a small broker with many such queues would run out of
 * memory. Each of those messages therefore needs a part of the broker's memory for large pages,
 * and is evicted when other queues wait for that memory.
 */

import type { Release } from "../../../base/load/byte_reservations.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { contentBytesOf, memoryOfAll, type MessageCache } from "./message_cache.ts";
import { LARGE_PAGE_BYTES, type PartitionScanOptions } from "./partition_scan.ts";
import type { ReadWindow } from "./read_window.ts";

export interface LargeMessagesOptions
  extends Pick<PartitionScanOptions, "clock" | "budget" | "limits"> {
  readonly cache: MessageCache;
}

/** The large messages that one read has added to the cache. */
interface Held {
  readonly offsets: readonly number[];
  readonly bytes: number;
  release: Release;
  reservedAtMs: number;
}

/** A message stays in the cache for at least this long, so that a round can deliver it. */
const MIN_HOLD_MS = 1_000;

export class LargeMessages {
  /** The memory that the next read is expected to need, or 0 if the last messages were small. */
  expectedBytes = 0;
  private readonly held = new Map<ReadWindow, Held>();

  constructor(private readonly options: LargeMessagesOptions) {}

  /** Returns the large ones among some records that have been read, and expects more like them. */
  note(records: readonly BatchRecord[]): readonly BatchRecord[] {
    const { budget, limits } = this.options;
    if (budget.pages === null || records.length === 0) return [];
    const maxBytes = Math.max(LARGE_PAGE_BYTES, limits.maxWindowBytes ?? Infinity);
    const large = records.filter((record) => contentBytesOf(record) > maxBytes);
    this.expectedBytes = memoryOfAll(large);
    return large;
  }

  /** Waits for the memory of the next read. */
  reserve(): Promise<Release | null> {
    return this.options.budget.pages!.reserve(this.expectedBytes);
  }

  /**
   * Returns whether the records that a window has read may be cached. `reserved` is the result of
   * {@link reserve}, or null if the read was not expected to be large.
   */
  keep(window: ReadWindow, records: readonly BatchRecord[], reserved: Release | null): boolean {
    const { budget, clock } = this.options;
    const large = this.note(records);
    if (large.length === 0) {
      reserved?.();
      return true;
    }
    this.evict(window);
    const bytes = this.expectedBytes;
    const release = reserved ?? budget.pages!.tryReserve(bytes);
    if (release === null) return false;
    const offsets = large.map(({ offset }) => offset);
    this.held.set(window, { offsets, bytes, release, reservedAtMs: clock.monotonicMs() });
    return true;
  }

  /** Evicts the large messages of a window, and returns whether it had any. */
  evict(window: ReadWindow): boolean {
    const held = this.held.get(window);
    if (held === undefined) return false;
    for (const offset of held.offsets) this.options.cache.delete(offset);
    held.release();
    return this.held.delete(window);
  }

  /** Evicts the messages that are no longer needed, and those whose memory another queue waits for. */
  check(isNeeded: (offset: number) => boolean): void {
    const { budget, clock } = this.options;
    for (const [window, held] of this.held) {
      if (!held.offsets.some(isNeeded)) this.evict(window);
      else if (clock.monotonicMs() - held.reservedAtMs >= MIN_HOLD_MS) {
        held.release();
        const release = budget.pages!.tryReserve(held.bytes);
        if (release === null) this.evict(window);
        else [held.release, held.reservedAtMs] = [release, clock.monotonicMs()];
      }
    }
  }

  get isEmpty(): boolean {
    return this.held.size === 0;
  }
}
