/**
 * This module retries a client's request while that is safe and useful. Several requests of one
 * operation can share a deadline and the knowledge of whether any attempt may have taken effect.
 */

import type { Clock } from "../../base/time/clock.ts";
import { sentenceOf, TrilogError } from "../../base/errors.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { Retry } from "../../base/async/retry.ts";
import type { Text } from "../../base/text/sentence.ts";

/**
 * No attempt is made with less time than this, because its outcome would most likely be unknown.
 */
const MIN_ATTEMPT_MS = 500;
/**
 * The part of the remaining time that is reserved in case the backend (the local or remote node
 * that runs the request) responds slightly late.
 */
const GRACE_MS = 250;

/** A request with a shorter timeout than this might not be attempted at all. */
export const MIN_CALL_MS = MIN_ATTEMPT_MS + GRACE_MS;

const FIRST_DELAY_MS = 10;
const MAX_DELAY_MS = 200;

/**
 * Returns the timeout of the first attempt of a request with this total timeout, or null if there
 * is too little time.
 */
export function firstAttemptMs(timeoutMs: number): number | null {
  return timeoutMs < MIN_ATTEMPT_MS ? null : timeoutMs - GRACE_MS;
}

const INTERRUPTED = "Cannot wait for a response: the command was interrupted";

/** Rejects with `outcome_unknown` if `signal` aborts before the attempt has settled. */
export function interruptible<T>(attempt: Promise<T>, signal?: AbortSignal): Promise<T> {
  if (signal === undefined) return attempt;
  return unlessAborted(attempt.then((response) => ({ response })), signal).then((settled) => {
    if (settled === null) throw new TrilogError("outcome_unknown", INTERRUPTED);
    return settled.response;
  });
}

export class Attempts {
  /** The error of the last attempt, or null if none has failed. */
  error: TrilogError | null = null;
  private readonly retry: Retry;
  private delayMs = FIRST_DELAY_MS;

  /** `deadlineMs` is monotonic time. Aborting `signal` ends the attempts before the deadline. */
  constructor(clock: Clock, deadlineMs: number, private readonly signal?: AbortSignal) {
    this.retry = new Retry(clock, deadlineMs, MIN_ATTEMPT_MS);
  }

  /** Whether it is certain that no attempt so far has taken effect. */
  get certainlyHadNoEffect(): boolean {
    return !this.retry.mayHaveHappened;
  }

  /**
   * Retries `attempt` and returns its first result, or null on failure. `attempt` must settle
   * within the timeout that it is given. `firstAttempt` is the first attempt, if it was already started
   * (see {@link firstAttemptMs}).
   */
  async run<T>(
    attempt: (timeoutMs: number) => Promise<T>,
    firstAttempt?: Promise<T>,
  ): Promise<T | null> {
    const { signal } = this;
    const result = await this.retry.run(
      (remainingMs) => {
        if (signal?.aborted) throw new TrilogError("unavailable", INTERRUPTED);
        return interruptible(attempt(remainingMs - GRACE_MS), signal);
      },
      (error) => {
        if (!error.retryable || signal?.aborted) return null;
        const { delayMs } = this;
        this.delayMs = Math.min(delayMs * 2, MAX_DELAY_MS);
        return delayMs;
      },
      firstAttempt,
    );
    if (result.kind === "answered") return result.response;
    this.error = result.error ?? this.error;
    return null;
  }

  /** The reason why the last attempt failed. */
  get reason(): Text {
    return this.error === null ? "the deadline passed" : sentenceOf(this.error);
  }

  /** Records that the attempts so far were only reads and cannot have taken effect. */
  markReadOnly(): void {
    this.retry.mayHaveHappened = false;
  }
}
