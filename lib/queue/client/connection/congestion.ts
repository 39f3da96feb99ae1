/**
 * PURE. This module adapts the appends for one partition to a slow server or a thin link. An attempt
 * that times out still occupies both, so repeating it at a fixed interval would keep them full.
 */

import type { BackoffRange } from "../../../base/async/backoff.ts";
import type { TrilogError } from "../../../base/errors.ts";

/** It limits the wait for a leader that died without closing its connections. */
export const ATTEMPT_TIMEOUT_MS = 3_000;
const MAX_ATTEMPT_TIMEOUT_MS = 12_000;
/** The delays after a timeout or `overloaded`. */
export const CONGESTION_BACKOFF: BackoffRange = { firstMs: 50, longestMs: 1_000 };

const MIN_WINDOW_BYTES = 128 * 1024;
const FIRST_WINDOW_BYTES = 512 * 1024;
const MAX_WINDOW_BYTES = 8 * 1024 * 1024;
const MIN_WINDOW_ENTRIES = 500;
const MAX_WINDOW_ENTRIES = 1_500;
const MIN_WINDOW_REQUESTS = 16;
const MAX_WINDOW_REQUESTS = 256;
/** The window grows below the first latency, and shrinks above the second. */
const FAST_MS = 500;
const SLOW_MS = 1_500;
/** An append from a backlog needs time for this many attempts like the recent ones. */
const RESERVED_ATTEMPTS = 4;

export class Congestion {
  /** The timeout of the next attempt. */
  attemptMs = ATTEMPT_TIMEOUT_MS;
  /** No further request starts while this many bytes are in flight. */
  windowBytes = FIRST_WINDOW_BYTES;
  /** The same limit for log entries. */
  windowEntries: number = MIN_WINDOW_ENTRIES;
  /** The same limit for requests. */
  windowRequests: number = MAX_WINDOW_REQUESTS;
  /** Whether the last attempt was answered, but slowly. */
  isSlow = false;
  /** The duration of recent attempts. It rises at once, and falls gradually. */
  private recentMs = 0;

  /** Whether an append from a backlog would probably get no response before its deadline. */
  isTooLate({ remainingMs, timeoutMs }: { remainingMs: number; timeoutMs: number }): boolean {
    return remainingMs <
      Math.min(RESERVED_ATTEMPTS * this.recentMs, timeoutMs / 2, ATTEMPT_TIMEOUT_MS);
  }

  /** `bytes` were in flight when the attempt began, including its own. */
  recordLatency(tookMs: number, bytes: number): void {
    this.isSlow = tookMs >= FAST_MS;
    this.recentMs = Math.max(tookMs, (tookMs + this.recentMs) / 2);
    this.attemptMs = Math.min(MAX_ATTEMPT_TIMEOUT_MS, Math.max(ATTEMPT_TIMEOUT_MS, 2 * tookMs));
    const staysFast = this.recentMs * MAX_WINDOW_ENTRIES / MIN_WINDOW_ENTRIES < FAST_MS;
    this.windowEntries = staysFast ? MAX_WINDOW_ENTRIES : MIN_WINDOW_ENTRIES;
    // A slow answer counts too, because slow disks need many requests to share each sync.
    this.windowRequests = Math.min(MAX_WINDOW_REQUESTS, this.windowRequests + 1);
    if (tookMs < FAST_MS) {
      this.windowBytes = Math.min(MAX_WINDOW_BYTES, Math.max(this.windowBytes, 2 * bytes));
    } else if (tookMs > SLOW_MS) this.shrink(bytes);
  }

  /** Returns whether the retry must back off. A change of leader ends an attempt before its timeout. */
  recordFailure({ code, outcomeUnknown }: TrilogError, tookMs: number, bytes: number): boolean {
    const isTimeout = code === "deadline_exceeded" && tookMs > ATTEMPT_TIMEOUT_MS - FAST_MS;
    if (isTimeout) this.recordLatency(tookMs, bytes);
    // The window may have blocked the leader, and would block the server that is tried next too.
    if (outcomeUnknown && tookMs >= FAST_MS) {
      if (bytes > MIN_WINDOW_BYTES) this.shrink(bytes);
      this.windowRequests = Math.max(MIN_WINDOW_REQUESTS, this.windowRequests / 2);
    }
    this.recentMs = Math.max(tookMs, this.recentMs);
    this.isSlow = false;
    this.windowEntries = MIN_WINDOW_ENTRIES;
    return isTimeout || code === "overloaded";
  }

  private shrink(bytes: number): void {
    this.windowBytes = Math.max(MIN_WINDOW_BYTES, Math.min(this.windowBytes, bytes / 2));
  }
}
