/**
 * This module implements a queue without duplicates, for long-lived objects that enter and leave it
 * often. A `Set` replaces its table whenever it empties, and V8 puts each new table of an old set into
 * the old generation, where only a full collection frees it.
 */

interface Link<Item> {
  readonly item: Item;
  isQueued: boolean;
  previous: Link<Item> | null;
  next: Link<Item> | null;
}

export class UniqueQueue<Item extends object> {
  /** An item keeps its link after it has left, so that its return allocates nothing. */
  private readonly links = new WeakMap<Item, Link<Item>>();
  private first: Link<Item> | null = null;
  private last: Link<Item> | null = null;
  private count = 0;

  get size(): number {
    return this.count;
  }

  has(item: Item): boolean {
    return this.links.get(item)?.isQueued ?? false;
  }

  /** An item that is queued already keeps its place. */
  add(item: Item): void {
    let link = this.links.get(item);
    if (link === undefined) {
      link = { item, isQueued: false, previous: null, next: null };
      this.links.set(item, link);
    }
    if (link.isQueued) return;
    link.isQueued = true;
    link.previous = this.last;
    if (this.last === null) this.first = link;
    else this.last.next = link;
    this.last = link;
    this.count += 1;
  }

  /** Returns whether the item was queued. */
  delete(item: Item): boolean {
    const link = this.links.get(item);
    if (!link?.isQueued) return false;
    const { previous, next } = link;
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
    link.previous = link.next = null;
    link.isQueued = false;
    this.count -= 1;
    return true;
  }

  /** Removes and returns the oldest item, or null if there is none. */
  shift(): Item | null {
    if (this.first === null) return null;
    const { item } = this.first;
    this.delete(item);
    return item;
  }
}
