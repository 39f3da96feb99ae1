/**
 * The most recent changes to keys are kept for watchers, which are clients that run the `watch`
 * command. Each change has a number, called its revision. Revisions are consecutive, except across a
 * gap. Both the count and the total size of the retained changes are limited. The changes are part
 * of the replicated state, so a watcher can resume at another node.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import { limits } from "../../base/limits.ts";
import { EvictedKeys } from "./evicted_keys.ts";
import type { StoredBytes } from "./stored_bytes.ts";

export type ChangeKind = "set" | "delete" | "expire";

export interface Change {
  /** The revision starts at 1 and increases with every change to any key. */
  readonly revision: number;
  readonly kind: ChangeKind;
  readonly key: string;
  /** The new value, or null if the key was deleted or expired. */
  readonly value: StoredBytes | null;
}

/**
 * A rise of the revision by `width` that changes no key. This history never had the revisions inside
 * the gap, so a watcher that names one of them has seen another history.
 */
export interface Gap {
  readonly revision: number;
  readonly kind: "gap";
  readonly width: number;
}

export class ChangeLog {
  /**
   * The changes before index `first` are evicted. They are removed from the array once they make up
   * more than half of it.
   */
  private list: (Change | Gap)[] = [];
  private first = 0;
  /**
   * The total size of all changes ever added, and the value of that total after each listed change.
   */
  private addedBytes = 0;
  private cumulativeBytes: number[] = [];
  /** The total size of all evicted changes. */
  private evictedBytes = 0;
  readonly evictedKeys = new EvictedKeys();

  /** `evictedUpTo` is the revision that precedes the oldest retained change. */
  constructor(private evictedUpTo = 0) {}

  /** With `storesEvictedKeys`, snapshots keep the keys of the changes that this one evicts. */
  add(change: Change | Gap, storesEvictedKeys: boolean): void {
    this.list.push(change);
    if (change.kind !== "gap") this.addedBytes += change.key.length + (change.value?.length ?? 0);
    this.cumulativeBytes.push(this.addedBytes);
    while (
      this.list.length - this.first > limits.watchedChanges ||
      this.addedBytes - this.evictedBytes > limits.watchedBytes
    ) {
      const evicted = this.list[this.first];
      const key = evicted.kind === "gap" ? null : evicted.key;
      this.evictedKeys.add(key, this.evictedUpTo, storesEvictedKeys);
      this.evictedUpTo = evicted.revision;
      this.evictedBytes = this.cumulativeBytes[this.first];
      this.first += 1;
    }
    if (this.first * 2 > this.list.length) {
      this.list = this.list.slice(this.first);
      this.cumulativeBytes = this.cumulativeBytes.slice(this.first);
      this.first = 0;
    }
  }

  /** Returns all retained changes, oldest first. */
  all(): readonly (Change | Gap)[] {
    return this.list.slice(this.first);
  }

  /**
   * Whether the changes after `revision` fill more than half of the capacity. A watcher that stays
   * at this revision may soon miss changes.
   */
  isNearEviction(revision: number): boolean {
    const start = this.indexAfter(revision);
    if (start === this.list.length) return false;
    if (start === null || start === this.first) return true;
    return (this.list.length - start) * 2 > limits.watchedChanges ||
      (this.addedBytes - this.cumulativeBytes[start - 1]) * 2 > limits.watchedBytes;
  }

  /**
   * Whether any change after `revision` affects a key that starts with `prefix`, or those changes
   * are not known.
   */
  affectsPrefix(prefix: string, revision: number): boolean {
    const start = this.indexAfter(revision);
    if (start === null) return true;
    for (let at = start; at < this.list.length; at += 1) {
      const change = this.list[at];
      if (change.kind !== "gap" && change.key.startsWith(prefix)) return true;
    }
    return false;
  }

  /**
   * Returns the revision of the last evicted change if that is after `revision`, and no key that
   * `matches` has changed in between. Otherwise it returns `revision`.
   */
  skipEvicted(matches: (key: string) => boolean, revision: number): number {
    const maySkip = revision < this.evictedUpTo && !this.evictedKeys.mayInclude(revision, matches);
    return maySkip ? this.evictedUpTo : revision;
  }

  /**
   * Returns the changes after `revision`, oldest first. Returns null if some of them have been
   * evicted, or if `revision` lies inside a gap.
   */
  after(revision: number): readonly (Change | Gap)[] | null {
    const start = this.indexAfter(revision);
    return start === null ? null : this.list.slice(start);
  }

  /** Returns the index at which the changes after `revision` begin, or null if they are not known. */
  private indexAfter(revision: number): number | null {
    const { list, first } = this;
    const distance = (list.at(-1)?.revision ?? this.evictedUpTo) - revision;
    if (distance <= 0) return list.length;
    // Each change takes at least one revision, so the search is short for a watcher near the end.
    const low = Math.max(first, list.length - distance);
    const start = binarySearch(low, list.length, (at) => list[at].revision > revision);
    const previous = start === first ? this.evictedUpTo : list[start - 1].revision;
    return previous === revision ? start : null;
  }
}
