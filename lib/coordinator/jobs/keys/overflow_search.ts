/**
 * PURE. This module decides when the jobs that have found no room in the lines of a queue are
 * searched for those that could start. Without that search, keys that are at their limits and fill
 * the memory would leave the workers idle.
 */

/** A search is repeated after this time at the earliest, and later for each job that it has read. */
const PAUSE_MS = 1_000;
const PAUSE_PER_JOB_MS = 0.1;

export class OverflowSearch {
  /** Whether jobs that the search has passed may belong to a key without a line. */
  mustRepeat = false;
  /** The offset at which the search continues, or infinity if it has reached the end. */
  private from = Infinity;
  private pausedUntilMs = -Infinity;

  /** Makes the search cover the jobs from an offset on. */
  include(offset: number): void {
    this.from = Math.min(this.from, offset);
  }

  /** Returns the offset from which to read now, or infinity. */
  nextOffset(nowMs: number): number {
    if (this.from === Infinity && this.mustRepeat && nowMs >= this.pausedUntilMs) {
      this.from = 0;
      this.mustRepeat = false;
      this.pausedUntilMs = nowMs + PAUSE_MS;
    }
    return this.from;
  }

  /** Records the sorted offsets of the next read. Without any, the search has reached the end. */
  recordRead(offsets: readonly number[], nowMs: number): void {
    this.from = (offsets.at(-1) ?? Infinity) + 1;
    this.pausedUntilMs = Math.max(this.pausedUntilMs, nowMs) + offsets.length * PAUSE_PER_JOB_MS;
  }

  end(): void {
    this.from = Infinity;
    this.mustRepeat = false;
  }
}
