/**
 * PURE. Retention deletes the chunks to which no record refers, but a chunk is appended before its
 * reference is committed. A hold protects it in between. The holds belong to a replica and not to one
 * of its coordinators, because an entry can still be committed after its coordinator has stopped.
 */

/** Keeps every chunk from an offset on. */
export interface Hold {
  readonly from: number;
}

export class ValueHolds {
  private readonly holds = new Set<Hold>();
  /** The holds whose references are in an entry that has failed, but may yet be committed. */
  private inDoubt: Hold[] = [];
  /** Every later append gets this offset or a higher one. */
  private knownEnd = 0;

  /** The offset from which no chunk may be deleted. */
  get floor(): number {
    return this.holds.values().reduce((lowest, { from }) => Math.min(lowest, from), Infinity);
  }

  /** Protects the chunks of all appends that begin after this call. */
  acquire(): Hold {
    const hold = { from: this.knownEnd };
    this.holds.add(hold);
    return hold;
  }

  recordEnd(offset: number): void {
    this.knownEnd = Math.max(this.knownEnd, offset);
  }

  /** Ends a hold whose reference has been applied, or will never be proposed. */
  release(hold: Hold): void {
    this.holds.delete(hold);
  }

  /** Ends a hold when the outcome of the entry with its reference is known. */
  releaseAfter(hold: Hold, entry: Promise<unknown>): void {
    entry.then(() => this.release(hold), () => this.inDoubt.push(hold));
  }

  /** Ends the holds that are in doubt. Once a later entry is committed, theirs no longer can be. */
  resolveDoubts(commitEntry: () => Promise<unknown>): void {
    if (this.inDoubt.length === 0) return;
    const entry = commitEntry();
    for (const hold of this.inDoubt.splice(0)) this.releaseAfter(hold, entry);
  }
}
