/**
 * `client.transaction`: chooses the transactional id for each call, and connects the transaction with its
 * consumer. `transactional_producer.ts` has the states of an id.
 */

import { type Compression, compressions } from "../batch/compression.ts";
import type { TransactionAccess } from "./access.ts";
import type { Consumer } from "./consumer.ts";
import { ConsumerProgress } from "./consumer_progress.ts";
import { choiceOption, numberOption } from "./options.ts";
import { Partitioner } from "./partitioner.ts";
import type { Transaction } from "./transaction.ts";
import { TransactionalProducer, type TransactionSettings } from "./transactional_producer.ts";

/** How a transaction is made; all have defaults. */
export interface TransactionOptions {
  /**
   * Its messages are what the transaction was made of: what it has handed out is done when the transaction
   * is committed, and handed out again when it is not. Needs `autoCommit: false`. A consumer
   * takes part in one transaction at a time.
   */
  readonly consumer?: Consumer;
  /**
   * A name of this program's own, which is the same after a restart: what an earlier process has left open
   * is aborted at once, and that process can write no more. Without one it is aborted after `timeoutMs`.
   */
  readonly id?: string;
  /** A transaction that takes longer is aborted, in milliseconds. Up to 900,000; default 30,000. */
  readonly timeoutMs?: number;
  /** Of each batch as a whole. Default none. */
  readonly compression?: Compression;
}

/** The next transaction of an id waits until all know the end of the last one: others go first. */
const LEAST_IDLE = 3;

export class Transactions {
  private readonly partitioner: Partitioner;
  /** By the names that programs have given. An entry is never removed: it may be fenced. */
  private readonly named = new Map<string, TransactionalProducer>();
  /** Others that write nothing just now, the one that has rested for longest first. */
  private readonly idle: TransactionalProducer[] = [];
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
      compression: choiceOption("compression", compression, compressions),
    };
    if (consumer === undefined) return await this.runAs(id, work, { ...settings, progress: null });
    const previous = this.consumers.get(consumer);
    const previousEnd = previous?.isActive ? previous.follow() : null;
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
    const { client, partitioner, named, idle } = this;
    if (id !== undefined) {
      const producer = named.get(id) ?? new TransactionalProducer(client, partitioner, id);
      named.set(id, producer);
      return await producer.run(work, settings);
    }
    const producer = (idle.length < LEAST_IDLE ? undefined : idle.shift()) ??
      new TransactionalProducer(client, partitioner, null);
    try {
      return await producer.run(work, settings);
    } finally {
      idle.push(producer);
    }
  }
}
