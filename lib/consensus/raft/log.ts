/**
 * This module holds the core's view of the log, which consists of the terms of all entries and a
 * cache of the newest entries. Entries that are durable and applied are evicted from the cache
 * unless they are about to be sent. The host reads them from storage when a follower or this node
 * needs them.
 *
 *     base        cacheFirst              submitted      last
 *      |--- terms only ---|------- entries in memory -------|
 *              applied <= applying <= commit        (submitted may be above or below commit)
 *
 * A term run is a range of consecutive entries that have the same term.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import type { Entry, Index, InitialState, LogId, SnapshotMeta, Term, TermRun } from "./types.ts";

/**
 * The size that is counted for each entry in addition to its data, so that empty entries count too.
 */
const ENTRY_OVERHEAD_BYTES = 32;

/**
 * The number of evicted entries that may remain at the front of the cache array before the array is
 * compacted.
 */
const MAX_EVICTED_IN_CACHE = 1024;

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export class Log {
  /** The last entry of the snapshot that this log follows. */
  base: LogId;
  last: LogId;
  commit: Index;
  /** The highest index that the state machine is known to have applied. */
  applied: Index;
  /** The highest index that was passed to the state machine. */
  applying: Index;
  /** The highest index that was passed to storage, whether or not it is durable. */
  submitted: Index;
  /** The latest timestamp in the log. New entries never get an earlier one. */
  lastTimeMs: number;
  /** The term runs as `[term, first index]`, in ascending order. */
  private runs: TermRun[];
  private cache: Entry[] = [];
  /**
   * The position in `cache` of the entry with the log index `cacheFirst`. Earlier elements are
   * evicted.
   */
  private head = 0;
  cacheFirst: Index;
  cacheBytes = 0;

  constructor(initial: InitialState) {
    const { snapshot, last, hardState, termRuns, applied } = initial;
    this.base = snapshot?.last ?? { index: 0, term: 0 };
    this.last = last;
    this.submitted = last.index;
    this.cacheFirst = last.index + 1;
    this.lastTimeMs = initial.lastTimeMs;
    this.applied = Math.max(applied, this.base.index);
    this.applying = this.applied;
    this.commit = Math.max(Math.min(hardState.commit, last.index), this.applied);
    this.runs = termRuns.filter(([, first]) => first > this.base.index);
    const covering = termRuns.findLast(([, first]) => first <= this.base.index);
    const baseTerm = covering?.[0] ?? this.base.term;
    if (this.runs.length === 0 || this.runs[0][1] > this.base.index + 1) {
      this.runs.unshift([baseTerm, this.base.index + 1]);
    }
    assert(this.commit <= last.index, "a log holds everything that is committed and applied");
    assert(this.termAt(last.index) === last.term, "the term runs end with the last entry");
  }

  get firstIndex(): Index {
    return this.base.index + 1;
  }

  /**
   * Returns the term of the entry at `index`, or of the snapshot that ends there, or null if it is
   * unknown.
   */
  termAt(index: Index): Term | null {
    if (index === this.last.index) return this.last.term;
    if (index < this.base.index || index > this.last.index) return null;
    if (index === this.base.index) return this.base.term;
    return this.runs[this.runAt(index)][0];
  }

  /**
   * Returns the position in `runs` of the run that contains `index`, which must be between base and
   * last.
   */
  private runAt(index: Index): number {
    return binarySearch(1, this.runs.length, (at) => this.runs[at][1] > index) - 1;
  }

  /**
   * Whether this log contains the entry, and therefore the same prefix (log matching, paper 5.3).
   */
  matches(id: LogId): boolean {
    return this.termAt(id.index) === id.term;
  }

  /** Whether a log that ends with `other` is at least as up to date as this one (Raft paper §5.4.1). */
  isUpToDate(other: LogId): boolean {
    return other.term > this.last.term ||
      (other.term === this.last.term && other.index >= this.last.index);
  }

  /**
   * Returns the highest log id at or below `index` whose term is at most `term`. Two logs that
   * conflict above it may still match there, so each probe skips a whole term (Raft paper §5.3). If the
   * search passes the base, the result lies before the base, which means that a snapshot is needed.
   */
  lastAtMost(index: Index, term: Term): LogId {
    let at = Math.min(index, this.last.index);
    while (at > this.base.index) {
      const [runTerm, first] = this.runs[this.runAt(at)];
      if (runTerm <= term) return { index: at, term: runTerm };
      at = first - 1;
    }
    if (at === this.base.index && this.base.term <= term) return this.base;
    return { index: Math.max(0, this.base.index - 1), term: 0 };
  }

  /** Appends an entry that directly follows the last one. */
  append(entry: Entry): void {
    assert(entry.index === this.last.index + 1, "entries follow each other");
    assert(entry.term >= this.last.term, "terms never go back along a log");
    if (this.runs[this.runs.length - 1][0] !== entry.term) {
      if (this.last.index === this.base.index) this.runs.pop();
      this.runs.push([entry.term, entry.index]);
    }
    this.cache.push(entry);
    this.cacheBytes += entryBytes(entry);
    this.last = entry;
    if (entry.timeMs > this.lastTimeMs) this.lastTimeMs = entry.timeMs;
  }

  /** Drops the entries from `from` on, which conflict with the leader's (Raft paper §5.3). */
  truncate(from: Index): void {
    assert(from > this.commit, "committed entries are never removed", "committedStays");
    assert(
      from > this.base.index && from <= this.last.index,
      "the truncation point must be within the log",
    );
    const term = this.termAt(from - 1)!;
    while (this.runs.length > 1 && this.runs[this.runs.length - 1][1] >= from) this.runs.pop();
    if (this.runs[0][1] >= from) this.runs[0] = [this.base.term, this.base.index + 1];
    this.last = { index: from - 1, term };
    this.submitted = Math.min(this.submitted, from - 1);
    if (from <= this.cacheFirst) {
      this.clearCache(from);
      return;
    }
    const retainedLength = this.head + (from - this.cacheFirst);
    for (let position = retainedLength; position < this.cache.length; position += 1) {
      this.cacheBytes -= entryBytes(this.cache[position]);
    }
    this.cache.length = retainedLength;
  }

  /** Advances the commit index. It never decreases or passes the last entry. */
  commitTo(index: Index): boolean {
    const next = Math.min(index, this.last.index);
    if (next <= this.commit) return false;
    this.commit = next;
    return true;
  }

  isCached(index: Index): boolean {
    return index >= this.cacheFirst;
  }

  /** Returns a cached entry, or null if it is not in memory. */
  cached(index: Index): Entry | null {
    if (index < this.cacheFirst || index > this.last.index) return null;
    return this.cache[this.head + (index - this.cacheFirst)];
  }

  /** Returns the cached entries from `from` to `to` that fit into `maxBytes`, but at least one. */
  slice(from: Index, to: Index, maxBytes: number): Entry[] {
    const start = this.head + (from - this.cacheFirst);
    const stop = this.head + (to - this.cacheFirst) + 1;
    let end = start;
    let bytes = 0;
    while (end < stop) {
      bytes += entryBytes(this.cache[end]);
      if (bytes > maxBytes && end > start) break;
      end += 1;
    }
    return this.cache.slice(start, end);
  }

  /** Returns the entries that have not been passed to storage yet, and marks them as passed. */
  takeUnstored(): Entry[] {
    const entries = this.slice(this.submitted + 1, this.last.index, Infinity);
    this.submitted = this.last.index;
    return entries;
  }

  /**
   * Evicts entries that are durable and applied, but keeps up to `keepBytes` of those from `firstNeeded`
   * on.
   */
  evict(synced: Index, firstNeeded: Index, keepBytes: number): void {
    const limit = Math.min(synced, this.applied);
    while (
      this.cacheFirst <= limit && (this.cacheFirst < firstNeeded || this.cacheBytes > keepBytes)
    ) {
      this.dropFirst();
    }
    this.shrink();
  }

  private dropFirst(): void {
    // An idle log would otherwise keep the data of its last entry, and the buffer that holds it.
    if (this.cache[this.head] === this.last) {
      this.last = { index: this.last.index, term: this.last.term };
    }
    this.cacheBytes -= entryBytes(this.cache[this.head]);
    this.head += 1;
    this.cacheFirst += 1;
  }

  /** Compacts the cache array once more than half of it is evicted. */
  private shrink(): void {
    if (this.head < MAX_EVICTED_IN_CACHE || this.head * 2 < this.cache.length) {
      // The array must not keep evicted entries in memory until it is compacted.
      for (
        let position = this.head - 1;
        position >= 0 && this.cache[position] !== EVICTED;
        position -= 1
      ) {
        this.cache[position] = EVICTED;
      }
      return;
    }
    this.cache = this.cache.slice(this.head);
    this.head = 0;
  }

  private clearCache(first: Index): void {
    this.cache = [];
    this.head = 0;
    this.cacheBytes = 0;
    this.cacheFirst = first;
  }

  /** Moves the start of the log to just after `last`, which must be applied. */
  compact(last: LogId): void {
    assert(last.index <= this.applied, "only applied entries are compacted");
    assert(this.matches(last), "a log is compacted up to an entry that it contains");
    while (this.cacheFirst <= last.index && this.cacheFirst <= this.last.index) this.dropFirst();
    this.shrink();
    this.rebase(last);
  }

  /** Makes `base` the start of the log and forgets the terms up to it. */
  private rebase(base: LogId): void {
    while (this.runs.length > 1 && this.runs[1][1] <= base.index + 1) this.runs.shift();
    if (this.runs[0][1] <= base.index) this.runs[0] = [this.runs[0][0], base.index + 1];
    this.base = base;
  }

  /**
   * Adopts a snapshot that is newer than the commit index. The entries after it are kept if this
   * log contains the snapshot's last entry, and are otherwise discarded (paper figure 13, steps 6
   * and 7). Returns whether they were kept.
   */
  restore(meta: SnapshotMeta): boolean {
    const { last } = meta;
    assert(last.index > this.commit, "a restored snapshot must be newer than the commit index");
    const keepsSuffix = this.matches(last);
    this.commit = last.index;
    this.applied = last.index;
    this.applying = last.index;
    this.lastTimeMs = Math.max(this.lastTimeMs, meta.timeMs);
    this.submitted = Math.max(this.submitted, last.index);
    if (keepsSuffix) {
      while (this.cacheFirst <= last.index && this.cacheFirst <= this.last.index) this.dropFirst();
      this.shrink();
      this.rebase(last);
      return true;
    }
    this.clearCache(last.index + 1);
    this.runs = [[last.term, last.index + 1]];
    this.base = last;
    this.last = last;
    this.submitted = last.index;
    return false;
  }

  /** Returns the next batch of entries to apply. They must be in the cache. */
  takeCommitted(limit: Index, maxBytes: number): Entry[] {
    const entries = this.slice(this.applying + 1, limit, maxBytes);
    this.applying = entries[entries.length - 1].index;
    return entries;
  }
}

/** The placeholder for an evicted entry in the cache array. */
const EVICTED: Entry = { index: 0, term: 0, kind: 0, timeMs: 0, data: EMPTY_BYTES };
