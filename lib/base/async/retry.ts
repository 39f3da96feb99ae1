/**
 * This module retries a request until it succeeds, is refused or times out. It also tracks whether
 * the outcome is known. Once any attempt may have taken effect, the outcome stays uncertain
 * regardless of later failures.
 */

import { type Clock, sleep } from "../time/clock.ts";
import { toTrilogError, TrilogError } from "../errors.ts";
import { errorReason } from "./failures.ts";
import { phrase, sentence } from "../text/sentence.ts";

/**
 * A timer that is a little late must not hide the error of the previous attempt. After a longer
 * delay this process has stalled, and the caller may have given up.
 */
export const MAX_OVERDUE_MS = 100;

/** The result of a series of attempts. */
export type RetryResult<T> =
  | { readonly kind: "answered"; readonly response: T }
  /** The error is final, so another attempt would not help. */
  | { readonly kind: "refused"; readonly error: TrilogError }
  /**
   * No time is left for another attempt. `error` is null if there was no time even for the first.
   */
  | { readonly kind: "expired"; readonly error: TrilogError | null };

export class Retry {
  /** Whether an attempt that failed may have had an effect. */
  mayHaveHappened = false;

  /**
   * `deadlineMs` is the monotonic time after which no attempt starts. An attempt is skipped if less than
   * `minAttemptMs` remains for it.
   */
  constructor(
    private readonly clock: Clock,
    private readonly deadlineMs: number,
    private readonly minAttemptMs: number = 0,
  ) {}

  /** The milliseconds until the deadline. The value is negative after the deadline. */
  get remainingMs(): number {
    return this.deadlineMs - this.clock.monotonicMs();
  }

  /** Records a failure that `run` does not see, such as that of a request to a second server. */
  recordFailure(error: TrilogError): void {
    this.mayHaveHappened ||= error.outcomeUnknown;
  }

  /**
   * Makes attempts until one succeeds. `backoffMs` returns the delay before the next attempt, null if
   * the error is final, or `Infinity` to stop as if the deadline had passed. If `minAttemptMs` is 0,
   * the first attempt is always made. `firstAttempt` is the first attempt, if the caller has already
   * started it.
   */
  async run<T>(
    attempt: (remainingMs: number) => Promise<T>,
    backoffMs: (error: TrilogError) => number | null,
    firstAttempt?: Promise<T>,
  ): Promise<RetryResult<T>> {
    let { remainingMs } = this;
    const isLate = this.minAttemptMs > 0 && remainingMs < this.minAttemptMs;
    if (isLate && firstAttempt === undefined) return { kind: "expired", error: null };
    for (;; remainingMs = this.remainingMs, firstAttempt = undefined) {
      let error: TrilogError;
      try {
        return { kind: "answered", response: await (firstAttempt ?? attempt(remainingMs)) };
      } catch (thrown) {
        error = toTrilogError(thrown);
      }
      this.recordFailure(error);
      const delayMs = backoffMs(error);
      if (delayMs === null) return { kind: "refused", error };
      if (this.remainingMs - delayMs <= this.minAttemptMs) return { kind: "expired", error };
      await sleep(this.clock, delayMs);
    }
  }
}

/**
 * Returns the result of `work`, or rejects with the error from `timeoutError` if it takes longer than
 * `timeoutMs`.
 */
export function withTimeout<T>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<T>,
  timeoutError: () => TrilogError,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(Math.max(0, timeoutMs), () => reject(timeoutError()));
    work.then(resolve, reject).finally(() => timer.cancel());
  });
}

/** Whether `work`, which does not reject, resolves within `timeoutMs`. */
export function resolvesWithin(
  clock: Clock,
  timeoutMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(timeoutMs, () => resolve(false));
    void work.then(() => {
      timer.cancel();
      resolve(true);
    });
  });
}

/** Returns the error for a request that timed out after its last attempt failed with `error`. */
export function retriesExhaustedError(error: TrilogError, mayHaveHappened: boolean): TrilogError {
  const [code, action] = mayHaveHappened
    ? [
      "outcome_unknown",
      sentence`determine the outcome of ${phrase("this_request", "request")}`,
    ] as const
    : ["unavailable", phrase("complete_in_time", "complete request in time")] as const;
  return new TrilogError(code, sentence`Cannot ${action}: ${errorReason(error)}`, { cause: error });
}

/**
 * Returns the refusal of a full disk if repeating it has ended in `unavailable`, and otherwise `error`.
 * The producer, `client.enqueue` and the HTTP API keep that code, because programs retry on it.
 */
export function unwrapDiskFull(error: TrilogError): TrilogError {
  let last = error;
  while (last.code === "unavailable" && last.cause instanceof TrilogError) last = last.cause;
  return last.code === "disk_full" ? last : error;
}
