/**
 * PURE. Which of several servers to ask, of which one leads: the one that was right last time, the
 * one that a refusal named, else one after the other. It remembers and advises, and sends nothing.
 * Used for the managers and, once per partition, for brokers.
 */

import { assert } from "../../base/assert.ts";
import type { ErrorCode, TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import { Backoff, type PauseRange } from "../../base/backoff.ts";

/** Pauses before retries; the first ones are shorter (see {@link ELECTION}). */
const PAUSES: PauseRange = { firstMs: 10, longestMs: 500 };

export type Advice =
  /** Not to be had by asking again: the error is the answer. */
  | { readonly kind: "give_up" }
  /** Ask `current` after `delayMs`; with `refresh` the metadata may be out of date. */
  | { readonly kind: "retry"; readonly delayMs: number; readonly refresh: boolean };

/**
 * An election takes some ten milliseconds, and as long again after a split vote: the first pauses
 * are no longer than this, since a leader may be there at any moment.
 */
const ELECTION = { pauses: 12, longestMs: 40 };

/** Hints followed at once, in a row; then the servers are disagreeing and get a pause. */
const QUICK_HINTS = 2;

/** Answers of the right server, which may pass later, but not by asking it for a while. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(["not_enough_brokers"]);

/** The right server was asked, and can do nothing just now. */
const STAY: ReadonlySet<ErrorCode> = new Set(["overloaded", "disk_full"]);

export class LeaderTracker {
  /** Address to ask. A hint may name one that is not among the candidates. */
  current: string;
  /** Position of the candidate that was asked last: the next one follows it. */
  private at = 0;
  private readonly electionPauses: Backoff;
  /** How many of {@link electionPauses} there were since the last success. */
  private elections = 0;
  private readonly backoff: Backoff;
  private hintsInARow = 0;

  /**
   * `candidates`: addresses, the likeliest leader first; at least one. `anyServes`: the others do
   * what the leader does, and pass on to it what only it can do.
   */
  constructor(
    public candidates: readonly string[],
    random: Random,
    private readonly anyServes: boolean = false,
    pauses: PauseRange = PAUSES,
  ) {
    assert(candidates.length > 0, "there is a candidate");
    this.electionPauses = new Backoff(random, { ...pauses, longestMs: ELECTION.longestMs });
    this.backoff = new Backoff(random, pauses);
    this.current = candidates[0];
  }

  /** The candidate that would be asked after `current`; the same where there is no other. */
  get next(): string {
    const place = this.candidates.indexOf(this.current);
    return this.candidates[((place < 0 ? this.at : place) + 1) % this.candidates.length];
  }

  /** The servers have changed; `leader` is their leader where that is news, else null. */
  update(candidates: readonly string[], leader: string | null): void {
    assert(candidates.length > 0, "there is a candidate");
    this.candidates = candidates;
    if (leader !== null) this.current = leader;
    else if (!candidates.includes(this.current)) this.current = candidates[0];
    this.at = Math.max(0, candidates.indexOf(this.current));
  }

  succeeded(address: string): void {
    this.current = address;
    this.hintsInARow = 0;
    this.elections = 0;
    this.electionPauses.reset();
    this.backoff.reset();
  }

  /** The request to `address` failed: which server to ask next, and when. */
  failed(address: string, error: TrilogError): Advice {
    if (!error.retryable || REFUSALS.has(error.code)) return { kind: "give_up" };
    // Of many requests under way, the first failure moves the choice; the others just follow.
    if (address !== this.current) return { kind: "retry", delayMs: 0, refresh: false };
    this.current = this.successor(address, error);
    const hinted = error.leader !== undefined && error.leader !== address;
    this.hintsInARow = hinted ? this.hintsInARow + 1 : 0;
    const quick = hinted && this.hintsInARow <= QUICK_HINTS;
    return {
      kind: "retry",
      delayMs: quick ? 0 : this.nextPauseMs(error),
      refresh: !quick && !STAY.has(error.code),
    };
  }

  private nextPauseMs({ code }: TrilogError): number {
    if (STAY.has(code) || this.elections === ELECTION.pauses) return this.backoff.next();
    this.elections += 1;
    return this.electionPauses.next();
  }

  private successor(address: string, error: TrilogError): string {
    const at = this.candidates.indexOf(address);
    if (at >= 0) this.at = at;
    if (error.leader !== undefined) return error.leader;
    if (STAY.has(error.code) && !this.anyServes) return address;
    // A hint that led nowhere is no candidate: go on behind the one that gave it.
    this.at = (this.at + 1) % this.candidates.length;
    return this.candidates[this.at];
  }
}
