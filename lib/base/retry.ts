/**
 * Repeats a request until it is answered, refused, or out of time, and keeps what is known of its
 * outcome: one attempt that may have had an effect makes it uncertain, whatever comes after it.
 */

import { type Clock, sleep } from "./clock.ts";
import { toTrilogError, TrilogError } from "./errors.ts";
import { stateOf } from "./failures.ts";

/** How the attempts ended. */
export type Ending<T> =
  | { readonly kind: "answered"; readonly answer: T }
  /** Another attempt would be of no use. */
  | { readonly kind: "refused"; readonly error: TrilogError }
  /** Another attempt would be too late; null: there was no time for a single one. */
  | { readonly kind: "expired"; readonly error: TrilogError | null };

export class Retry {
  /** Whether an attempt that failed may have had an effect. */
  mayHaveHappened = false;

  /**
   * `endMs`: monotonic time after which no attempt begins. `shortestMs`: an attempt with less time
   * than this is not made.
   */
  constructor(
    private readonly clock: Clock,
    private readonly endMs: number,
    private readonly shortestMs: number = 0,
  ) {}

  /** Milliseconds until the deadline; negative after it. */
  get leftMs(): number {
    return this.endMs - this.clock.monotonicMs();
  }

  /** Takes a failure into account that `run` does not see, such as that of a second server. */
  note(error: TrilogError): void {
    this.mayHaveHappened ||= error.outcomeUnknown;
  }

  /**
   * Makes one attempt after the other. `pauseMs` gives the time before the next one; null: the
   * error is final; `Infinity`: there is to be no other attempt, as at the deadline. With
   * `shortestMs` 0 there is always a first attempt. `made`: the first attempt, where the caller has
   * made it already.
   */
  async run<T>(
    attempt: (leftMs: number) => Promise<T>,
    pauseMs: (error: TrilogError) => number | null,
    made?: Promise<T>,
  ): Promise<Ending<T>> {
    let { leftMs } = this;
    const isLate = this.shortestMs > 0 && leftMs < this.shortestMs;
    if (isLate && made === undefined) return { kind: "expired", error: null };
    for (;; leftMs = this.leftMs, made = undefined) {
      let error: TrilogError;
      try {
        return { kind: "answered", answer: await (made ?? attempt(leftMs)) };
      } catch (thrown) {
        error = toTrilogError(thrown);
      }
      this.note(error);
      const pause = pauseMs(error);
      if (pause === null) return { kind: "refused", error };
      if (this.leftMs - pause <= this.shortestMs) return { kind: "expired", error };
      await sleep(this.clock, pause);
    }
  }
}

/** `work`, or the error that `late` makes when `work` takes longer than `timeoutMs`. */
export function within<T>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<T>,
  late: () => TrilogError,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(Math.max(0, timeoutMs), () => reject(late()));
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

/** The end of a request whose last attempt failed with `error` and that has no time for another. */
export function gaveUp(error: TrilogError, mayHaveHappened: boolean): TrilogError {
  const [code, act] = mayHaveHappened
    ? ["outcome_unknown", "Cannot determine the outcome of request"] as const
    : ["unavailable", "Cannot complete request in time"] as const;
  return new TrilogError(code, `${act}: ${stateOf(error)}`, { cause: error });
}

/**
 * The end of a request that was refused. That no server can be asked any more, since the client was
 * closed, leaves open what an earlier attempt has done.
 */
export function refusal(error: TrilogError, mayHaveHappened: boolean): TrilogError {
  return mayHaveHappened && error.code === "unavailable" ? gaveUp(error, true) : error;
}
