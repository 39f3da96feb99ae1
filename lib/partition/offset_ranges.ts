/** PURE. This module represents a set of offsets as sorted ranges. */

import { binarySearch } from "../base/collections/binary_search.ts";

export class OffsetRanges {
  /**
   * The start and the end of each range, in ascending order. A range includes its start and
   * excludes its end, and no two ranges touch.
   */
  readonly bounds: number[] = [];

  /** Adds the offsets [from, to), which must not precede any offset of the set. */
  append(from: number, to: number): this {
    if (from >= to) return this;
    if (this.bounds.at(-1) === from) this.bounds[this.bounds.length - 1] = to;
    else this.bounds.push(from, to);
    return this;
  }

  /** Adds the ranges that the {@link bounds} of another set describe. */
  appendAll(bounds: readonly number[]): this {
    for (let at = 0; at + 1 < bounds.length; at += 2) this.append(bounds[at], bounds[at + 1]);
    return this;
  }

  /** The offset after the last range, or 0 if the set is empty. */
  get end(): number {
    return this.bounds.at(-1) ?? 0;
  }

  has(offset: number): boolean {
    return this.boundsUpTo(offset) % 2 === 1;
  }

  /** Returns whether the set has all the offsets [from, to). */
  hasAll(from: number, to: number): boolean {
    const at = this.boundsUpTo(from);
    return from >= to || (at % 2 === 1 && this.bounds[at] >= to);
  }

  /** Returns the number of offsets before `to`. */
  countBefore(to: number): number {
    const { bounds } = this;
    let count = 0;
    for (let at = 0; at < bounds.length && bounds[at] < to; at += 2) {
      count += Math.min(to, bounds[at + 1]) - bounds[at];
    }
    return count;
  }

  /** Returns the offsets that are in both sets. */
  intersection(other: OffsetRanges): OffsetRanges {
    const [left, right, common] = [this.bounds, other.bounds, new OffsetRanges()];
    for (let atLeft = 0, atRight = 0; atLeft < left.length && atRight < right.length;) {
      const to = Math.min(left[atLeft + 1], right[atRight + 1]);
      common.append(Math.max(left[atLeft], right[atRight]), to);
      if (left[atLeft + 1] === to) atLeft += 2;
      else atRight += 2;
    }
    return common;
  }

  /** Returns the number of bounds that are at most `offset`. */
  private boundsUpTo(offset: number): number {
    return binarySearch(0, this.bounds.length, (at) => this.bounds[at] > offset);
  }
}
