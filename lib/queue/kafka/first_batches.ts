/**
 * Keeps the order of a producer's first batches. A partition that does not know a Kafka client's producer
 * takes any sequence, since it may have forgotten it. So where it had to refuse a batch for a moment, it
 * would take the one that is under way behind it, and then call the repeat of the first out of order.
 */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { RecentMap } from "../../base/lru.ts";
import { NO_PRODUCER, readBatchHeader } from "../batch/batch_header.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import type { KafkaPeer } from "./dispatcher.ts";
import type { NamedTopic } from "./topic_ids.ts";

/** What was under way behind a batch has arrived by then; a client may also give the batch up. */
const MEMORY_MS = 10_000;
/** For each connection. */
const MOST_REFUSED = 1_000;

/** A batch on its way. */
export interface Sent {
  readonly peer: KafkaPeer;
  readonly named: NamedTopic;
  readonly index: number;
  readonly batch: Uint8Array;
}

interface Refused {
  readonly sequence: number;
  readonly untilMs: number;
}

export class FirstBatches {
  private readonly refused = new WeakMap<KafkaPeer, RecentMap<string, Refused>>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** The client is going to repeat this one. */
  noteRefusal(sent: Sent): void {
    const numbered = numberOf(sent);
    if (numbered === null || this.isBehind(sent.peer, numbered)) return;
    const refused = this.refused.get(sent.peer) ?? new RecentMap<string, Refused>(MOST_REFUSED);
    this.refused.set(sent.peer, refused);
    const { key, sequence } = numbered;
    refused.set(key, { sequence, untilMs: this.clock.monotonicMs() + MEMORY_MS });
  }

  /** Throws `unavailable` for a batch that would overtake a refused one. */
  requireTurn(sent: Sent, { machine, label }: ServedPartition): void {
    const refused = this.refused.get(sent.peer);
    const numbered = refused === undefined ? null : numberOf(sent);
    if (numbered === null) return;
    if (!this.isBehind(sent.peer, numbered) || machine.knowsProducer(numbered.producerId)) {
      return void refused!.delete(numbered.key);
    }
    const state = "an earlier batch of the producer was refused, and has to come first";
    throw new TrilogError("unavailable", `Cannot produce to ${label}: ${state}`);
  }

  private isBehind(peer: KafkaPeer, { key, sequence }: Numbered): boolean {
    const first = this.refused.get(peer)?.get(key);
    if (first === undefined) return false;
    return first.sequence < sequence && this.clock.monotonicMs() < first.untilMs;
  }
}

interface Numbered {
  /** Of its producer in its partition. */
  readonly key: string;
  readonly producerId: number;
  readonly sequence: number;
}

/** Null for a batch without a producer, and for what is no batch. */
function numberOf({ named: { name, topicId }, index, batch }: Sent): Numbered | null {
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
