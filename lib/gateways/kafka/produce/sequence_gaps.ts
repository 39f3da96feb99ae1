/**
 * This module decides when an idempotent producer is told that a batch is out of order. librdkafka
 * then raises its epoch and sends all unacknowledged batches again, so an earlier batch whose
 * response was lost would be stored twice. The error is therefore withheld until the batch is known
 * to be the producer's oldest unacknowledged one. `../../../broker/DESIGN.md` gives the reasons.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { RecentMap } from "../../../base/collections/lru.ts";
import { precedes } from "../../../broker/produce/arrivals.ts";
import { type IncomingBatch, positionOf } from "./unrecorded_batches.ts";

/**
 * After this time, a retry on another connection counts too. Until then, one of the two arrivals may
 * be a delayed copy. It is the longest default request timeout, which is that of librdkafka.
 */
export const DELAYED_COPY_MS = 60_000;
/** The number of producers and partitions that are tracked. Eviction costs one more retry. */
const MAX_PRODUCERS = 16_384;
/** The number of refusals that are kept for each. It exceeds the five batches in flight. */
const MAX_REFUSALS = 16;

/** The refusal of a batch that was out of order. */
export interface GapRefusal {
  readonly sequence: number;
  /** Identifies the connection of the last attempt. */
  readonly connection: AbortSignal;
  /** The monotonic time of the first refusal since a lower sequence number arrived. */
  readonly sinceMs: number;
}

export class SequenceGaps {
  private readonly refusals = new RecentMap<string, GapRefusal[]>(MAX_PRODUCERS);

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /**
   * Must be called before any step can refuse the batch. Returns its previous refusal, unless a
   * lower sequence number has arrived since.
   */
  recordArrival(incoming: IncomingBatch): GapRefusal | undefined {
    const position = this.refusals.size === 0 ? null : positionOf(incoming);
    const refusals = position === null ? undefined : this.refusals.get(position.key);
    if (position === null || refusals === undefined) return undefined;
    const lower = refusals.filter(({ sequence }) => precedes(sequence, position.sequence));
    if (lower.length === 0) this.refusals.delete(position.key);
    else this.refusals.set(position.key, lower);
    return refusals.find(({ sequence }) => sequence === position.sequence);
  }

  /**
   * Records that a batch is out of order, and returns whether an earlier batch may still come.
   * `previous` is the result of {@link recordArrival}. Clients retry their oldest batch first, so
   * none can come if one connection has carried this batch twice with no lower one in between.
   */
  recordRefusal(incoming: IncomingBatch, previous: GapRefusal | undefined): boolean {
    const position = positionOf(incoming);
    if (position === null) return false;
    const { key, sequence } = position;
    const nowMs = this.clock.monotonicMs();
    const connection = incoming.peer.signal;
    const sinceMs = previous?.sinceMs ?? nowMs;
    const others = this.refusals.get(key)?.slice(1 - MAX_REFUSALS) ?? [];
    this.refusals.set(key, [...others, { sequence, connection, sinceMs }]);
    return previous?.connection !== connection && nowMs - sinceMs < DELAYED_COPY_MS;
  }
}
