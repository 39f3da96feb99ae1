/**
 * PURE. This module adapts the timing of a partition's appends to their latency. An attempt that
 * times out still occupies the link and the server, so repeating it at a fixed interval would keep
 * them full.
 */

import type { BackoffRange } from "../../base/async/backoff.ts";
import type { TrilogError } from "../../base/errors.ts";

/** It limits the wait for a leader that died without closing its connections. */
export const ATTEMPT_TIMEOUT_MS = 3_000;
const MAX_ATTEMPT_TIMEOUT_MS = 12_000;
/** A change of leader ends an attempt with the same code as a timeout, but sooner than this. */
const MIN_TIMED_OUT_MS = 2_500;
/** An append needs time for this many attempts like the recent ones. */
const RESERVED_ATTEMPTS = 4;

/** The delays after a failure for which {@link needsBackoff} holds. */
export const CONGESTION_BACKOFF: BackoffRange = { firstMs: 50, longestMs: 1_000 };

export function needsBackoff({ code }: Pick<TrilogError, "code">, tookMs: number): boolean {
  return code === "overloaded" || (code === "deadline_exceeded" && tookMs > MIN_TIMED_OUT_MS);
}

export class AttemptTimes {
  /** The duration of recent attempts. It rises at once, and falls gradually. */
  private recentMs = 0;

  /** The timeout of the next attempt. */
  get timeoutMs(): number {
    return Math.min(MAX_ATTEMPT_TIMEOUT_MS, Math.max(ATTEMPT_TIMEOUT_MS, 2 * this.recentMs));
  }

  /** Whether an append that has waited would probably get no response before its deadline. */
  isTooLate({ remainingMs, timeoutMs }: { remainingMs: number; timeoutMs: number }): boolean {
    return remainingMs <
      Math.min(RESERVED_ATTEMPTS * this.recentMs, timeoutMs / 2, ATTEMPT_TIMEOUT_MS);
  }

  record(tookMs: number): void {
    this.recentMs = Math.max(tookMs, (tookMs + this.recentMs) / 2);
  }
}
