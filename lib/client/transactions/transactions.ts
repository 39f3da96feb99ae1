/**
 * This module implements `client.transaction`. It chooses the transactional id for each call and
 * connects the transaction to its consumer. `transactional_producer.ts` describes the states of an
 * id.
 */

import type { Compression } from "../../protocol/batch/compression.ts";
import { compressionOption } from "../producer/producer_options.ts";
import type { TransactionAccess } from "../connection/access.ts";
import type { Consumer } from "../consumer/consumer.ts";
import { ConsumerProgress } from "./consumer_progress.ts";
import { numberOption } from "../options.ts";
import { Partitioner } from "../producer/partitioner.ts";
import type { Transaction } from "./transaction.ts";
import { TransactionalProducer, type TransactionSettings } from "./transactional_producer.ts";

/** The options of a transaction. All are optional. */
export interface TransactionOptions {
  /**
   * The consumer that supplies the transaction's input. The messages that it has delivered are
   * committed with the transaction, and are redelivered if the transaction aborts. The consumer
   * must have `autoCommit: false`, and can be used by only one transaction at a time.
   */
  readonly consumer?: Consumer;
  /**
   * The transactional id, which is unique to this application instance and stays the same across
   * restarts. When a new process uses the id, the previous process is fenced and its open
   * transaction is aborted immediately. Without an id, such a transaction is aborted only after
   * `timeoutMs`.
   */
  readonly id?: string;
  /**
   * The time after which an unfinished transaction is aborted, in milliseconds. The maximum is
   * 900,000, and the default is 30,000. It counts from when the client first sends a part of the
   * transaction, so it does not limit how long your function runs.
   */
  readonly timeoutMs?: number;
  /** The compression that is applied to each batch. Defaults to `none`. */
  readonly compression?: Compression;
}

/**
 * A producer with a random id is reused only if at least this many are idle. A producer's next
 * transaction must wait until all participants have received the outcome of its previous one, and
 * rotating among producers avoids that wait.
 */
const MIN_IDLE_PRODUCERS = 3;

export class Transactions {
  private readonly partitioner: Partitioner;
  /**
   * The producers with an explicit id. Entries are never removed, because a fenced id must stay
   * fenced.
   */
  private readonly producersById = new Map<string, TransactionalProducer>();
  /** The idle producers with random ids, least recently used first. */
  private readonly idleProducers: TransactionalProducer[] = [];
  /** The last transaction of each consumer. */
  private readonly consumers = new WeakMap<Consumer, ConsumerProgress>();

  constructor(private readonly client: TransactionAccess) {
    this.partitioner = new Partitioner(client.random);
  }

  /** See `Client.transaction`. */
  async run<T>(
    work: (transaction: Transaction) => Promise<T>,
    { consumer, id, timeoutMs = 30_000, compression = "none" }: TransactionOptions,
  ): Promise<T> {
    const settings = {
      timeoutMs: Math.ceil(numberOption("timeoutMs", timeoutMs, 1)),
      compression: compressionOption(compression),
    };
    if (consumer === undefined) return await this.runAs(id, work, { ...settings, progress: null });
    const previous = this.consumers.get(consumer);
    const previousEnd = previous?.isActive ? previous.beforeNextTransaction() : null;
    const progress = new ConsumerProgress(consumer);
    this.consumers.set(consumer, progress);
    try {
      if (previousEnd !== null) await previousEnd;
      return await this.runAs(id, work, { ...settings, progress });
    } finally {
      progress.end();
    }
  }

  private async runAs<T>(
    id: string | undefined,
    work: (transaction: Transaction) => Promise<T>,
    settings: TransactionSettings,
  ): Promise<T> {
    const { client, partitioner, producersById, idleProducers } = this;
    if (id !== undefined) {
      const producer = producersById.get(id) ?? new TransactionalProducer(client, partitioner, id);
      producersById.set(id, producer);
      return await producer.run(work, settings);
    }
    const producer =
      (idleProducers.length < MIN_IDLE_PRODUCERS ? undefined : idleProducers.shift()) ??
        new TransactionalProducer(client, partitioner, null);
    try {
      return await producer.run(work, settings);
    } finally {
      idleProducers.push(producer);
    }
  }
}
