/**
 * This module extends the timeouts that include a sync, because a sync may take longer than an
 * election timeout. See "Slow disks" in DESIGN.md.
 */

import type { Core } from "./core.ts";

/** The limit of each extension, in election timeouts, because a sync may never end. */
const MAX_TIMEOUTS = 20;
/** A write may have to wait for earlier syncs, so equal disks need different times for it. */
const SPREAD_FACTOR = 3;

/** Returns how long to wait for a write on one disk, if another disk has needed `observedMs`. */
export function syncAllowanceMs({ options }: Core, observedMs: number): number {
  return Math.min(SPREAD_FACTOR * observedMs, MAX_TIMEOUTS * options.electionTimeoutMs);
}

/**
 * Returns the time until which this node neither starts nor supports another election, because it
 * is still syncing its term or vote for the current one. Otherwise it returns minus infinity.
 */
export function voteSyncDeadlineMs({ leader, durability, options }: Core): number {
  if (leader !== null || durability.voteSubmittedMs === null) return -Infinity;
  return durability.voteSubmittedMs + MAX_TIMEOUTS * options.electionTimeoutMs;
}
