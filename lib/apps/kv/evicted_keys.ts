/**
 * This module remembers the keys of the changes that the change log has evicted most recently. A
 * few large values can replace the whole log between two calls of a watcher, and these keys show
 * that the watcher has missed nothing. They are not part of the replicated state, so a replica that
 * has loaded a snapshot starts without them.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import { limits } from "../../base/limits.ts";

export class EvictedKeys {
  /** The keys before index `first` are forgotten, and are removed once they are the majority. */
  private keys: (string | null)[] = [];
  /** The revision that the store had before the change of each key. */
  private previousRevisions: number[] = [];
  private first = 0;
  private bytes = 0;

  /** `key` is null for a gap in the revisions. */
  add(key: string | null, previousRevision: number): void {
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
