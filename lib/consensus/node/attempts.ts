/**
 * The attempts at a client's request. It is repeated while that is safe and useful, and several
 * requests that serve one purpose share a deadline and what is known of the outcome.
 */

import type { Clock } from "../../base/clock.ts";
import type { TrilogError } from "../../base/errors.ts";
import { Retry } from "../../base/retry.ts";

/** An attempt with less time than this is not made: its outcome would most likely be unknown. */
const SHORTEST_ATTEMPT_MS = 500;
/** Of the time that is left, an attempt leaves so much for a backend that answers a little late. */
const GRACE_MS = 250;

/** A request with less time than this might not be tried at all. */
export const SHORTEST_CALL_MS = SHORTEST_ATTEMPT_MS + GRACE_MS;

const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 200;

/** The time for the first attempt at a request that has so long in all; null: too little. */
export function firstAttemptMs(timeoutMs: number): number | null {
  return timeoutMs < SHORTEST_ATTEMPT_MS ? null : timeoutMs - GRACE_MS;
}

export class Attempts {
  /** The last attempt's failure; null: none was made. */
  error: TrilogError | null = null;
  private readonly retry: Retry;
  private pauseMs = FIRST_PAUSE_MS;

  /** `deadlineMs` is monotonic time. */
  constructor(clock: Clock, deadlineMs: number) {
    this.retry = new Retry(clock, deadlineMs, SHORTEST_ATTEMPT_MS);
  }

  /** Whether no attempt so far can have had an effect. */
  get certain(): boolean {
    return !this.retry.mayHaveHappened;
  }

  /**
   * The first answer, or null. `attempt` must settle within the time that it is given. `made`: the
   * first attempt, where it was made already; see {@link firstAttemptMs}.
   */
  async run<T>(attempt: (timeoutMs: number) => Promise<T>, made?: Promise<T>): Promise<T | null> {
    const ending = await this.retry.run(
      (leftMs) => attempt(leftMs - GRACE_MS),
      (error) => {
        if (!error.retryable) return null;
        const { pauseMs } = this;
        this.pauseMs = Math.min(pauseMs * 2, LONGEST_PAUSE_MS);
        return pauseMs;
      },
      made,
    );
    if (ending.kind === "answered") return ending.answer;
    this.error = ending.error ?? this.error;
    return null;
  }

  /** Why the last attempt failed. */
  get reason(): string {
    return this.error?.message ?? "the time was up";
  }

  /** The attempts so far asked a question: they cannot have changed anything. */
  forgetDoubt(): void {
    this.retry.mayHaveHappened = false;
  }
}
