/**
 * This module preserves the order of an idempotent producer's first batches. A partition accepts
 * any sequence number from an unknown Kafka producer, because the partition may have discarded that
 * producer's state. Suppose that the first batch is refused with a temporary error while the second
 * is already in flight. The partition would accept the second batch, and then reject the retry of
 * the first as out of order. This module therefore refuses the second batch too.
 */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { RecentMap } from "../../base/lru.ts";
import { NO_PRODUCER, readBatchHeader } from "../batch/batch_header.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import type { KafkaPeer } from "./dispatcher.ts";
import type { TopicRef } from "./topic_ids.ts";

/**
 * How long a refusal is remembered. By then the batches that were in flight have arrived, and the
 * client may have abandoned the refused batch.
 */
const REFUSAL_TTL_MS = 10_000;
/** The maximum number of refusals that are remembered per connection. */
const MAX_REFUSALS = 1_000;

/** A batch from a Produce request, with its connection and destination. */
export interface IncomingBatch {
  readonly peer: KafkaPeer;
  readonly topicRef: TopicRef;
  readonly index: number;
  readonly batch: Uint8Array;
}

interface RefusedBatch {
  readonly sequence: number;
  readonly untilMs: number;
}

export class FirstBatchOrder {
  private readonly refused = new WeakMap<KafkaPeer, RecentMap<string, RefusedBatch>>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Records that a batch was refused with an error that the client will retry. */
  recordRefusal(incoming: IncomingBatch): void {
    const batchSequence = sequenceOf(incoming);
    if (batchSequence === null || this.followsRefusedBatch(incoming.peer, batchSequence)) return;
    const refused = this.refused.get(incoming.peer) ??
      new RecentMap<string, RefusedBatch>(MAX_REFUSALS);
    this.refused.set(incoming.peer, refused);
    const { key, sequence } = batchSequence;
    refused.set(key, { sequence, untilMs: this.clock.monotonicMs() + REFUSAL_TTL_MS });
  }

  /** Throws `unavailable` if the batch would overtake an earlier batch that was refused. */
  requireInOrder(incoming: IncomingBatch, partition: ServedPartition): void {
    const refused = this.refused.get(incoming.peer);
    const batchSequence = refused === undefined ? null : sequenceOf(incoming);
    if (batchSequence === null) return;
    if (
      !this.followsRefusedBatch(incoming.peer, batchSequence) ||
      partition.machine.hasProducer(batchSequence.producerId)
    ) {
      return void refused!.delete(batchSequence.key);
    }
    const reason = "an earlier batch of this producer was refused and must be retried first";
    throw new TrilogError("unavailable", `Cannot produce to ${partition.label}: ${reason}`);
  }

  private followsRefusedBatch(peer: KafkaPeer, { key, sequence }: BatchSequence): boolean {
    const first = this.refused.get(peer)?.get(key);
    if (first === undefined) return false;
    return first.sequence < sequence && this.clock.monotonicMs() < first.untilMs;
  }
}

interface BatchSequence {
  /** Identifies the producer, its epoch and the partition. */
  readonly key: string;
  readonly producerId: number;
  readonly sequence: number;
}

/**
 * Returns the producer and sequence number of a batch, or null if it has no producer id or is
 * malformed.
 */
function sequenceOf(
  { topicRef: { name, topicId }, index, batch }: IncomingBatch,
): BatchSequence | null {
  try {
    const { producerId, producerEpoch, baseSequence: sequence } = readBatchHeader(batch);
    if (producerId === NO_PRODUCER || name.length > limits.nameCharacters) return null;
    const key = `${producerId} ${producerEpoch} ${index} ${name || topicId}`;
    return { key, producerId, sequence };
  } catch (thrown) {
    if (thrown instanceof TrilogError) return null;
    throw thrown;
  }
}
