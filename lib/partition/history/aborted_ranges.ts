/**
 * This module stores the ranges of offsets in which a producer's batches were aborted. From
 * `HISTORY_FILES_LEVEL` on they form one list in the order of their ends, which can move into files.
 * Below it they are kept by producer, and the last range of each may still grow.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import * as t from "../../base/encoding/codec.ts";
import { PagedList } from "./paged_list.ts";
import type { Bounds, ItemKind } from "./pages.ts";

/** A range [from, to) of offsets in which the producer's transactional batches were aborted. */
const abortedRange = t.record({ producerId: t.whole, from: t.whole, to: t.whole });
type AbortedRange = t.Decoded<typeof abortedRange>;
export const storedRanges = t.list(abortedRange);
type ByProducer = Map<number, AbortedRange[]>;

const RANGES: ItemKind<AbortedRange> = {
  boundsOf: ({ from, to }) => ({ key: to, low: from, high: 0, sum: 0 }),
  encode: (ranges) => storedRanges.encode(ranges),
  decode: (packed) => storedRanges.decode(packed, "aborted ranges"),
};

/** The number of offsets whose ranges one search of the list collects. */
const WINDOW_OFFSETS = 4_096;

export class AbortedRanges {
  readonly list = new PagedList(RANGES);
  /** The ranges of each producer in offset order. It is empty unless the list is. */
  private readonly byProducer: ByProducer = new Map();
  /** The listed ranges that overlap the offsets around the last lookup. */
  private window: { readonly from: number; readonly ranges: ByProducer } | null = null;

  get isEmpty(): boolean {
    return this.byProducer.size === 0 && this.list.first === undefined;
  }

  /** Moves the ranges of the earlier levels into the list. */
  upgrade(): void {
    if (this.byProducer.size === 0) return;
    for (const range of [...this.byProducer.values()].flat().sort(byEnd)) this.list.push(range);
    this.byProducer.clear();
    this.window = null;
  }

  /** Adds a range that ends at or after all others of its producer, and all in the list. */
  add(range: AbortedRange): void {
    if (this.list.first === undefined) return addTo(this.byProducer, range);
    this.list.push(range);
    const { window } = this;
    if (window !== null && range.from < window.from + WINDOW_OFFSETS) addTo(window.ranges, range);
  }

  /** Lets consecutive aborts of a producer with no commit between them share an unlisted range. */
  addOrExtend(range: AbortedRange, committedTo: number): void {
    const ranges = this.byProducer.get(range.producerId) ?? [];
    const last = ranges.at(-1);
    if (last === undefined || committedTo > last.from) return this.add(range);
    ranges[ranges.length - 1] = { ...last, to: range.to };
  }

  /** With null, any producer's range counts. */
  covers(producerId: number | null, offset: number): boolean {
    const byProducer = this.list.first === undefined ? this.byProducer : this.around(offset);
    if (producerId === null) return byProducer.keys().some((id) => this.covers(id, offset));
    const ranges = byProducer.get(producerId) ?? [];
    const at = binarySearch(0, ranges.length, (index) => ranges[index].to > offset);
    return at < ranges.length && ranges[at].from <= offset;
  }

  private around(offset: number): ByProducer {
    const from = offset - offset % WINDOW_OFFSETS;
    if (this.window?.from === from) return this.window.ranges;
    const { list } = this;
    const ranges: ByProducer = new Map();
    const overlaps = ({ low }: Bounds) => low < from + WINDOW_OFFSETS;
    let at = list.find(overlaps, list.search(({ key }) => key > from));
    for (; at < list.end; at = list.find(overlaps, at + 1)) addTo(ranges, list.at(at)!);
    this.window = { from, ranges };
    return ranges;
  }

  forgetBefore(offset: number): void {
    const { list, byProducer } = this;
    const position = list.search(({ key }) => key > offset);
    if (position > list.start) this.window = null;
    list.dropBefore(position);
    for (const [producerId, ranges] of byProducer) {
      if (ranges[0].to > offset) continue;
      const remaining = ranges.filter(({ to }) => to > offset);
      if (remaining.length === 0) byProducer.delete(producerId);
      else byProducer.set(producerId, remaining);
    }
  }

  /** Returns the ranges by producer, in an order that adding them to an empty table preserves. */
  all(includesList: boolean): AbortedRange[] {
    const listed: ByProducer = new Map();
    for (const range of includesList ? this.list.slice().sort(byEnd) : []) addTo(listed, range);
    return [...this.byProducer.values(), ...listed.values()].flat();
  }
}

function addTo(byProducer: ByProducer, range: AbortedRange): void {
  const ranges = byProducer.get(range.producerId);
  if (ranges === undefined) byProducer.set(range.producerId, [range]);
  else ranges.push(range);
}

function byEnd(left: AbortedRange, right: AbortedRange): number {
  return left.to - right.to || left.from - right.from;
}
