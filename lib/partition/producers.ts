/**
 * This module detects duplicate batches from idempotent producers. Each batch carries a producer
 * id, an epoch and a base sequence number. The sequence numbers of a producer's batches are
 * consecutive, modulo 2^31. The partition remembers the last few batches of each producer, and a
 * retry of one of them gets the original response.
 *
 * An unknown producer must start with sequence number 0. Kafka clients never restart their
 * sequences, so a forgotten one may resume at another number (`../broker/produce/first_batches.ts`). Producers
 * expire by age, measured in log append time. If the table reaches its size limit, producers are
 * evicted earlier: first those that have sent only one batch, then the others, and in each class
 * the one that has been inactive longest. A producer that was active within `minProducerMemoryMs`
 * is never evicted, because a retry of its first batch would then be stored twice. If only such
 * producers remain, a new producer is refused until one of them is old enough. A producer with an
 * open transaction is never evicted.
 */

import * as t from "../base/encoding/codec.ts";
import { TrilogError } from "../base/errors.ts";
import { limits } from "../base/limits.ts";
import { RecencyMap } from "../base/collections/lru.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import {
  type BatchHeader,
  FIRST_KAFKA_PRODUCER_ID,
  FIRST_SINGLE_BATCH_PRODUCER_ID,
} from "../protocol/batch/batch_header.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../base/server_limits.ts";
import { storedLogTime } from "../base/time/time_kinds.ts";
import { refusal } from "../base/refusals/refusal.ts";

const rememberedBatch = t.record({
  baseSequence: t.whole,
  count: t.whole,
  baseOffset: t.whole,
  timeMs: storedLogTime,
});
/** A batch that has received offsets. */
export type RememberedBatch = t.Decoded<typeof rememberedBatch>;

const storedProducer = t.record({
  id: t.whole,
  epoch: t.whole,
  /**
   * The last batches in ascending order of sequence number (modulo 2^31). The list is never empty,
   * and has at most `limits.producerInflight` elements.
   */
  batches: t.list(rememberedBatch),
});

export const storedProducers = t.list(storedProducer);
const storedTables = t.list(storedProducers);
export type Producer = Omit<t.Decoded<typeof storedProducer>, "id">;
/** Producers by id, ordered by their last activity. */
export type Producers = RecencyMap<number, Producer>;

/** The state of a producer, for display. */
export interface ActiveProducer {
  readonly id: number;
  readonly epoch: number;
  readonly lastSequence: number;
  /** The log append time of its last batch. */
  readonly timeMs: number;
}

export const SEQUENCE_MODULUS = 2 ** 31;

/** Upper bounds on the stored size of one batch, and of one producer with all its batches. */
const BATCH_BYTES = 40;
const PRODUCER_BYTES = 24 + limits.producerInflight * BATCH_BYTES;
export const MAX_PRODUCERS = maxProducersOf(DEFAULT_LIMITS);

export function maxProducersOf({ partitionProducersBytes }: ServerLimits): number {
  return Math.floor(partitionProducersBytes / PRODUCER_BYTES);
}

export class ProducerTable {
  /** The producers that have an open transaction. */
  private transactional = new RecencyMap<number, Producer>();
  private readonly maxProducers: number;

  /**
   * `single` holds the producers that have sent one batch, and `continuing` holds those that have
   * sent more. Both maps are ordered by the time of the last accepted batch or the end of the last
   * transaction.
   */
  constructor(
    serverLimits: ServerLimits = DEFAULT_LIMITS,
    protected readonly single = new RecencyMap<number, Producer>(),
    private readonly continuing = new RecencyMap<number, Producer>(),
  ) {
    this.maxProducers = maxProducersOf(serverLimits);
  }

  get size(): number {
    return this.single.size + this.continuing.size + this.transactional.size;
  }

  /** Returns whether a producer is unknown, or could be evicted by the log append time `timeMs`. */
  mayBeForgotten(producerId: number, timeMs: number): boolean {
    const producer = this.producerOf(producerId);
    return producer === undefined || isOldEnough(timeMs - lastBatchOf(producer).timeMs);
  }

  /** Returns whether a batch directly follows its producer's last batch. */
  isNext({ producerId, producerEpoch, baseSequence }: BatchHeader): boolean {
    const producer = this.producerOf(producerId);
    return producer?.epoch === producerEpoch && baseSequence === nextSequenceOf(producer);
  }

  /** Throws `unavailable` if an unknown Kafka producer does not start with sequence number 0. */
  requireFirstSequence(header: BatchHeader): void {
    const { producerId, baseSequence } = header;
    if (baseSequence === 0 || !isKafkaProducer(producerId)) return;
    if (this.producerOf(producerId) === undefined) throw earlierBatchFirst(header);
  }

  /**
   * Checks a batch that has a producer id and the log append time `timeMs`, without changing the
   * table. Returns null if the batch is new, or the original batch if it is a duplicate. Throws
   * `producer_fenced`, `out_of_order_sequence`, or `overloaded` if there is no capacity for a new
   * producer.
   */
  check(header: BatchHeader, timeMs: number): RememberedBatch | null {
    const { producerId, producerEpoch, baseSequence, count } = header;
    const producer = this.producerOf(producerId);
    if (producer !== undefined && producerEpoch < producer.epoch) {
      throw refusal("producer_epoch_ended", {
        producer: producerId,
        epoch: producerEpoch,
        current: producer.epoch,
      });
    }
    if (producer === undefined || producerEpoch > producer.epoch) {
      const mayResume = producer === undefined && this.mayStartAtAnySequence(producerId);
      if (baseSequence !== 0 && !mayResume) throw outOfOrder(producerId, baseSequence, 0);
      this.requireCapacity(header, timeMs);
      return null;
    }
    const expected = nextSequenceOf(producer);
    if (baseSequence === expected) return null;
    for (const batch of producer.batches) {
      if (batch.baseSequence === baseSequence && batch.count === count) return batch;
    }
    throw outOfOrder(producerId, baseSequence, expected);
  }

  /**
   * Returns whether a remembered batch of the same epoch has the same base sequence number as this
   * batch.
   */
  remembersSequence({ producerId, producerEpoch, baseSequence }: BatchHeader): boolean {
    const producer = this.producerOf(producerId);
    return producer?.epoch === producerEpoch &&
      producer.batches.some((batch) => batch.baseSequence === baseSequence);
  }

  /** Returns whether a batch of the same epoch ends before all of a full list of remembered ones. */
  precedesRemembered({ producerId, producerEpoch, baseSequence, count }: BatchHeader): boolean {
    const producer = this.producerOf(producerId);
    return producer?.epoch === producerEpoch &&
      producer.batches.length === limits.producerInflight &&
      precedes((baseSequence + count - 1) % SEQUENCE_MODULUS, producer.batches[0].baseSequence);
  }

  forgetProducer(producerId: number): void {
    this.single.delete(producerId);
    this.continuing.delete(producerId);
    this.transactional.delete(producerId);
  }

  /** Records a batch that `check` has accepted, and removes expired producers. */
  accept(header: BatchHeader, baseOffset: number, timeMs: number): void {
    const { producerId, producerEpoch: epoch, baseSequence, count, isTransactional } = header;
    const batch: RememberedBatch = { baseSequence, count, baseOffset, timeMs };
    const existing = this.producerOf(producerId);
    const inTransaction = isTransactional || this.transactional.get(producerId) !== undefined;
    const batches = existing?.epoch === epoch
      ? existing.batches.slice(1 - limits.producerInflight)
      : [];
    batches.push(batch);
    const table = inTransaction ? this.transactional : this.tableFor(existing === undefined);
    if (table.get(producerId) === undefined) this.forgetProducer(producerId);
    table.set(producerId, { epoch, batches });
    this.removeExpired(timeMs);
  }

  /** Returns whether an unknown producer may start with a sequence number other than 0. */
  protected mayStartAtAnySequence(producerId: number): boolean {
    return producerId >= FIRST_KAFKA_PRODUCER_ID;
  }

  /** Returns the map for a producer that has no open transaction. */
  protected tableFor(isNew: boolean): Producers {
    return isNew ? this.single : this.continuing;
  }

  protected removeExpired(timeMs: number): void {
    this.evict(this.single, isExpired, timeMs);
    this.evict(this.continuing, isExpired, timeMs);
    if (this.size <= this.maxProducers) return;
    const shouldEvict = (age: number) => this.size > this.maxProducers && isOldEnough(age);
    this.evict(this.single, shouldEvict, timeMs);
    this.evict(this.continuing, shouldEvict, timeMs);
  }

  /** Records that a producer's transaction has ended, so that the producer can expire again. */
  endTransaction(id: number): void {
    const producer = this.transactional.get(id);
    if (producer === undefined) return;
    this.transactional.delete(id);
    this.continuing.set(id, producer);
  }

  /** Adds `stepMs` to the log append times from `fromMs` on, and keeps the order of the producers. */
  postpone(fromMs: number, stepMs: number): void {
    const postponed = (batch: RememberedBatch) =>
      batch.timeMs < fromMs ? batch : { ...batch, timeMs: batch.timeMs + stepMs };
    for (const table of [this.single, this.continuing, this.transactional]) {
      for (const [id, { epoch, batches }] of [...table]) {
        table.set(id, { epoch, batches: batches.map(postponed) });
      }
    }
  }

  store(): Packable {
    const transactional = this.transactional.size === 0 ? [] : [this.transactional];
    return [this.single, this.continuing, ...transactional].map((table) => encodeTable(table));
  }

  /** Yields each producer with the sequence number and time of its last batch. */
  *list(): Iterable<ActiveProducer> {
    for (const table of [this.single, this.continuing, this.transactional]) {
      for (const [id, producer] of table) {
        const { baseSequence, count, timeMs } = lastBatchOf(producer);
        const lastSequence = (baseSequence + count - 1) % SEQUENCE_MODULUS;
        yield { id, epoch: producer.epoch, lastSequence, timeMs };
      }
    }
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, serverLimits?: ServerLimits): ProducerTable {
    const table = new ProducerTable(serverLimits);
    const [single, continuing, transactional] = storedTables.decode(packed, "producers");
    for (const { id, ...producer } of single ?? []) table.single.set(id, producer);
    for (const { id, ...producer } of continuing ?? []) table.continuing.set(id, producer);
    for (const { id, ...producer } of transactional ?? []) table.transactional.set(id, producer);
    return table;
  }

  private producerOf(id: number): Producer | undefined {
    return this.continuing.get(id) ?? this.single.get(id) ?? this.transactional.get(id);
  }

  /** Throws `overloaded` if the producer is new and the table has no capacity for it. */
  requireCapacity({ producerId }: BatchHeader, timeMs: number): void {
    if (this.producerOf(producerId) === undefined && !this.hasCapacity(timeMs)) {
      throw tableFullError(producerId, this.maxProducers);
    }
  }

  private hasCapacity(timeMs: number): boolean {
    return this.size < this.maxProducers || this.hasEvictable(timeMs);
  }

  /** Evicts all producers that have been idle for long enough, as if the table were full. */
  evictEarly(timeMs: number): void {
    this.evict(this.single, isOldEnough, timeMs);
    this.evict(this.continuing, isOldEnough, timeMs);
  }

  hasEvictable(timeMs: number): boolean {
    return [this.single, this.continuing].some((table) => {
      const oldest = table.oldest?.value;
      return oldest !== undefined && isOldEnough(timeMs - lastBatchOf(oldest).timeMs);
    });
  }

  /** Removes producers, oldest first, for as long as `shouldEvict` returns true for their age. */
  protected evict(
    table: Producers,
    shouldEvict: (ageMs: number) => boolean,
    timeMs: number,
  ): void {
    for (let { oldest } = table; oldest !== null; { oldest } = table) {
      if (!shouldEvict(timeMs - lastBatchOf(oldest.value).timeMs)) return;
      table.delete(oldest.key);
    }
  }
}

export function encodeTable(table: Producers): Packable {
  return storedProducers.encode([...table].map(([id, producer]) => ({ id, ...producer })));
}

function lastBatchOf({ batches }: Producer): RememberedBatch {
  return batches[batches.length - 1];
}

function nextSequenceOf(producer: Producer): number {
  const { baseSequence, count } = lastBatchOf(producer);
  return (baseSequence + count) % SEQUENCE_MODULUS;
}

/** Compares sequence numbers, which wrap around. */
export function precedes(earlier: number, later: number): boolean {
  const distance = (later - earlier + SEQUENCE_MODULUS) % SEQUENCE_MODULUS;
  return distance > 0 && distance < SEQUENCE_MODULUS / 2;
}

/** Returns whether an id belongs to a Kafka client or to a transactional producer. */
export function isKafkaProducer(producerId: number): boolean {
  return producerId >= FIRST_KAFKA_PRODUCER_ID && producerId < FIRST_SINGLE_BATCH_PRODUCER_ID;
}

function isExpired(ageMs: number): boolean {
  return ageMs > limits.producerMemoryMs;
}

function isOldEnough(ageMs: number): boolean {
  return ageMs >= limits.minProducerMemoryMs;
}

function tableFullError(producerId: number, maxProducers: number): TrilogError {
  // The table is full, and none of its producers has been inactive long enough to be evicted.
  return refusal("too_many_producers", {
    producer: producerId,
    max: maxProducers,
    minutes: limits.minProducerMemoryMs / 60_000,
  });
}

/**
 * Returns an error that every Kafka client retries. librdkafka treats OUT_OF_ORDER_SEQUENCE_NUMBER as
 * fatal for its oldest batch, and UNKNOWN_PRODUCER_ID as fatal after a retry.
 */
export function earlierBatchFirst({ producerId, baseSequence }: BatchHeader): TrilogError {
  return refusal("earlier_batch_missing", { producer: producerId, sequence: baseSequence });
}

export function outOfOrder(producerId: number, sequence: number, expected: number): TrilogError {
  return refusal("unexpected_sequence", { producer: producerId, sequence, expected });
}
