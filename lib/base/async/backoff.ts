/**
 * This module implements exponential backoff with jitter. The jitter keeps the clients of a failed
 * server from all reconnecting at the same moment.
 */

import type { Random } from "../prng.ts";

/** The range of delays. The delay starts at `firstMs` and doubles until it reaches `longestMs`. */
export interface BackoffRange {
  readonly firstMs: number;
  readonly longestMs: number;
}

export class Backoff {
  private failures = 0;

  constructor(private readonly random: Random, private readonly range: BackoffRange) {}

  /**
   * Returns the next delay in milliseconds, chosen at random between 50% and 100% of the current
   * step.
   */
  next(): number {
    const { firstMs, longestMs } = this.range;
    const step = Math.min(longestMs, firstMs * 2 ** Math.min(this.failures, 30));
    this.failures += 1;
    return step / 2 + this.random.next() * step / 2;
  }

  /** Restarts from the shortest delay. Call this after a successful attempt. */
  reset(): void {
    this.failures = 0;
  }
}
