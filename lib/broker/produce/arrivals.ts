/**
 * PURE. This module finds a producer's oldest unacknowledged batch from the order in which its
 * batches arrive. Clients retry their oldest batch first. A batch is therefore the oldest if it
 * arrives twice and no lower sequence number arrives in between.
 */

import { precedes } from "../../partition/producers.ts";

export { precedes };

/**
 * A refused batch holds back later ones for this long even if they are retried without it, because
 * their second arrival may be a delayed copy from another connection.
 */
export const ABANDONED_AFTER_MS = 10_000;
/** The number of arrivals that are kept. It exceeds the five batches that may be in flight. */
const MAX_ARRIVALS = 16;

export interface Arrival {
  readonly sequence: number;
  /** The replica's Raft term. An earlier batch may have gone to the leader of another term. */
  readonly term: number;
  /** The monotonic time of the arrival. */
  readonly atMs: number;
  /** Whether the batch must arrive twice, even if no lower sequence number has arrived. */
  readonly needsRetry: boolean;
}

interface RecordedArrival {
  readonly sequence: number;
  readonly term: number;
  readonly isOldest: boolean;
  abandonedAtMs: number;
}

/** The arrivals of one producer's batches at one partition. */
export class Arrivals {
  /** In ascending order of sequence number. An arrival replaces all that are not lower. */
  private recorded: RecordedArrival[] = [];
  lastAtMs = 0;

  record({ sequence, term, atMs, needsRetry }: Arrival): void {
    const isRetry = this.find(sequence)?.term === term;
    const lower = this.recorded.filter((other) => precedes(other.sequence, sequence));
    const pending = lower.filter(({ abandonedAtMs }) => atMs < abandonedAtMs);
    const isOldest = isRetry ? pending.length === 0 : !needsRetry && lower.length === 0;
    this.recorded = isOldest || lower.length === MAX_ARRIVALS ? pending : lower;
    this.lastAtMs = atMs;
    if (this.recorded.length === MAX_ARRIVALS) return;
    this.recorded.push({ sequence, term, isOldest, abandonedAtMs: atMs + ABANDONED_AFTER_MS });
  }

  isOldest(sequence: number): boolean {
    return this.find(sequence)?.isOldest ?? false;
  }

  /**
   * Records a permanent refusal. The next batch still needs one retry, because the Java client
   * splits a batch that is too large and sends its parts first.
   */
  abandon(sequence: number): void {
    const arrival = this.find(sequence);
    if (arrival !== undefined) arrival.abandonedAtMs = -Infinity;
  }

  private find(sequence: number): RecordedArrival | undefined {
    return this.recorded.find((arrival) => arrival.sequence === sequence);
  }
}
