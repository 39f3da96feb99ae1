/**
 * This module encodes the content of a history file, and reads it through a cache. The content is
 * a sequence of "pages" of items, followed by a directory with the bounds and the position of each.
 */

import { crc32 } from "node:zlib";
import { RecentMap } from "../../base/collections/lru.ts";
import { concatBytes } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { pack, type Packable, unpack } from "../../base/encoding/msgpack.ts";
import { historyFile } from "../../base/encoding/history_references.ts";

const bounds = t.record({
  /** The highest key. Keys never decrease along a list. */
  key: t.whole,
  /** A minimum, a maximum and a sum, whose meanings depend on the kind of item. */
  low: t.whole,
  high: t.whole,
  sum: t.whole,
});
/** A summary of consecutive items, with which a search skips them unread. */
export type Bounds = t.Decoded<typeof bounds>;

export const NO_BOUNDS: Bounds = { key: 0, low: Infinity, high: 0, sum: 0 };

export function union(left: Bounds, right: Bounds): Bounds {
  return {
    key: Math.max(left.key, right.key),
    low: Math.min(left.low, right.low),
    high: Math.max(left.high, right.high),
    sum: left.sum + right.sum,
  };
}

export interface ItemKind<T> {
  boundsOf(item: T): Bounds;
  encode(items: readonly T[]): Packable;
  decode(packed: Packable): readonly T[];
}

const page = t.record({ bounds, at: t.whole, length: t.whole });
export type Page = t.Decoded<typeof page>;
const directory = t.list(page);

export const storedSpan = t.record({
  file: historyFile,
  /** The position in its list of the file's first item, which may have been dropped. */
  start: t.whole,
  count: t.whole,
  pageItems: t.whole,
  directoryAt: t.whole,
  /** The bounds of the items that come after the first item of the list. */
  bounds,
});
/** What memory keeps of the items in one file. */
export type Span = t.Decoded<typeof storedSpan>;

/** Encodes items that the checkpoint at `index` holds. */
export function encodeSpan<T>(
  kind: ItemKind<T>,
  items: readonly T[],
  { index, start, pageItems }: { index: number; start: number; pageItems: number },
): { span: Span; content: Uint8Array } {
  const parts: Uint8Array[] = [];
  const pages: Page[] = [];
  let at = 0;
  for (let from = 0; from < items.length; from += pageItems) {
    const ofPage = items.slice(from, from + pageItems);
    const bytes = pack(kind.encode(ofPage));
    parts.push(bytes);
    pages.push({ bounds: ofPage.map(kind.boundsOf).reduce(union), at, length: bytes.length });
    at += bytes.length;
  }
  const content = concatBytes([...parts, pack(directory.encode(pages))]);
  const file = { index, checksum: crc32(content), size: content.length };
  const bounds = pages.map((page) => page.bounds).reduce(union);
  const span = { file, start, count: items.length, pageItems, directoryAt: at, bounds };
  return { span, content };
}

export type ReadSpan = (span: Span, offset: number, length: number) => Uint8Array;

/**
 * The decoded pages and directories of all partitions, by the object that describes them. Each takes
 * up to about 30 KB.
 */
const cache = new RecentMap<object, readonly unknown[]>(128);

function throughCache<T>(key: object, load: () => readonly T[]): readonly T[] {
  const items = cache.get(key) as readonly T[] | undefined ?? load();
  cache.set(key, items);
  return items;
}

export function pagesOf(read: ReadSpan, span: Span): readonly Page[] {
  const { file, directoryAt: at } = span;
  const load = () => directory.decode(unpack(read(span, at, file.size - at)), "history directory");
  return throughCache(file, load);
}

export function itemsOf<T>(
  read: ReadSpan,
  kind: ItemKind<T>,
  span: Span,
  page: Page,
): readonly T[] {
  return throughCache(page, () => kind.decode(unpack(read(span, page.at, page.length))));
}
