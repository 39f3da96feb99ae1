/**
 * This module holds the log since the last snapshot and numbers its commands. Other entries, such
 * as the no-op of each new leader, have a log index but no command number.
 *
 *     log index  1      2   3   4      5
 *     entry      no-op  a   b   no-op  c
 *     number     0      1   2   2      3      (commands up to and including the index)
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import { assert } from "../../base/assert.ts";
import { type Entry, EntryKind, type Index, type LogId } from "../raft/types.ts";

/** The last entry that the snapshot contains. The log starts after it. */
export interface Base {
  readonly last: LogId;
  /** The timestamp of that entry. */
  readonly timeMs: number;
  /** The number of commands up to and including that entry. */
  readonly commands: number;
}

const START: Base = { last: { index: 0, term: 0 }, timeMs: 0, commands: 0 };

export class NumberedLog {
  base: Base = START;
  entries: Entry[] = [];
  /** The number of commands up to and including each of `entries`. */
  private counts: number[] = [];

  get last(): LogId {
    return this.entries[this.entries.length - 1] ?? this.base.last;
  }

  /** The number of commands in the whole log, including those in the snapshot. */
  get commands(): number {
    return this.counts[this.counts.length - 1] ?? this.base.commands;
  }

  /**
   * Returns the number of commands up to and including `index`, which must not be before the base.
   */
  commandsAt(index: Index): number {
    assert(
      index >= this.base.last.index && index <= this.last.index,
      "the index must be within the log",
    );
    const at = index - this.base.last.index - 1;
    return at < 0 ? this.base.commands : this.counts[at];
  }

  entryAt(index: Index): Entry | undefined {
    return this.entries[index - this.base.last.index - 1];
  }

  /** Returns the entry of the command with this number, or undefined if it is not in the log. */
  commandEntry(number: number): Entry | undefined {
    if (number <= this.base.commands) return undefined;
    return this.entries[binarySearch(0, this.counts.length, (at) => this.counts[at] >= number)];
  }

  /** Appends entries. If the first one overlaps the log, the log is truncated there. */
  append(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const at = entries[0].index - this.base.last.index - 1;
    assert(at >= 0 && at <= this.entries.length, "entries follow the log or replace its tail");
    this.entries.length = at;
    this.counts.length = at;
    let count = this.commands;
    for (const entry of entries) {
      if (entry.kind === EntryKind.command) count += 1;
      this.entries.push(entry);
      this.counts.push(count);
    }
  }

  /**
   * Moves the start of the log. Later entries are kept only if the log contains the new base entry.
   */
  rebase(base: Base): void {
    const { index, term } = base.last;
    const count = this.entryAt(index)?.term === term ? index - this.base.last.index : Infinity;
    this.entries = this.entries.slice(count);
    this.counts = this.counts.slice(count);
    this.base = base;
  }
}
