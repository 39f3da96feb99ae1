/**
 * PURE. This module decides how much a client may have in flight for one partition. No fixed amount
 * suits both a fast link and a thin one, on which the attempts would queue until they time out.
 *
 * The window has one rule for a response and one for a failure, which keep these invariants:
 *
 * - It stays between `MIN_WINDOW` and `MAX_WINDOW`, and at most doubles in a round trip.
 * - After a response, it exceeds `BASE_WINDOW` only by what the path has carried in `TARGET_MS`.
 * - Responses restore `BASE_WINDOW` however slow they are, because a slow disk raises the latency
 *   without any queue, and needs many appends to share each sync.
 * - Only slow attempts with an unknown outcome take it below `BASE_WINDOW`.
 */

import type { TrilogError } from "../../base/errors.ts";

const MIN_WINDOW = 8_000;
const BASE_WINDOW = 128_000;
const MAX_WINDOW = 8_000_000;
/** The latency to which a backlog fills the path. It is a third of an attempt's timeout. */
const TARGET_MS = 1_000;
/** An attempt that fails sooner has met a lost connection or leader, and says nothing about load. */
const SLOW_FAILURE_MS = 500;
const MIN_REQUEST_COST = 500;
const MIN_ENTRY_COST = 256;

/** Returns the part of a window that a request takes. Small ones cost more than their bytes. */
export function costOf({ bytes, entries }: { bytes: number; entries: number }): number {
  return Math.max(bytes, entries * MIN_ENTRY_COST, MIN_REQUEST_COST);
}

export interface Attempt {
  readonly cost: number;
  /** The cost of all requests that were in flight when it began, including its own. */
  readonly load: number;
  readonly tookMs: number;
}

export class Congestion {
  /** No further request starts while the cost of those in flight is at least this. */
  window: number = BASE_WINDOW;

  recordResponse({ cost, load, tookMs }: Attempt): void {
    const carried = Math.max(BASE_WINDOW, load * TARGET_MS / tookMs);
    this.window = Math.min(this.window + cost, carried, MAX_WINDOW);
  }

  /** The load may have blocked the leader, and would then block the server that is tried next too. */
  recordFailure({ load, tookMs }: Attempt, error: Pick<TrilogError, "outcomeUnknown">): void {
    if (!error.outcomeUnknown || tookMs < SLOW_FAILURE_MS) return;
    this.window = Math.max(MIN_WINDOW, Math.min(this.window, load / 2));
  }
}
