/**
 * This module limits how many batches one producer has in flight across all partitions. A batch of
 * two messages costs the servers nearly as much as a batch of a hundred. When many batches are in
 * flight, partitions therefore queue up to send, and their batches grow while they wait.
 */

import type { Clock } from "../../base/time/clock.ts";

/**
 * The number of batches in flight at which further batches must wait. It is enough to keep all
 * brokers busy.
 */
const BUSY_BATCHES = 32;
/**
 * If many partitions are waiting, the limit is raised to one batch in flight per this many waiting
 * partitions. The extra batches are cheap, because a server shares one fsync among batches.
 */
const WAITERS_PER_BATCH = 4;
/**
 * With this many batches in flight, a partition's next batch lingers until its previous one is
 * acknowledged.
 */
const LOADED_BATCHES = 4;
/**
 * A batch that takes longer than this no longer counts as in flight, so that one slow broker does
 * not delay other partitions.
 */
const SLOW_MS = 200;

/** A batch in flight. */
export interface InFlightBatch {
  readonly sinceMs: number;
}

export class Pacing {
  /** The batches in flight, oldest first, without the slow ones. */
  private readonly inFlight = new Set<InFlightBatch>();
  /** The callbacks of the waiting partitions, oldest first. */
  private readonly waiting = new Set<() => void>();

  constructor(private readonly clock: Clock) {}

  /** Whether a new batch must wait until it is allowed to be sent. */
  get isBusy(): boolean {
    return this.hasInFlight(BUSY_BATCHES);
  }

  /** Whether a new batch should linger longer than normal. */
  get isLoaded(): boolean {
    return this.hasInFlight(LOADED_BATCHES);
  }

  /** Returns whether at least `count` batches are in flight, without the slow ones. */
  private hasInFlight(count: number): boolean {
    if (this.inFlight.size < count) return false;
    const slowSinceMs = this.clock.monotonicMs() - SLOW_MS;
    for (const batch of this.inFlight) {
      if (batch.sinceMs > slowSinceMs) break;
      this.inFlight.delete(batch);
    }
    return this.inFlight.size >= count;
  }

  /** Registers a callback that is called once, when fewer batches are in flight. */
  wait(send: () => void): void {
    this.waiting.add(send);
  }

  /** Cancels a {@link wait}. */
  cancelWait(send: () => void): void {
    this.waiting.delete(send);
  }

  started(): InFlightBatch {
    const batch = { sinceMs: this.clock.monotonicMs() };
    this.inFlight.add(batch);
    return batch;
  }

  ended(batch: InFlightBatch): void {
    this.inFlight.delete(batch);
    for (const send of this.waiting) {
      if (this.isBusy && this.inFlight.size >= this.waiting.size / WAITERS_PER_BATCH) return;
      this.waiting.delete(send);
      send();
    }
  }
}
