/**
 * This module tracks whether a caller's messages may have been stored, and fails the caller at its
 * deadline. A sender must begin no first attempt for an append that has ended, because its caller may
 * have been told that nothing was stored.
 */

import type { TrilogError } from "../../base/errors.ts";
import { type Deadline, NO_ANSWER, obstacleOf } from "./deadline.ts";
import { refusalAfterLostAttempt } from "./unknown_outcomes.ts";

const BACKLOG = "earlier requests of this client are still waiting for the partition";

export class PendingAppend {
  hasEnded = false;
  hasSlot = false;
  /** The start of the first attempt that got no response. */
  uncertainSinceMs = Infinity;
  /** Its last failure explains the timeout of an append that has only waited. */
  sender: { readonly lastError: TrilogError | null } | null = null;
  private attemptStartMs: number | null = null;
  private lastError: TrilogError | null = null;
  private readonly unwatch: () => void;

  constructor(readonly deadline: Deadline, private readonly reject: (error: TrilogError) => void) {
    this.unwatch = deadline.watch(() => {
      const awaitsAttempt = deadline.isDefault && this.attemptStartMs !== null;
      if (!awaitsAttempt || deadline.signal?.aborted) this.giveUp();
    });
  }

  attemptStarted(nowMs: number): void {
    this.attemptStartMs = nowMs;
  }

  /** Records an attempt that has failed, or with null, one whose leader stopped before this append. */
  attemptEnded(error: TrilogError | null): void {
    if (error?.outcomeUnknown) {
      this.uncertainSinceMs = Math.min(this.uncertainSinceMs, this.attemptStartMs ?? Infinity);
    }
    this.attemptStartMs = null;
    this.lastError = error ?? this.lastError;
    if (error?.retryable !== false && this.deadline.isOver) this.giveUp();
  }

  giveUp(): void {
    if (!this.end()) return;
    const isInFlight = this.attemptStartMs !== null;
    const obstacle = this.lastError ?? this.sender?.lastError ??
      obstacleOf(isInFlight || this.hasSlot ? NO_ANSWER : BACKLOG);
    this.reject(this.deadline.error(obstacle, isInFlight || this.uncertainSinceMs < Infinity));
  }

  fail(error: TrilogError): void {
    if (!this.end()) return;
    this.reject(this.uncertainSinceMs < Infinity ? refusalAfterLostAttempt(error) : error);
  }

  /** Stops watching the deadline. Returns false if the append had already ended. */
  end(): boolean {
    if (this.hasEnded) return false;
    this.unwatch();
    return this.hasEnded = true;
  }
}
