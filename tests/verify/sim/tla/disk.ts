/**
 * This module models the possible contents of one server's disk. The published specification writes
 * each variable immediately, but here a write is durable only when its sync has completed. A
 * restart may find any prefix of the unsynced writes, the last of which may be cut off after any
 * entry.
 */

import type { Position, ReadyEvent, Restart, SpecEntry } from "./trace.ts";

type Write = Pick<ReadyEvent, "sequence" | "stored" | "snapshot" | "entries">;

interface Content {
  term: number;
  vote: string | null;
  log: SpecEntry[];
}

export class SpecDisk {
  private durable: Content = { term: 0, vote: null, log: [] };
  private writes: Write[] = [];

  /** Records a write that is not yet synced. */
  write(write: Write): void {
    this.writes.push(write);
  }

  synced(sequence: number, committed: readonly SpecEntry[]): void {
    while (this.writes.length > 0 && this.writes[0].sequence <= sequence) {
      for (const _ of states(this.durable, this.writes.shift()!, committed));
    }
  }

  /** Returns the highest index up to which `log` equals the durable log. */
  durableIndex(log: readonly SpecEntry[]): number {
    let index = Math.min(log.length, this.durable.log.length);
    while (index > 0 && this.durable.log[index - 1][0] !== log[index - 1][0]) index -= 1;
    return index;
  }

  /**
   * Returns the complete log that a restart found, or null if the disk cannot have had those
   * contents.
   */
  recover(found: Restart, committed: readonly SpecEntry[]): SpecEntry[] | null {
    const content = { ...this.durable, log: [...this.durable.log] };
    let log = logOf(content, found);
    for (const write of this.writes) {
      if (log !== null) break;
      for (const state of states(content, write, committed)) log ??= logOf(state, found);
    }
    if (log === null) return null;
    this.durable = { term: found.currentTerm, vote: found.votedFor, log: [...log] };
    this.writes = [];
    return log;
  }
}

/** Applies a write to `content`, and yields at each intermediate state. */
function* states(
  content: Content,
  { stored, snapshot, entries }: Write,
  committed: readonly SpecEntry[],
): Generator<Content> {
  if (snapshot !== undefined) content.log = adopted(content.log, snapshot, committed);
  if (stored !== undefined) [content.term, content.vote] = stored;
  yield content;
  for (const [index, term, value] of entries) {
    content.log.length = index - 1;
    content.log.push([term, value]);
    yield content;
  }
}

/**
 * Returns the log after a snapshot was installed. The snapshot replaces the entries that it covers,
 * or the whole log if the log has a different entry at its last index.
 */
export function adopted(
  log: SpecEntry[],
  [index, term]: Position,
  committed: readonly SpecEntry[],
) {
  const kept = log[index - 1]?.[0] === term;
  return [...committed.slice(0, index), ...(kept ? log.slice(index) : [])];
}

export function isSame(entry: SpecEntry | undefined, [term, value]: SpecEntry): boolean {
  return entry?.[0] === term && entry[1] === value;
}

/**
 * Returns the complete log if `content` matches the state that the restart found, and otherwise
 * null.
 */
function logOf({ term, vote, log }: Content, found: Restart): SpecEntry[] | null {
  const [baseIndex, baseTerm] = found.base;
  const same = term === found.currentTerm && vote === found.votedFor &&
    log.length === baseIndex + found.log.length &&
    (baseIndex === 0 || baseTerm === null || log[baseIndex - 1][0] === baseTerm) &&
    found.log.every((entry, at) => isSame(log[baseIndex + at], entry));
  return same ? [...log] : null;
}
