/**
 * The keys of the changes that the change log has evicted most recently are remembered. A few large
 * values can replace the whole log between two calls of a watcher, and these keys show that the
 * watcher has missed nothing. Snapshots hold only those that were evicted from feature level 9 on,
 * because a replica that has loaded an earlier snapshot lacks the others.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import { limits } from "../../base/limits.ts";

/** The key of an evicted change, or null for a gap, and the revision that preceded the change. */
export type EvictedKey = readonly [key: string | null, previousRevision: number];

export class EvictedKeys {
  /** The keys before index `first` are forgotten, and are removed once they are the majority. */
  private keys: (string | null)[] = [];
  /** The revision that the store had before the change of each key. */
  private previousRevisions: number[] = [];
  private first = 0;
  private bytes = 0;
  /** The number of the newest keys that belong into a snapshot, unless they are forgotten. */
  private storedCount = 0;

  /** `key` is null for a gap in the revisions. */
  add(key: string | null, previousRevision: number, isStored: boolean): void {
    this.storedCount = isStored ? this.storedCount + 1 : 0;
    this.keys.push(key);
    this.previousRevisions.push(previousRevision);
    this.bytes += key?.length ?? 0;
    while (
      this.keys.length - this.first > limits.evictedKeys || this.bytes > limits.evictedKeyBytes
    ) {
      this.bytes -= this.keys[this.first]?.length ?? 0;
      this.first += 1;
    }
    if (this.first * 2 <= this.keys.length) return;
    this.keys = this.keys.slice(this.first);
    this.previousRevisions = this.previousRevisions.slice(this.first);
    this.first = 0;
  }

  /** Returns the keys that belong into a snapshot, oldest first. Later changes do not affect them. */
  stored(): Iterable<EvictedKey> {
    const start = Math.max(this.first, this.keys.length - this.storedCount);
    const previousRevisions = this.previousRevisions.slice(start);
    return this.keys.slice(start).values().map((key, at) => [key, previousRevisions[at]] as const);
  }

  /** Whether one of the keys that changed after `revision` matches, or those keys are not known. */
  mayInclude(revision: number, matches: (key: string) => boolean): boolean {
    const { keys, previousRevisions } = this;
    const start = binarySearch(this.first, keys.length, (at) => previousRevisions[at] >= revision);
    if (previousRevisions[start] !== revision) return true;
    for (let at = start; at < keys.length; at += 1) {
      const key = keys[at];
      if (key !== null && matches(key)) return true;
    }
    return false;
  }
}
