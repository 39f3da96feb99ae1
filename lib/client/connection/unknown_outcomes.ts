/**
 * PURE. This module decides what a refusal means after an attempt was lost. A server may refuse a
 * retry although the lost attempt has taken effect, for example because the user has lost a
 * permission in between, and a delayed attempt may arrive after the refusal. Such a refusal must not
 * tell the caller that nothing has happened.
 */

import { TrilogError } from "../../base/errors.ts";
import { retriesExhaustedError, type RetryResult } from "../../base/async/retry.ts";
import type { Method } from "../../protocol/method.ts";

type Declaration = Pick<Method<unknown, unknown>, "isRead" | "conclusive">;

/** Returns the error to report for a request that has failed. `isLost` is true if any attempt was. */
export function failureOf(
  { kind, error }: Exclude<RetryResult<unknown>, { kind: "answered" }>,
  method: Declaration,
  isLost: boolean,
): TrilogError {
  if (kind === "expired") return retriesExhaustedError(error!, isLost && !method.isRead);
  return isLost ? refusalAfterLostAttempt(error, method) : error;
}

/** Returns the error to report for a refusal of a request whose earlier attempt was lost. */
export function refusalAfterLostAttempt(error: TrilogError, method: Declaration = {}): TrilogError {
  return isConclusive(error, method) ? error : retriesExhaustedError(error, true);
}

/** Returns the refusal that {@link refusalAfterLostAttempt} has replaced, or else the error itself. */
export function underlyingRefusal(error: TrilogError): TrilogError {
  const { code, cause } = error;
  const isReplaced = code === "outcome_unknown" && cause instanceof TrilogError && !cause.retryable;
  return isReplaced ? cause : error;
}

export function isConclusive(error: TrilogError, { isRead, conclusive }: Declaration): boolean {
  if (isRead || error.outcomeUnknown || error.code === "wrong_cluster") return true;
  // As a final error, this code only means that the client was closed.
  if (error.code === "unavailable") return false;
  return conclusive === "all" || (conclusive?.includes(error.code) ?? false);
}
