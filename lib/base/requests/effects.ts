/**
 * PURE. This module defines how a method or a route declares what a late copy of its request does.
 * `DESIGN.md` defines the terms.
 */

export interface Effect {
  /** A `forwarded` request carries another one, and has the effect of that one. */
  readonly kind: "read" | "deduplicated" | "fenced" | "harmless" | "forwarded" | "unprotected";
  /** What recognises or fences a copy. For the other kinds, it says what a copy does. */
  readonly detail: string;
  /** A server drops such a request after a stall if its caller has gone. */
  readonly isAdministrative?: true;
  /** The attempts of such a request carry their send time, and an old one is refused. */
  readonly expires?: true;
  /** The handler checks the send time itself, because the limit depends on the partition. */
  readonly isAppend?: true;
  /** A coordinator stores the outcome under the request id that accompanies each attempt. */
  readonly isRecorded?: true;
}

export const READ: Effect = { kind: "read", detail: "it changes nothing" };
export const FORWARDED: Effect = { kind: "forwarded", detail: "the inner request decides" };

export function deduplicatedBy(detail: string): Effect {
  return { kind: "deduplicated", detail };
}

export function fencedBy(detail: string): Effect {
  return { kind: "fenced", detail };
}

export function harmlessBecause(detail: string): Effect {
  return { kind: "harmless", detail };
}

export function unprotected(detail: string): Effect {
  return { kind: "unprotected", detail };
}

export function administrative(effect: Effect): Effect {
  return { ...effect, isAdministrative: true, expires: true };
}

/** A table remembers the id for a limited time, so a copy must expire within that time. */
export const BY_REQUEST_ID: Effect = { ...deduplicatedBy("its request id"), expires: true };
export const APPEND: Effect = { ...BY_REQUEST_ID, isAppend: true };
export const MANAGERS_CHANGE: Effect = administrative(BY_REQUEST_ID);
export const COORDINATOR_CHANGE: Effect = { ...MANAGERS_CHANGE, isRecorded: true };
