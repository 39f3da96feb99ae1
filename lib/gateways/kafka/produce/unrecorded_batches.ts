/**
 * This module keeps a Kafka producer's batches in order while their replica is being created.
 *
 * A producer sends several batches without waiting for responses. Suppose that this broker refuses
 * the first, because it has no replica of the partition yet, and that the replica exists when the
 * second arrives. The replica has never heard of the first batch, so it would accept the second as
 * the producer's oldest. The producer would take that success for the success of both, and the
 * first batch would be lost.
 *
 * The gateway therefore remembers such refusals for each connection, and can tell that a batch has
 * an earlier one before it. `../../../broker/produce/first_batches.ts` does the same for the batches
 * that a replica has refused itself.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { limits } from "../../../base/limits.ts";
import { RecentMap } from "../../../base/collections/lru.ts";
import { ABANDONED_AFTER_MS, precedes } from "../../../broker/produce/arrivals.ts";
import { kafkaHeaderOf } from "../../../broker/produce/first_batches.ts";
import type { KafkaPeer } from "../dispatcher.ts";
import type { TopicRef } from "../cluster/topic_ids.ts";

/** The number of partitions for which one connection's refusals are kept. */
const MAX_REFUSALS = 4_096;

/** A batch of a Produce request, with its connection and its partition. */
export interface IncomingBatch {
  readonly peer: KafkaPeer;
  readonly topicRef: TopicRef;
  readonly index: number;
  readonly batch: Uint8Array;
}

interface Refusal {
  readonly sequence: number;
  readonly untilMs: number;
}

export class UnrecordedBatches {
  /** By connection, the lowest refused sequence number of each producer and partition. */
  private readonly refusals = new WeakMap<KafkaPeer, RecentMap<string, Refusal>>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  recordRefusal(incoming: IncomingBatch): void {
    const position = positionOf(incoming);
    if (position === null || this.hasEarlierBatch(incoming)) return;
    const refusals = this.refusals.get(incoming.peer) ??
      new RecentMap<string, Refusal>(MAX_REFUSALS);
    this.refusals.set(incoming.peer, refusals);
    const untilMs = this.clock.monotonicMs() + ABANDONED_AFTER_MS;
    refusals.set(position.key, { sequence: position.sequence, untilMs });
  }

  /** Returns whether an earlier batch of the same producer and partition was refused recently. */
  hasEarlierBatch(incoming: IncomingBatch): boolean {
    const refusals = this.refusals.get(incoming.peer);
    const position = refusals === undefined ? null : positionOf(incoming);
    const refusal = position === null ? undefined : refusals!.get(position.key);
    return refusal !== undefined && this.clock.monotonicMs() < refusal.untilMs &&
      precedes(refusal.sequence, position!.sequence);
  }
}

/** Returns null unless the batch is a Kafka producer's, for a topic that can exist. */
export function positionOf(
  { topicRef: { name, topicId }, index, batch }: IncomingBatch,
): { readonly key: string; readonly sequence: number } | null {
  const header = name.length > limits.nameCharacters ? null : kafkaHeaderOf(batch);
  if (header === null) return null;
  const { producerId, producerEpoch, baseSequence: sequence } = header;
  return { key: `${producerId} ${producerEpoch} ${index} ${name || topicId}`, sequence };
}
