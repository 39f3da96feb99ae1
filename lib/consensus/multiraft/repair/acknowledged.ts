/**
 * This module detects a data directory that was rolled back although its start counter (the stored
 * number of times that a process has started on it) looks correct. That happens when a copy is
 * taken while the process runs and is restored before the next start.
 *
 * A "promise" is a message that guarantees durable state: an acknowledgement of entries, a vote, or
 * a leader's heartbeat, which reports the leader's own synced index because the leader's log also
 * counts towards commits. A promise is sent only after the sync. A replica that made a promise in a
 * term therefore restarts in that term or a later one, and within that term its log never ends
 * before the promised index.
 *
 * Each replica keeps in memory the highest promise that it received from each peer in each recent
 * term. It keeps several terms because a rolled-back peer may make a promise in a later term before
 * it checks its log. A "claim" is a remembered promise that is reported back to the replica that
 * made it. A replica that opens its log requests the claims and checks its log against them. A
 * claim stays true, so it may arrive late, twice, or out of order.
 *
 * Verdicts on a claim (term T, index m) for a log that was opened in term t with last index l:
 * - t < T: The log was rolled back, because promises are sent only after the sync.
 * - t = T, l < m: The log was rolled back, because a log only grows within a term.
 * - t = T, l >= m: Nothing is missing.
 * - t > T: The claim proves nothing, because a later leader may have replaced entry m.
 * - The claim is not above what this process has promised in T since it started: The claim only
 *   arrived late.
 * - The claim is not above the rejoin fence: An earlier incarnation of the replica made the promise
 *   (see rejoin_fence.ts).
 */

import type { Index, LogId, Message, ReplicaId, Term } from "../../raft/types.ts";

/** The term and the highest index of a promise. The index is 0 if the promise is only a vote. */
export type Claim = LogId;

export const NO_CLAIM: Claim = { index: 0, term: 0 };

/** The number of recent terms for which promises are remembered. */
const MAX_TERMS = 8;

/** Returns the promise that a message makes, or null if it makes none. */
export function promiseIn(message: Message): Claim | null {
  if (message.kind === "append_response") {
    return message.match === null ? null : { index: message.match, term: message.term };
  }
  if (message.kind === "heartbeat_request") {
    return message.synced === 0 ? null : { index: message.synced, term: message.term };
  }
  const vote = message.kind === "vote_response" && message.granted && !message.preVote;
  return vote ? { index: 0, term: message.requestTerm } : null;
}

function isHigher(left: Claim, right: Claim): boolean {
  return left.term > right.term || (left.term === right.term && left.index > right.index);
}

/** The highest promise of one replica in each of the last terms in which it made any. */
class Promises {
  private readonly byTerm = new Map<Term, Index>();
  /** The highest term whose promises may have been forgotten. */
  private forgottenTerm: Term = 0;

  record({ index, term }: Claim): void {
    if (term <= this.forgottenTerm) return;
    this.byTerm.set(term, Math.max(index, this.byTerm.get(term) ?? 0));
    if (this.byTerm.size <= MAX_TERMS) return;
    this.forgottenTerm = Math.min(...this.byTerm.keys());
    this.byTerm.delete(this.forgottenTerm);
  }

  /** Returns the highest index promised in a term, or null if none is remembered. */
  indexIn(term: Term): Index | null {
    return this.byTerm.get(term) ?? null;
  }

  /** Whether `claim` is known to be above all promises in its term. */
  isExceededBy({ index, term }: Claim): boolean {
    return term > this.forgottenTerm && index > (this.indexIn(term) ?? -1);
  }

  all(): Claim[] {
    return [...this.byTerm].map(([term, index]) => ({ index, term }));
  }
}

export class PromiseTracker {
  /** The promises that each peer made to this replica. */
  private readonly received = new Map<ReplicaId, Promises>();
  /** The promises that this replica has made since it was opened. */
  private readonly sentPromises = new Promises();

  constructor(
    /** The term and the last log index with which this replica was opened. */
    private readonly logAtOpen: Claim,
    /**
     * Promises up to this log position were made by an earlier incarnation of this replica (see
     * rejoin_fence.ts).
     */
    private readonly rejoinFence: LogId = NO_CLAIM,
  ) {}

  /** Records the promise, if any, in an outgoing message. */
  recordSent(message: Message): void {
    const promise = promiseIn(message);
    if (promise !== null) this.sentPromises.record(promise);
  }

  /**
   * Records a message from a peer. Returns whether it contradicts an earlier promise of that peer.
   */
  recordReceived(message: Message): boolean {
    const promise = promiseIn(message);
    if (promise !== null) {
      this.promisesOf(message.from).record(promise);
      return false;
    }
    const previous = this.received.get(message.from)?.indexIn(message.term) ?? null;
    if (previous === null) return false;
    if (message.kind === "heartbeat_response") return message.lastSynced < previous;
    return message.kind === "append_response" && message.prevIndex <= previous;
  }

  private promisesOf(peer: ReplicaId): Promises {
    let promises = this.received.get(peer);
    if (promises === undefined) this.received.set(peer, promises = new Promises());
    return promises;
  }

  /** Returns the highest promise that a peer made to this replica in each recent term. */
  claimsOf(peer: ReplicaId): Claim[] {
    return this.received.get(peer)?.all() ?? [];
  }

  /**
   * Whether this replica promised `claim` and has forgotten it, which means that its files were
   * rolled back.
   */
  isForgotten(claim: Claim): boolean {
    return isHigher(claim, this.rejoinFence) && this.sentPromises.isExceededBy(claim) &&
      isHigher(claim, this.logAtOpen);
  }
}
