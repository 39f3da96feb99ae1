/** PURE. This module provides maps whose entries are ordered by the time at which they were set. */

interface Link<Key, Value> {
  readonly key: Key;
  value: Value;
  older: Link<Key, Value> | null;
  newer: Link<Key, Value> | null;
}

/**
 * A map in which setting a key makes it the newest. Deleting and setting the key of a `Map` has the
 * same effect, but makes V8 rebuild a small map nearly every time.
 */
export class RecencyMap<Key, Value> {
  private readonly links = new Map<Key, Link<Key, Value>>();
  private first: Link<Key, Value> | null = null;
  private last: Link<Key, Value> | null = null;

  get size(): number {
    return this.links.size;
  }

  /** The entry that was set least recently, or null if the map is empty. */
  get oldest(): { readonly key: Key; readonly value: Value } | null {
    return this.first;
  }

  get(key: Key): Value | undefined {
    return this.links.get(key)?.value;
  }

  delete(key: Key): void {
    const link = this.links.get(key);
    if (link === undefined) return;
    this.unlink(link);
    this.links.delete(key);
  }

  set(key: Key, value: Value): void {
    let link = this.links.get(key);
    if (link === undefined) this.links.set(key, link = { key, value, older: null, newer: null });
    else this.unlink(link);
    link.value = value;
    link.older = this.last;
    link.newer = null;
    if (this.last === null) this.first = link;
    else this.last.newer = link;
    this.last = link;
  }

  /** Yields the entries, oldest first. The map must not change meanwhile. */
  *[Symbol.iterator](): IterableIterator<[Key, Value]> {
    for (let link = this.first; link !== null; link = link.newer) yield [link.key, link.value];
  }

  private unlink({ older, newer }: Link<Key, Value>): void {
    if (older === null) this.first = newer;
    else older.newer = newer;
    if (newer === null) this.last = older;
    else newer.older = older;
  }
}

/** A bounded map that evicts the entry that was set least recently. */
export class RecentMap<Key, Value> extends RecencyMap<Key, Value> {
  constructor(private readonly capacity: number) {
    super();
  }

  override set(key: Key, value: Value): void {
    super.set(key, value);
    if (this.size > this.capacity) this.delete(this.oldest!.key);
  }
}
