/** This module orders keys by expiry time. Keys with equal times are ordered by key. */

import type { LogMs } from "../../base/time/time_kinds.ts";

export interface Expiry {
  readonly key: string;
  /** The expiry time in milliseconds since 1970, measured by log timestamps. */
  readonly atMs: LogMs;
  /** The index in the heap. */
  index: number;
}

/**
 * A binary heap that supports updating and removing entries, so that renewing many keys leaves no
 * stale entries behind.
 */
export class ExpiryHeap {
  private readonly heap: Expiry[] = [];

  /** The earliest expiry, or null if there is none. */
  get first(): Expiry | null {
    return this.heap[0] ?? null;
  }

  get size(): number {
    return this.heap.length;
  }

  /** Returns the keys in no particular order. */
  keys(): string[] {
    return this.heap.map(({ key }) => key);
  }

  /** Adds an expiry. It replaces `previous`, the key's previous expiry, unless that is null. */
  add(key: string, atMs: LogMs, previous: Expiry | null): Expiry {
    const expiry = { key, atMs, index: previous?.index ?? this.heap.length };
    this.sift(expiry);
    return expiry;
  }

  remove(expiry: Expiry): void {
    const last = this.heap.pop()!;
    if (last === expiry) return;
    last.index = expiry.index;
    this.sift(last);
  }

  /**
   * Sifts an expiry up or down from its slot, which no other expiry occupies, to restore the heap
   * order.
   */
  private sift(expiry: Expiry): void {
    const { heap } = this;
    let { index } = expiry;
    while (index > 0) {
      const parent = heap[(index - 1) >> 1];
      if (!isBefore(expiry, parent)) break;
      [index, parent.index] = [parent.index, index];
      heap[parent.index] = parent;
    }
    for (;;) {
      const [left, right] = [heap[2 * index + 1], heap[2 * index + 2]];
      const child = right !== undefined && isBefore(right, left) ? right : left;
      if (child === undefined || !isBefore(child, expiry)) break;
      [index, child.index] = [child.index, index];
      heap[child.index] = child;
    }
    expiry.index = index;
    heap[index] = expiry;
  }
}

function isBefore(left: Expiry, right: Expiry): boolean {
  return left.atMs < right.atMs || (left.atMs === right.atMs && left.key < right.key);
}
