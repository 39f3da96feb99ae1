/**
 * This module implements a list that grows at its end, shrinks at its start, and may keep its middle
 * in files. Only its first and its last item may change, and they are always in memory. No result
 * depends on which items are in files, so each replica moves them at its own pace.
 *
 * An item keeps its position when earlier ones are dropped. Positions differ between replicas.
 */

import { assert } from "../../base/assert.ts";
import { binarySearch } from "../../base/collections/binary_search.ts";
import * as t from "../../base/encoding/codec.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import {
  type Bounds,
  type ItemKind,
  itemsOf,
  NO_BOUNDS,
  pagesOf,
  type ReadSpan,
  type Span,
  storedSpan,
  union,
} from "./pages.ts";

/** If it holds for an item, it must hold for the bounds of any items that include it. */
type Test = (bounds: Bounds) => boolean;

const storedList = t.record({ start: t.whole, spans: t.list(storedSpan), resident: t.packed });

export class PagedList<T> {
  /** The position of the first item. */
  start = 0;
  /** The items between `resident[0]` and `resident[1]`. */
  spans: Span[] = [];
  /** It must be set before an item in a file is needed. */
  read!: ReadSpan;

  constructor(readonly kind: ItemKind<T>, private resident: T[] = []) {}

  get first(): T | undefined {
    return this.resident[0];
  }

  get last(): T | undefined {
    return this.resident.at(-1);
  }

  /** The position of `resident[1]`, from which on all items are in memory. */
  get tailStart(): number {
    const span = this.spans.at(-1);
    return span === undefined ? this.start + 1 : span.start + span.count;
  }

  /** The position after the last item. */
  get end(): number {
    return this.tailStart + this.resident.length - 1;
  }

  push(item: T): void {
    this.resident.push(item);
  }

  replaceFirst(item: T): void {
    this.resident[0] = item;
  }

  at(position: number): T | undefined {
    const { start, tailStart, spans, read } = this;
    if (position <= start) return position === start ? this.first : undefined;
    if (position >= tailStart) return this.resident[position - tailStart + 1];
    const span = spans[this.spanNumberOf(position)];
    const within = position - span.start;
    const page = pagesOf(read, span)[Math.floor(within / span.pageItems)];
    return itemsOf(read, this.kind, span, page)[within % span.pageItems];
  }

  slice(from = this.start, to = this.end): T[] {
    return Array.from({ length: to - from }, (_, at) => this.at(from + at)!);
  }

  /** Returns the position of the first item that passes, or the end. All later items must pass too. */
  search(test: Test): number {
    const { kind, resident, spans, read } = this;
    if (resident.length === 0 || test(kind.boundsOf(resident[0]))) return this.start;
    const span = spans.at(binarySearch(0, spans.length, (at) => test(spans[at].bounds)));
    if (span === undefined) return this.searchTail(test);
    const pages = pagesOf(read, span);
    const number = binarySearch(0, pages.length, (at) => test(pages[at].bounds));
    const items = itemsOf(read, kind, span, pages[number]);
    const within = binarySearch(0, items.length, (at) => test(kind.boundsOf(items[at])));
    return span.start + number * span.pageItems + within;
  }

  /** Like {@link search}, but it returns at least {@link tailStart}, and so reads no file. */
  searchTail(test: Test): number {
    const { kind, resident } = this;
    const passes = (at: number) => test(kind.boundsOf(resident[at]));
    return this.tailStart - 1 + binarySearch(1, Math.max(1, resident.length), passes);
  }

  /** Returns the first position from `from` on whose item passes, or the end. */
  find(test: Test, from: number): number {
    const { end } = this;
    for (let position = Math.max(from, this.start); position < end;) {
      const stretch = this.stretchAt(position, ({ bounds }) => !test(bounds));
      if (test(stretch.bounds)) return position;
      position = stretch.to;
    }
    return end;
  }

  /** Returns the last position whose item passes, or the position before the start. */
  findLast(test: Test): number {
    for (let position = this.end - 1; position >= this.start;) {
      const stretch = this.stretchAt(position, ({ bounds }) => !test(bounds));
      if (test(stretch.bounds)) return position;
      position = stretch.from - 1;
    }
    return this.start - 1;
  }

  /** Returns the bounds of the items in a range. Those of the whole list need no file. */
  boundsOf(from = this.start, to = this.end): Bounds {
    let bounds = NO_BOUNDS;
    const isInside = (stretch: Stretch) =>
      stretch.isExact && stretch.from >= from && stretch.to <= to;
    for (let position = from; position < to;) {
      const stretch = this.stretchAt(position, isInside);
      bounds = union(bounds, stretch.bounds);
      position = stretch.to;
    }
    return bounds;
  }

  /** Returns the file or else the page around a position if it `suffices`, or else the single item. */
  private stretchAt(position: number, suffices: (stretch: Stretch) => boolean): Stretch {
    const second = this.start + 1;
    if (position >= second && position < this.tailStart) {
      const span = this.spans[this.spanNumberOf(position)];
      const { start, count, pageItems, bounds } = span;
      const file = { from: Math.max(start, second), to: start + count, bounds, isExact: true };
      if (suffices(file)) return file;
      const number = Math.floor((position - start) / pageItems);
      const from = start + number * pageItems;
      const page = {
        from: Math.max(from, second),
        to: Math.min(from + pageItems, file.to),
        bounds: pagesOf(this.read, span)[number].bounds,
        isExact: from >= second,
      };
      if (suffices(page)) return page;
    }
    const bounds = this.kind.boundsOf(this.at(position)!);
    return { from: position, to: position + 1, bounds, isExact: true };
  }

  private spanNumberOf(position: number): number {
    const { spans } = this;
    return binarySearch(0, spans.length, (at) => spans[at].start + spans[at].count > position);
  }

  /** Drops the items before a position, which must not be beyond the end. */
  dropBefore(position: number): void {
    if (position <= this.start) return;
    const { tailStart } = this;
    const spans = this.spans.slice(this.spanNumberOf(position + 1));
    if (spans.length > 0) {
      const bounds = this.boundsOf(position + 1, spans[0].start + spans[0].count);
      spans[0] = { ...spans[0], bounds };
    }
    if (position < tailStart) this.resident[0] = this.at(position)!;
    else this.resident = this.resident.slice(position - tailStart + 1);
    [this.start, this.spans] = [position, spans];
  }

  /** Releases the items that are now in a file, unless some of them have been dropped meanwhile. */
  release(span: Span): void {
    if (span.start !== this.tailStart) return;
    assert(span.start + span.count < this.end, "the last item stays in memory");
    this.resident.splice(1, span.count);
    this.spans.push(span);
  }

  /** Encodes what is in memory. */
  store(): Packable {
    const { start, spans, kind } = this;
    return storedList.encode({ start, spans, resident: kind.encode(this.resident) });
  }

  /** Replaces the items with the result of `store`. Throws `malformed`. */
  restore(packed: Packable): void {
    const { start, spans, resident } = storedList.decode(packed, "history");
    [this.start, this.spans, this.resident] = [start, [...spans], [...this.kind.decode(resident)]];
  }
}

/** The items of a file or of a page, or a single item. */
interface Stretch {
  readonly from: number;
  readonly to: number;
  readonly bounds: Bounds;
  /** Whether the bounds cover no other items. */
  readonly isExact: boolean;
}
