/** This module decides what accompanies each attempt of a request, and whether it may still be sent. */

import { MAX_OVERDUE_MS, type Retry } from "../../base/async/retry.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Effect } from "../../base/requests/effects.ts";
import type { Attempt, ReceivedRequest } from "../../base/requests/received_request.ts";

export class RequestAttempts {
  private count = 0;

  /** `origin` is the request on whose behalf a gateway sends this one. */
  constructor(
    private readonly effect: Effect,
    private readonly retry: Retry,
    private readonly origin: ReceivedRequest | undefined,
    private readonly id = "",
  ) {}

  /** Returns a promise if the next attempt must wait for it. Its rejection ends the request. */
  admit(): Promise<void> | null {
    const { effect, origin } = this;
    if (origin === undefined || !effect.isAdministrative) return null;
    return this.admitChange(origin).catch((thrown) => Promise.reject(finalError(thrown)));
  }

  /** Call it immediately before an attempt. It throws if that must not be sent. */
  next(isResent = false): Attempt | undefined {
    const { effect, retry, origin, id } = this;
    if (!effect.expires) return undefined;
    if (retry.remainingMs < -MAX_OVERDUE_MS) {
      throw new TrilogError("unavailable", "Cannot send request: its time has run out");
    }
    try {
      origin?.requireRecent();
    } catch (thrown) {
      throw finalError(thrown);
    }
    this.count += 1;
    // A gateway stores the outcome of a coordinator's change for the whole route.
    const isRetry = isResent || retry.mayHaveHappened ||
      (!effect.isRecorded && origin?.isRetry === true);
    return { id, isRetry, ageMs: Math.max(0, origin?.ageMs ?? 0) };
  }

  private async admitChange(origin: ReceivedRequest): Promise<void> {
    await origin.admitChange();
    if (this.count === 0 || !origin.isAbandoned()) return;
    throw new TrilogError("unavailable", "Cannot repeat request: its caller has stopped waiting");
  }
}

/** Only the gateway's own caller may send such a request again. */
function finalError(thrown: unknown): TrilogError {
  return new TrilogError("unavailable", sentenceOf(toTrilogError(thrown)), { retryable: false });
}
