/**
 * PURE. This module decides how many of the next jobs of a queue have their messages read at once.
 * Those jobs are the queue's window. A read costs the broker every batch that it touches, so the
 * window grows while scattered jobs are delivered quickly, and more of them then share each batch.
 */

import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { MessageCache } from "./message_cache.ts";
import type { LeaderLimits } from "../../../base/server_limits.ts";

/** A window grows to at most this multiple of the ranges with which it starts. */
const MAX_GROWTH = 16;
/** A window may take its initial memory, or this much for each range if that is more. */
const BYTES_PER_RANGE = 1_024;
/** Ranges of this average size fill much of their batches, so a larger window would gain nothing. */
const DENSE_RANGE_BYTES = 32 * 1024;
/** A window doubles if it is used up within the first time, and is reset after the second. */
const GROW_WITHIN_MS = 3_000;
const RESET_AFTER_MS = 30_000;

export class ReadWindow {
  /** The most ranges that the window may have. */
  maxRanges: number;
  /** The offsets of the window at the time of the last read. */
  planned: readonly number[] = [];
  /** The offset after the last of them, or Infinity if the window had room for more. */
  endOffset = Infinity;
  private plannedAtMs = -Infinity;
  private mayGrow = false;

  /** With `isScattered`, only memory limits the window, because its ranges merge once they are sorted. */
  constructor(
    private readonly cache: MessageCache,
    private readonly limits: LeaderLimits,
    private readonly isScattered = false,
  ) {
    this.maxRanges = limits.windowRanges;
  }

  get maxBytes(): number {
    const { windowBytes, maxWindowBytes = Infinity } = this.limits;
    return Math.min(maxWindowBytes, Math.max(windowBytes, this.maxRanges * BYTES_PER_RANGE));
  }

  /**
   * Returns whether a message is missing from the first half of the smallest window. It runs in
   * every round, so it checks only the ends of each range.
   */
  isLow(upcoming: Iterable<OffsetRange>): boolean {
    const { cache } = this;
    let jobs = Math.max(2, Math.floor(this.limits.windowBytes / 2 / cache.meanBytes));
    let ranges = this.limits.windowRanges / 2;
    for (const { from, to } of upcoming) {
      const count = Math.min(to - from, jobs);
      if (!cache.has(from) || (count > 1 && !cache.has(from + count - 1))) return true;
      jobs -= count;
      ranges -= 1;
      if (jobs === 0 || ranges === 0) break;
    }
    return false;
  }

  /** Moves the window to the next jobs, and returns the offsets whose messages must be read. */
  plan(upcoming: Iterable<OffsetRange>, nowMs: number): number[] {
    const ageMs = nowMs - this.plannedAtMs;
    if (ageMs > RESET_AFTER_MS) this.maxRanges = this.limits.windowRanges;
    else if (this.mayGrow && ageMs < GROW_WITHIN_MS) {
      this.maxRanges = Math.min(MAX_GROWTH * this.limits.windowRanges, 2 * this.maxRanges);
    }
    const { offsets, isFull, isTooSmall } = this.select(upcoming);
    const missing = offsets.filter((offset) => !this.cache.has(offset));
    this.planned = offsets;
    this.endOffset = isFull ? offsets.at(-1)! + 1 : Infinity;
    this.plannedAtMs = nowMs;
    this.mayGrow = isTooSmall && missing.length >= offsets.length / 4;
    return missing;
  }

  /** A failed read is repeated soon, which says nothing about the rate of deliveries. */
  recordFailure(): void {
    this.mayGrow = false;
  }

  /** Returns the first offsets of some ranges that fit into the window. The ranges may overlap. */
  select(
    upcoming: Iterable<OffsetRange>,
  ): { offsets: number[]; isFull: boolean; isTooSmall: boolean } {
    const { cache, maxBytes, limits: { windowBytes } } = this;
    const maxRanges = this.isScattered ? Infinity : this.maxRanges;
    const offsets: number[] = [];
    // Ascending offsets cannot repeat, so they need no set.
    let seen: Set<number> | null = null;
    let [ranges, bytes, previous] = [0, 0, NaN];
    for (const { from, to } of upcoming) {
      for (let offset = from; offset < to; offset += 1) {
        if (offset <= previous) seen ??= new Set(offsets);
        if (seen?.has(offset)) continue;
        if (offset !== previous + 1) ranges += 1;
        const isDense = bytes >= windowBytes && bytes >= ranges * DENSE_RANGE_BYTES;
        // The second message is read while the first is delivered, however large they are.
        if (offsets.length >= 2 && (isDense || ranges > maxRanges || bytes >= maxBytes)) {
          return { offsets, isFull: true, isTooSmall: !isDense };
        }
        offsets.push(previous = offset);
        seen?.add(offset);
        bytes += cache.bytesAt(offset);
      }
    }
    return { offsets, isFull: false, isTooSmall: false };
  }
}
