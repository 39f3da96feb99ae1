/**
 * Begins and ends transactions. Each transactional id has one at a time, and a new epoch for each: what
 * comes late of an older one is refused everywhere.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { type Compression, compressions } from "../batch/compression.ts";
import {
  beginProducerMethod,
  endTransactionMethod,
  type ProducerIdentity,
} from "../protocol/mod.ts";
import type { TransactionAccess } from "./access.ts";
import type { Consumer, Uncommitted } from "./consumer.ts";
import { askHome, askHomeOf, homeOf } from "./homes.ts";
import { choiceOption, numberOption } from "./options.ts";
import { Partitioner } from "./partitioner.ts";
import { OpenTransaction, type Transaction } from "./transaction.ts";

/** How a transaction is made; all have defaults. */
export interface TransactionOptions {
  /**
   * Its messages are what the transaction was made of: what it has handed out is done when the transaction
   * is committed, and handed out again when it is not. Needs `autoCommit: false`.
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
/** Time for the coordinator's decision: it is asked until it answers. */
const DECISION_MS = 30_000;

/** How a transaction has ended; `unknown`: its coordinator did not answer. */
type Outcome = "committed" | "aborted" | "unknown";
const NOTHING: Uncommitted = { partitions: [], lost: null };

export class Transactions {
  private readonly partitioner: Partitioner;
  /** By the names that programs have given. */
  private readonly named = new Map<string, Writer>();
  /** Others that write nothing just now, the one that has rested for longest first. */
  private readonly idle: Writer[] = [];

  constructor(private readonly client: TransactionAccess) {
    this.partitioner = new Partitioner(client.random);
  }

  /** See `Client.transaction`. */
  async run<T>(
    work: (transaction: Transaction) => Promise<T>,
    { consumer, id, timeoutMs = 30_000, compression = "none" }: TransactionOptions,
  ): Promise<T> {
    const settings = {
      consumer,
      timeoutMs: Math.ceil(numberOption("timeoutMs", timeoutMs, 1)),
      compression: choiceOption("compression", compression, compressions),
    };
    if (id !== undefined) {
      const writer = this.named.get(id) ?? new Writer(this.client, this.partitioner, id);
      this.named.set(id, writer);
      return await writer.run(work, settings);
    }
    const writer = (this.idle.length < LEAST_IDLE ? undefined : this.idle.shift()) ??
      new Writer(this.client, this.partitioner, this.client.newRequestId());
    try {
      return await writer.run(work, settings);
    } finally {
      this.idle.push(writer);
    }
  }
}

interface Settings {
  readonly consumer: Consumer | undefined;
  readonly timeoutMs: number;
  readonly compression: Compression;
}

/** The producer of one transactional id. */
class Writer {
  private producer: ProducerIdentity | null = null;
  private timeoutMs = 0;
  /** Ends with the last transaction that was asked for. */
  private last: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly client: TransactionAccess,
    private readonly partitioner: Partitioner,
    private readonly id: string,
  ) {}

  run<T>(work: (transaction: Transaction) => Promise<T>, settings: Settings): Promise<T> {
    const result = this.last.then(() => this.runOne(work, settings));
    this.last = result.catch(() => {});
    return result;
  }

  private async runOne<T>(
    work: (transaction: Transaction) => Promise<T>,
    { consumer, timeoutMs, compression }: Settings,
  ): Promise<T> {
    const { client, partitioner, id } = this;
    let transaction: OpenTransaction | null = null;
    let outcome: Outcome = "aborted";
    try {
      const producer = await this.begin(timeoutMs);
      transaction = new OpenTransaction({ client, partitioner, id, compression }, producer);
      const result = await work(transaction);
      const { partitions, lost } = consumer?.handedOut() ?? NOTHING;
      if (lost !== null) throw lost;
      const offsets = partitions.map(({ topic, partition, groupId, handedOut }) => {
        const place = { topic, partition, groupId };
        return { place, ...handedOut, metadata: null, leaderEpoch: null };
      });
      await transaction.finish(offsets.length === 0 ? null : { group: consumer!.group, offsets });
      outcome = transaction.hasBegun ? await this.decide(true) : "committed";
      if (outcome !== "committed") throw failure(outcome);
      for (const [at, { offset }] of offsets.entries()) partitions[at].committedElsewhere(offset);
      return result;
    } catch (thrown) {
      if (transaction !== null) transaction.isOver = true;
      if (outcome === "aborted" && transaction?.hasBegun) outcome = await this.decide(false);
      for (const partition of consumer?.handedOut().partitions ?? []) {
        // The partition's next owner reads the committed offset.
        if (outcome === "unknown") partition.end();
        else partition.handOutAgain();
      }
      throw thrown;
    }
  }

  private async begin(timeoutMs: number): Promise<ProducerIdentity> {
    if (this.producer !== null && this.timeoutMs === timeoutMs) return this.producer;
    const { client, id } = this;
    const request = { asker: null, id, timeoutMs, former: this.producer };
    const bounds = { deadlineMs: DECISION_MS };
    this.timeoutMs = timeoutMs;
    this.producer = null;
    return this.producer = await askHome(client, homeOf(id), beginProducerMethod, request, bounds);
  }

  /** Commits or aborts, and goes on in another epoch. */
  private async decide(commit: boolean): Promise<Outcome> {
    const { client, id, producer } = this;
    if (producer === null) return "unknown";
    const request = { asker: null, id, ...producer, commit, renew: true };
    try {
      this.producer = await askHomeOf(client, id, endTransactionMethod, request, DECISION_MS);
      return commit ? "committed" : "aborted";
    } catch (thrown) {
      this.producer = null;
      // What is not committed by now never will be: the next one to begin aborts it.
      return commit && toTrilogError(thrown).outcomeUnknown ? "unknown" : "aborted";
    }
  }
}

function failure(outcome: "aborted" | "unknown"): TrilogError {
  if (outcome === "unknown") {
    const state = "its coordinator did not answer";
    return new TrilogError("outcome_unknown", `Cannot tell whether it was committed: ${state}`);
  }
  const state = "it took too long, or another program has taken its id";
  return new TrilogError("producer_fenced", `Cannot commit transaction: ${state}`);
}
