/** PURE. This module limits the rate at which the jobs of a group or of a key start. */

/** Job starts are counted in time slots. One period has at most this many slots. */
const SLOTS = 100;

export interface Rate {
  readonly rateLimit: number;
  readonly ratePeriodMs: number;
}

/** A number of starts, which count until one period after the last of them. */
export interface Starts {
  readonly lastMs: number;
  readonly count: number;
}

/**
 * A token bucket that holds one period's tokens. A bucket alone would allow twice the limit within
 * one period, because jobs could use both a full bucket and its refill. It therefore also counts
 * the starts of the last period.
 */
export class RateLimit {
  /** The recent starts, oldest first. Each slot counts until one period after its last start. */
  private readonly slots: { readonly firstMs: number; lastMs: number; count: number }[] = [];
  private recentCount = 0;

  constructor(public tokens: number, private refilledMs: number) {}

  /** Returns a counter that counts some earlier starts, which are oldest first. */
  static after(starts: readonly Starts[], tokens: number, nowMs: number): RateLimit {
    const counter = new RateLimit(tokens, nowMs);
    for (const { lastMs, count } of starts) {
      // A later start must not join this slot, because it would prolong all of its starts.
      counter.slots.push({ firstMs: -Infinity, lastMs, count });
      counter.recentCount += count;
    }
    return counter;
  }

  /** The starts that counted at the last call of {@link available}, and those since. */
  get starts(): readonly Starts[] {
    return this.slots;
  }

  /** Returns the number of jobs that may start now. */
  available({ rateLimit, ratePeriodMs }: Rate, nowMs: number): number {
    const refill = (nowMs - this.refilledMs) * rateLimit / ratePeriodMs;
    this.tokens = Math.min(rateLimit, this.tokens + refill);
    this.refilledMs = nowMs;
    while (this.slots.length > 0 && this.slots[0].lastMs + ratePeriodMs <= nowMs) {
      this.recentCount -= this.slots.shift()!.count;
    }
    return Math.max(0, Math.min(Math.floor(this.tokens), rateLimit - this.recentCount));
  }

  /** Records that jobs have started. */
  spend({ ratePeriodMs }: Rate, count: number, nowMs: number): void {
    this.tokens -= count;
    this.recentCount += count;
    const last = this.slots.at(-1);
    if (last !== undefined && nowMs - last.firstMs < ratePeriodMs / SLOTS) {
      last.lastMs = nowMs;
      last.count += count;
    } else this.slots.push({ firstMs: nowMs, lastMs: nowMs, count });
  }

  /** Returns how long to wait, after `available` has returned 0, before it may return more. */
  waitMs({ rateLimit, ratePeriodMs }: Rate, nowMs: number): number {
    const refillMs = (1 - this.tokens) * ratePeriodMs / rateLimit;
    const slotMs = this.recentCount < rateLimit ? 0 : this.slots[0].lastMs + ratePeriodMs - nowMs;
    return Math.max(1, Math.ceil(refillMs), Math.ceil(slotMs));
  }
}
