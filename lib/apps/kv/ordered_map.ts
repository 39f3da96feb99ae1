/**
 * This module provides a sorted map with cheap point-in-time views. Keys and values are stored in
 * short sorted chunks, which a view shares. A chunk that is older than the latest view is copied
 * before it is modified (copy-on-write), so a view costs only the chunks that change while it is in
 * use.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";

/** A chunk with more keys than this is split in two. */
const CHUNK_KEYS = 256;

interface Chunk<V> {
  /**
   * The map's epoch when this chunk was created. The epoch increases whenever a view is created, so
   * chunks of older epochs may be shared with a view.
   */
  readonly epoch: number;
  readonly keys: string[];
  readonly values: V[];
}

export class OrderedMap<V> {
  /** The chunks in key order. No chunk is empty. */
  private chunks: Chunk<V>[] = [];
  private epoch = 0;
  /**
   * The key that was last looked up, the index of its chunk, and its index within that chunk. They
   * are cached because a write usually follows a read of the same key.
   */
  private cachedKey: string | null = null;
  private slot = 0;
  private at = 0;

  /** The number of keys. It is counted chunk by chunk. */
  get size(): number {
    return this.chunks.reduce((sum, { keys }) => sum + keys.length, 0);
  }

  get(key: string): V | undefined {
    this.seek(key);
    const chunk = this.chunks[this.slot];
    return chunk?.keys[this.at] === key ? chunk.values[this.at] : undefined;
  }

  set(key: string, value: V): void {
    this.seek(key);
    const { slot, at } = this;
    this.cachedKey = null;
    if (slot === this.chunks.length) {
      this.chunks.push({ epoch: this.epoch, keys: [key], values: [value] });
      return;
    }
    const { keys, values } = this.writableChunk(slot);
    if (keys[at] === key) {
      values[at] = value;
      return;
    }
    keys.splice(at, 0, key);
    values.splice(at, 0, value);
    if (keys.length > CHUNK_KEYS) this.split(slot);
  }

  delete(key: string): boolean {
    this.seek(key);
    const { slot, at } = this;
    this.cachedKey = null;
    if (this.chunks[slot]?.keys[at] !== key) return false;
    const { keys, values } = this.writableChunk(slot);
    keys.splice(at, 1);
    values.splice(at, 1);
    if (keys.length === 0) this.chunks.splice(slot, 1);
    return true;
  }

  /**
   * Yields, in order, the entries whose keys start with `prefix` and sort after `after` ("" for
   * all).
   */
  *from(prefix: string, after: string): Generator<readonly [string, V], void, void> {
    const start = after >= prefix ? after : prefix;
    for (let slot = this.chunkOf(start); slot < this.chunks.length; slot += 1) {
      const { keys, values } = this.chunks[slot];
      for (let at = lowerBound(keys, start); at < keys.length; at += 1) {
        if (after !== "" && keys[at] <= after) continue;
        if (!keys[at].startsWith(prefix)) return;
        yield [keys[at], values[at]];
      }
    }
  }

  /** Returns all current entries in order. Later changes to the map do not affect the result. */
  frozen(): Iterable<readonly [string, V]> {
    this.epoch += 1;
    return entriesOf([...this.chunks]);
  }

  private seek(key: string): void {
    if (key === this.cachedKey) return;
    this.cachedKey = key;
    this.slot = this.chunkOf(key);
    this.at = this.slot === this.chunks.length ? 0 : lowerBound(this.chunks[this.slot].keys, key);
  }

  /**
   * Returns the index of the chunk for `key`, which is the last chunk whose first key is at or
   * before `key`.
   */
  private chunkOf(key: string): number {
    const { chunks } = this;
    return Math.max(0, binarySearch(0, chunks.length, (at) => chunks[at].keys[0] > key) - 1);
  }

  /** Returns the chunk at this index, copying it first if a view may share it. */
  private writableChunk(slot: number): Chunk<V> {
    const chunk = this.chunks[slot];
    if (chunk.epoch === this.epoch) return chunk;
    const { keys, values } = chunk;
    const copy = { epoch: this.epoch, keys: [...keys], values: [...values] };
    this.chunks[slot] = copy;
    return copy;
  }

  /**
   * Splits a chunk of the current epoch. If it is the last chunk of the map, most of its keys stay
   * in the lower part, which suits ascending inserts.
   */
  private split(slot: number): void {
    const { keys, values } = this.chunks[slot];
    const last = slot === this.chunks.length - 1;
    const at = last ? keys.length - CHUNK_KEYS / 8 : keys.length >>> 1;
    const upperChunk = { epoch: this.epoch, keys: keys.splice(at), values: values.splice(at) };
    this.chunks.splice(slot + 1, 0, upperChunk);
  }
}

function* entriesOf<V>(chunks: readonly Chunk<V>[]): Generator<readonly [string, V], void, void> {
  for (const { keys, values } of chunks) {
    for (let at = 0; at < keys.length; at += 1) yield [keys[at], values[at]];
  }
}

/** Returns the index of the first key at or above `key`. */
function lowerBound(keys: readonly string[], key: string): number {
  return binarySearch(0, keys.length, (at) => keys[at] >= key);
}
