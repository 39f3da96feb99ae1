/**
 * Recognises the retries of producers. Each batch carries (producer id, epoch, base sequence); the
 * sequences of a producer's batches follow each other without gaps, modulo 2^31. The last few
 * batches of each producer are remembered: sent again, they get their first answer.
 *
 * A producer that is not remembered begins with sequence 0, unless it is a Kafka client's.
 * Producers are forgotten by age, by the stamps of the log, and earlier where they need too many
 * bytes: first those that have sent a single batch, then the others, each time the one that is
 * silent for longest. A producer younger than `producerLeastMemoryMs` is never forgotten, because a
 * retry of its first batch would then be stored twice; where only such producers are left, a new
 * producer is refused until one is old enough. One with an open transaction is not forgotten either.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { type BatchHeader, KAFKA_PRODUCERS_FROM } from "../batch/batch_header.ts";

const rememberedBatch = t.record({
  baseSequence: t.whole,
  count: t.whole,
  baseOffset: t.whole,
  timeMs: t.whole,
});
/** A batch that took offsets. */
export type RememberedBatch = t.Decoded<typeof rememberedBatch>;

const storedProducer = t.record({
  id: t.whole,
  epoch: t.whole,
  /** Ascending by sequence (modulo 2^31), never empty, at most `limits.producerInflight`. */
  batches: t.list(rememberedBatch),
});

export const storedProducers = t.list(storedProducer);
const storedTables = t.list(storedProducers);
type Producer = Omit<t.Decoded<typeof storedProducer>, "id">;

/** What is remembered of a producer, for people. */
export interface ActiveProducer {
  readonly id: number;
  readonly epoch: number;
  readonly lastSequence: number;
  /** Stamp of its last batch. */
  readonly timeMs: number;
}

const SEQUENCES = 2 ** 31;

/** Upper bounds of what is stored for one batch and for one producer with all its batches. */
const BATCH_BYTES = 40;
const PRODUCER_BYTES = 24 + limits.producerInflight * BATCH_BYTES;
/** What the first release remembered. */
const MOST_FIRST_PRODUCERS = 4_096;
export const MOST_PRODUCERS = Math.floor(limits.partitionProducersBytes / PRODUCER_BYTES);

export class ProducerTable {
  /** Both in the order of the last accepted batch, or of the end of a transaction. */
  private single = new Map<number, Producer>();
  private continuing = new Map<number, Producer>();
  /** Those with an open transaction. */
  private held = new Map<number, Producer>();

  /**
   * `isOfFirstRelease`: decides as that did. It forgot producers by their number alone, in the order
   * of their last batches, and knew no Kafka clients; all are in `single`.
   */
  constructor(private readonly isOfFirstRelease: boolean = false) {}

  get size(): number {
    return this.single.size + this.continuing.size + this.held.size;
  }

  has(producerId: number): boolean {
    return this.producerOf(producerId) !== undefined;
  }

  /**
   * Judges a batch, stamped `timeMs`, that names a producer: null to accept it, or the batch
   * remembered of which it is a repeat. Throws `producer_fenced`, `out_of_order_sequence`, or
   * `overloaded` for a new producer without room. Changes nothing.
   */
  check(header: BatchHeader, timeMs: number): RememberedBatch | null {
    const { producerId, producerEpoch, baseSequence, count } = header;
    const producer = this.producerOf(producerId);
    if (producer !== undefined && producerEpoch < producer.epoch) {
      throw new TrilogError(
        "producer_fenced",
        `Cannot append batch of producer ${producerId}: epoch ${producerEpoch} was followed by ` +
          `epoch ${producer.epoch}`,
      );
    }
    if (producer === undefined || producerEpoch > producer.epoch) {
      const mayGoOn = producer === undefined && producerId >= KAFKA_PRODUCERS_FROM &&
        !this.isOfFirstRelease;
      if (baseSequence !== 0 && !mayGoOn) throw outOfOrder(producerId, baseSequence, 0);
      this.requireRoom(header, timeMs);
      return null;
    }
    const last = lastOf(producer);
    const expected = (last.baseSequence + last.count) % SEQUENCES;
    if (baseSequence === expected) return null;
    for (const batch of producer.batches) {
      if (batch.baseSequence === baseSequence && batch.count === count) return batch;
    }
    throw outOfOrder(producerId, baseSequence, expected);
  }

  /** Whether a remembered batch of the same epoch starts at the sequence number of this one. */
  remembersSequence({ producerId, producerEpoch, baseSequence }: BatchHeader): boolean {
    const producer = this.producerOf(producerId);
    return producer?.epoch === producerEpoch &&
      producer.batches.some((batch) => batch.baseSequence === baseSequence);
  }

  forgetProducer(producerId: number): void {
    for (const table of [this.single, this.continuing, this.held]) table.delete(producerId);
  }

  /** Remembers a batch that `check` accepted, and forgets the producers whose time is over. */
  accept(header: BatchHeader, baseOffset: number, timeMs: number): void {
    const { producerId, producerEpoch: epoch, baseSequence, count, isTransactional } = header;
    const batch: RememberedBatch = { baseSequence, count, baseOffset, timeMs };
    const known = this.producerOf(producerId);
    const isHeld = isTransactional || this.held.has(producerId);
    this.forgetProducer(producerId);
    const earlier = known?.epoch === epoch ? known.batches : [];
    const batches = [...earlier, batch].slice(-limits.producerInflight);
    const isSingle = known === undefined || this.isOfFirstRelease;
    const table = isHeld ? this.held : isSingle ? this.single : this.continuing;
    table.set(producerId, { epoch, batches });
    if (this.isOfFirstRelease) {
      this.forget(this.single, () => this.size > MOST_FIRST_PRODUCERS, timeMs);
      return;
    }
    this.forget(this.single, (age) => age > limits.producerMemoryMs, timeMs);
    this.forget(this.continuing, (age) => age > limits.producerMemoryMs, timeMs);
    const mustGo = (age: number) => this.size > MOST_PRODUCERS && isOldEnough(age);
    this.forget(this.single, mustGo, timeMs);
    this.forget(this.continuing, mustGo, timeMs);
  }

  /** Its transaction has ended. */
  release(id: number): void {
    const producer = this.held.get(id);
    if (producer === undefined) return;
    this.held.delete(id);
    this.continuing.set(id, producer);
  }

  store(): Packable {
    if (this.isOfFirstRelease) return stored(this.single);
    const held = this.held.size === 0 ? [] : [this.held];
    return [this.single, this.continuing, ...held].map((table) => stored(table));
  }

  /** Each with its last batch. */
  *list(): Iterable<ActiveProducer> {
    for (const table of [this.single, this.continuing, this.held]) {
      for (const [id, producer] of table) {
        const { baseSequence, count, timeMs } = lastOf(producer);
        const lastSequence = (baseSequence + count - 1) % SEQUENCES;
        yield { id, epoch: producer.epoch, lastSequence, timeMs };
      }
    }
  }

  /** The table that `store` described; throws `malformed`. */
  static restore(packed: Packable): ProducerTable {
    const table = new ProducerTable();
    const [single, continuing, held] = storedTables.decode(packed, "producers");
    for (const { id, ...producer } of single ?? []) table.single.set(id, producer);
    for (const { id, ...producer } of continuing ?? []) table.continuing.set(id, producer);
    for (const { id, ...producer } of held ?? []) table.held.set(id, producer);
    return table;
  }

  /** The table of a snapshot of version 1: one list. */
  static restoreFirstVersion(packed: Packable): ProducerTable {
    const table = new ProducerTable(true);
    for (const { id, ...producer } of storedProducers.decode(packed, "producers")) {
      table.single.set(id, producer);
    }
    return table;
  }

  /** This table of the first release as one that decides as today. */
  succeeded(): ProducerTable {
    const table = new ProducerTable();
    for (const [id, producer] of this.single) {
      const isSingle = producer.batches.length === 1;
      (isSingle ? table.single : table.continuing).set(id, producer);
    }
    return table;
  }

  private producerOf(id: number): Producer | undefined {
    return this.single.get(id) ?? this.continuing.get(id) ?? this.held.get(id);
  }

  /** Throws `overloaded` where the producer is new and has no room. */
  requireRoom({ producerId }: BatchHeader, timeMs: number): void {
    if (this.isOfFirstRelease) return;
    if (this.producerOf(producerId) === undefined && !this.hasRoom(timeMs)) throw full(producerId);
  }

  private hasRoom(timeMs: number): boolean {
    return this.size < MOST_PRODUCERS || [this.single, this.continuing].some((table) => {
      const oldest = table.values().next().value;
      return oldest !== undefined && isOldEnough(timeMs - lastOf(oldest).timeMs);
    });
  }

  /** Forgets from the oldest on while `mustGo` of its age holds. */
  private forget(
    table: Map<number, Producer>,
    mustGo: (ageMs: number) => boolean,
    timeMs: number,
  ): void {
    for (const [id, producer] of table) {
      if (!mustGo(timeMs - lastOf(producer).timeMs)) return;
      table.delete(id);
    }
  }
}

function stored(table: ReadonlyMap<number, Producer>): Packable {
  return storedProducers.encode([...table].map(([id, producer]) => ({ id, ...producer })));
}

function lastOf({ batches }: Producer): RememberedBatch {
  return batches[batches.length - 1];
}

function isOldEnough(ageMs: number): boolean {
  return ageMs >= limits.producerLeastMemoryMs;
}

function full(producerId: number): TrilogError {
  return new TrilogError(
    "overloaded",
    `Cannot append batch of producer ${producerId}: the partition remembers ${MOST_PRODUCERS} ` +
      `producers that sent something within ${limits.producerLeastMemoryMs / 60_000} minutes`,
  );
}

export function outOfOrder(producerId: number, sequence: number, expected: number): TrilogError {
  return new TrilogError(
    "out_of_order_sequence",
    `Cannot append batch of producer ${producerId}: sequence ${sequence} instead of ${expected}`,
  );
}
