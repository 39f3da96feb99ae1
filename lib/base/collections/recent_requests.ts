/**
 * PURE. This module keeps the responses to recent requests, in log order, to deduplicate retries.
 *
 * A request is forgotten after `limits.requestMemoryMs`, measured by log timestamps. If the table
 * is full, requests older than `limits.minRequestMemoryMs` are evicted early. If none is that
 * old, a new request must be refused, because a retry of a forgotten request would be executed
 * twice.
 */

import { limits } from "../limits.ts";

export class RecentRequests<Id, Result extends { readonly timeMs: number }> {
  private readonly responses = new Map<Id, Result>();
  /**
   * The ids in insertion order, with the oldest at index `first`. A `Map` has the same order, but
   * to find its first key it must skip all deleted keys, which can be 100,000 per request.
   */
  private order: Id[] = [];
  private first = 0;

  constructor(private readonly capacity: number) {}

  get size(): number {
    return this.responses.size;
  }

  has(id: Id): boolean {
    return this.responses.has(id);
  }

  get(id: Id): Result | undefined {
    return this.responses.get(id);
  }

  /** Returns the entries, oldest first. */
  entries(): Iterable<readonly [Id, Result]> {
    return this.responses;
  }

  /** Whether there is capacity for a new request with this timestamp. */
  hasCapacity(timeMs: number): boolean {
    return this.size < this.capacity || this.oldestAgeMs(timeMs) > limits.minRequestMemoryMs;
  }

  hasCapacityFor(count: number, timeMs: number): boolean {
    const excess = this.size + count - this.capacity;
    if (excess <= 0) return true;
    const lastEvicted = this.responses.get(this.order[this.first + excess - 1]);
    return lastEvicted !== undefined && timeMs - lastEvicted.timeMs > limits.minRequestMemoryMs;
  }

  /**
   * Stores a response and evicts expired ones, except for the newest `keptCount`. The caller must
   * have checked `hasCapacity`.
   */
  remember(id: Id, response: Result, keptCount = 0): void {
    this.restore(id, response);
    const { requestMemoryMs, minRequestMemoryMs } = limits;
    while (
      this.size > keptCount &&
      this.oldestAgeMs(response.timeMs) >
        (this.size > this.capacity ? minRequestMemoryMs : requestMemoryMs)
    ) {
      this.responses.delete(this.order[this.first++]);
    }
    this.compact();
  }

  /** Whether any request is old enough to be evicted early. */
  hasEvictable(timeMs: number): boolean {
    return this.size > 0 && this.oldestAgeMs(timeMs) > limits.minRequestMemoryMs;
  }

  /** Evicts all requests that are old enough, as if the table were full. */
  evictEarly(timeMs: number): void {
    while (this.hasEvictable(timeMs)) this.responses.delete(this.order[this.first++]);
    this.compact();
  }

  /** Adds the next response from a snapshot without evicting anything. */
  restore(id: Id, response: Result): void {
    const { size } = this.responses;
    if (this.responses.set(id, response).size > size) this.order.push(id);
  }

  /** Adds `stepMs` to the timestamps from `fromMs` on. */
  postpone(fromMs: number, stepMs: number): void {
    for (const [id, response] of this.responses) {
      if (response.timeMs < fromMs) continue;
      this.responses.set(id, { ...response, timeMs: response.timeMs + stepMs });
    }
  }

  private compact(): void {
    if (this.first * 2 <= this.order.length) return;
    this.order = this.order.slice(this.first);
    this.first = 0;
  }

  private oldestAgeMs(timeMs: number): number {
    return timeMs - this.responses.get(this.order[this.first])!.timeMs;
  }
}
