/**
 * This module tracks what is durable on this node's disk. Every Ready that must be synced is
 * remembered until its `synced` input arrives. Only then do its entries and its vote count.
 */

import { assert } from "../../base/assert.ts";
import type { Index, ReplicaId, Term } from "./types.ts";

interface Unsynced {
  readonly sequence: number;
  /** The last log index when the Ready was taken, lowered by any later truncation. */
  last: Index;
  readonly term: Term;
  readonly vote: ReplicaId | null;
  readonly submittedMs: number;
}

export class Durability {
  /** Every entry up to this index is durable. */
  index: Index;
  term: Term;
  vote: ReplicaId | null;
  /** The time at which the newest term and vote were submitted, or null if they are durable. */
  voteSubmittedMs: number | null = null;
  private readonly unsynced: Unsynced[] = [];
  private lastSequence = 0;
  /** The time at which the disk last completed a sync, or received work after being idle. */
  private progressMs = 0;

  constructor(index: Index, term: Term, vote: ReplicaId | null) {
    this.index = index;
    this.term = term;
    this.vote = vote;
  }

  /** Whether any Ready is waiting for its `synced` input. */
  get waiting(): boolean {
    return this.unsynced.length > 0;
  }

  /** Records that a Ready with this content was submitted to the disk. */
  submit(sequence: number, last: Index, term: Term, vote: ReplicaId | null, nowMs: number): void {
    if (this.unsynced.length === 0) this.progressMs = nowMs;
    const next = { sequence, last, term, vote, submittedMs: nowMs };
    if (!hasSameVote(this.unsynced.at(-1) ?? this, next)) this.voteSubmittedMs = nowMs;
    // While the disk is full, responses wait for a sync and produce Readys that write nothing. Only
    // the last Ready of such a series needs to be remembered.
    if (isSame(this.unsynced.at(-1), next) && isSame(this.unsynced.at(-2), next)) {
      this.unsynced.pop();
    }
    this.unsynced.push(next);
    this.lastSequence = sequence;
  }

  /** Records that every Ready up to `sequence` is durable. */
  complete(sequence: number, nowMs: number): void {
    let done: Unsynced | undefined;
    while (this.unsynced.length > 0 && this.unsynced[0].sequence <= sequence) {
      done = this.unsynced.shift();
    }
    if (done === undefined) return;
    assert(sequence >= done.sequence && this.lastSequence >= done.sequence, "syncs are in order");
    this.index = Math.max(this.index, done.last);
    this.term = done.term;
    this.vote = done.vote;
    this.progressMs = nowMs;
    if (hasSameVote(this.unsynced.at(-1) ?? done, done)) this.voteSubmittedMs = null;
  }

  /** Returns the time at which an entry that is not durable yet was submitted, or null. */
  submittedMsOf(index: Index): number | null {
    let at = this.unsynced.length;
    while (at > 0 && this.unsynced[at - 1].last >= index) at -= 1;
    return this.unsynced[at]?.submittedMs ?? null;
  }

  /**
   * Records that the log was truncated after `last`. Entries beyond it no longer count, even if a
   * sync in flight writes them.
   */
  truncate(last: Index): void {
    this.index = Math.min(this.index, last);
    for (const ready of this.unsynced) ready.last = Math.min(ready.last, last);
  }

  /**
   * The time since which a sync has been outstanding without progress, or null if none is
   * outstanding.
   */
  get stalledSinceMs(): number | null {
    return this.unsynced.length === 0 ? null : this.progressMs;
  }
}

/** Whether the two Readys leave the same state on disk. */
function isSame(left: Unsynced | undefined, right: Unsynced): boolean {
  return left?.last === right.last && hasSameVote(left, right);
}

function hasSameVote(left: Pick<Unsynced, "term" | "vote">, right: Unsynced): boolean {
  return left.term === right.term && left.vote === right.vote;
}
