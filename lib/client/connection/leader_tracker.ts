/**
 * PURE. This module chooses which of several servers to try as the leader. It prefers the last one
 * that succeeded or the one that a leader hint named, and otherwise tries each in order. It sends
 * no requests itself. The client uses one tracker for the managers and one per partition.
 */

import { assert } from "../../base/assert.ts";
import type { ErrorCode, TrilogError } from "../../base/errors.ts";
import type { Random } from "../../base/prng.ts";
import { Backoff, type BackoffRange } from "../../base/async/backoff.ts";

/** The range of retry delays. The first delays are capped lower (see {@link ELECTION}). */
const RETRY_BACKOFF: BackoffRange = { firstMs: 10, longestMs: 500 };

export type RetryDecision =
  /** A retry would not help, so the error is final. */
  | { readonly kind: "give_up" }
  /** Retry at `current` after `delayMs`. `refresh` is true if the metadata may be stale. */
  | { readonly kind: "retry"; readonly delayMs: number; readonly refresh: boolean };

/**
 * The number and maximum length of the first retry delays. They are short because an election takes
 * only tens of milliseconds, or twice that after a split vote. The first `shortestRetries` delays do
 * not grow, because the delay during which an election ends is added to the failover time.
 */
const ELECTION = { retries: 18, shortestRetries: 7, longestMs: 40 };

/**
 * The number of consecutive leader hints that are followed without delay. More hints mean that the
 * servers disagree.
 */
const MAX_IMMEDIATE_HINTS = 2;

/**
 * The errors that come from the correct server and are unlikely to clear up soon, so they are not
 * retried.
 */
const NO_RETRY_CODES: ReadonlySet<ErrorCode> = new Set(["not_enough_brokers"]);

/** The errors that mean that the right server was reached but is temporarily unable to serve. */
const SAME_SERVER_CODES: ReadonlySet<ErrorCode> = new Set([
  "request_expired",
  "overloaded",
  "disk_full",
]);

export class LeaderTracker {
  /** The address to try next. A leader hint may set it to an address that is not a candidate. */
  current: string;
  /** The index of the candidate that was tried last. */
  private candidateIndex = 0;
  private readonly electionBackoff: Backoff;
  /** The number of delays taken from {@link electionBackoff} since the last success. */
  private electionRetries = 0;
  private readonly backoff: Backoff;
  private hintsInARow = 0;

  /**
   * `candidates` lists at least one address, with the most likely leader first. `followersServe` is true
   * if followers also serve requests and forward those that need the leader.
   */
  constructor(
    public candidates: readonly string[],
    random: Random,
    private readonly followersServe: boolean = false,
    retryDelays: BackoffRange = RETRY_BACKOFF,
  ) {
    assert(candidates.length > 0, "there is a candidate");
    this.electionBackoff = new Backoff(random, { ...retryDelays, longestMs: ELECTION.longestMs });
    this.backoff = new Backoff(random, retryDelays);
    this.current = candidates[0];
  }

  /** The candidate to try after `current`, or the same one if there is no other. */
  get next(): string {
    const index = this.candidates.indexOf(this.current);
    return this
      .candidates[((index < 0 ? this.candidateIndex : index) + 1) % this.candidates.length];
  }

  /**
   * Replaces the candidates. `leader` is the new leader if that is known to have changed, and null
   * otherwise.
   */
  update(candidates: readonly string[], leader: string | null): void {
    assert(candidates.length > 0, "there is a candidate");
    this.candidates = candidates;
    if (leader !== null) this.current = leader;
    else if (!candidates.includes(this.current)) this.current = candidates[0];
    this.candidateIndex = Math.max(0, candidates.indexOf(this.current));
  }

  succeeded(address: string): void {
    this.current = address;
    this.hintsInARow = 0;
    this.electionRetries = 0;
    this.electionBackoff.reset();
    this.backoff.reset();
  }

  /** Records that a request to `address` failed, and returns whether and when to retry. */
  failed(address: string, error: TrilogError): RetryDecision {
    if (!error.retryable || NO_RETRY_CODES.has(error.code)) return { kind: "give_up" };
    // If many requests are in flight, only the first failure changes the current server.
    if (address !== this.current) return { kind: "retry", delayMs: 0, refresh: false };
    this.current = this.nextAddressAfter(address, error);
    const hinted = error.leader !== undefined && error.leader !== address;
    this.hintsInARow = hinted ? this.hintsInARow + 1 : 0;
    const retriesImmediately = hinted && this.hintsInARow <= MAX_IMMEDIATE_HINTS;
    return {
      kind: "retry",
      delayMs: retriesImmediately ? 0 : this.nextDelayMs(error),
      refresh: !retriesImmediately && !SAME_SERVER_CODES.has(error.code),
    };
  }

  private nextDelayMs({ code }: TrilogError): number {
    if (SAME_SERVER_CODES.has(code) || this.electionRetries === ELECTION.retries) {
      return this.backoff.next();
    }
    if (this.electionRetries < ELECTION.shortestRetries) this.electionBackoff.reset();
    this.electionRetries += 1;
    return this.electionBackoff.next();
  }

  private nextAddressAfter(address: string, error: TrilogError): string {
    const candidateIndex = this.candidates.indexOf(address);
    if (candidateIndex >= 0) this.candidateIndex = candidateIndex;
    if (error.leader !== undefined) return error.leader;
    if (SAME_SERVER_CODES.has(error.code) && !this.followersServe) return address;
    // If a hinted address that is not a candidate fails, continue after the candidate that gave the
    // hint.
    this.candidateIndex = (this.candidateIndex + 1) % this.candidates.length;
    return this.candidates[this.candidateIndex];
  }
}
