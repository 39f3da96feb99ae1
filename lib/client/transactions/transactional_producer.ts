/**
 * This module implements the producer of one transactional id. It runs one transaction at a time,
 * and gets a new epoch at the end of each, so that servers refuse delayed requests of earlier ones.
 *
 * | state                | event                                     | next       |
 * | -------------------- | ----------------------------------------- | ---------- |
 * | new                  | begin succeeds                            | ready      |
 * | ready                | a new transaction                         | open       |
 * | open                 | the function resolves; all data is stored | committing |
 * | open                 | anything fails                            | aborting   |
 * | committing, aborting | a response, or nothing was sent           | ready      |
 * | committing, aborting | any error                                 | stale      |
 * | stale                | begin, naming the last identity, succeeds | ready      |
 * | stale                | that begin is fenced                      | fenced     |
 *
 * The state `fenced` is final. The identity, which is the producer id and epoch, is never
 * discarded, because a `begin` without one would fence the current owner of the transactional id.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import type { Compression } from "../../protocol/batch/compression.ts";
import {
  beginProducerMethod,
  endTransactionMethod,
  type ProducerIdentity,
} from "../../protocol/mod.ts";
import type { TransactionAccess } from "../connection/access.ts";
import type { ConsumerProgress } from "./consumer_progress.ts";
import { callCoordinatorPartition, coordinatorPartitionOf } from "../connection/coordinators.ts";
import type { Partitioner } from "../producer/partitioner.ts";
import {
  endedTransactionError,
  errorBeforeCommit,
  OpenTransaction,
  type Transaction,
} from "./transaction.ts";

export interface TransactionSettings {
  /** The progress of the transaction's consumer, or null if it has none. */
  readonly progress: ConsumerProgress | null;
  readonly timeoutMs: number;
  readonly compression: Compression;
}

type State = "new" | "ready" | "open" | "committing" | "aborting" | "stale" | "fenced";

/** How long a request to the coordinator is retried. */
const COORDINATOR_TIMEOUT_MS = 30_000;

export class TransactionalProducer {
  private state: State = "new";
  private id: string;
  /** The last producer id and epoch that the coordinator assigned, or null in the state `new`. */
  private identity: ProducerIdentity | null = null;
  /** The transaction timeout that the coordinator has stored for the id. */
  private timeoutMs = 0;
  /** Resolves when the most recently queued transaction has ended. */
  private lastTransaction: Promise<unknown> = Promise.resolve();

  /**
   * `name` is the transactional id that the application chose. If it is null, the producer uses a
   * random id.
   */
  constructor(
    private readonly client: TransactionAccess,
    private readonly partitioner: Partitioner,
    private readonly name: string | null,
  ) {
    this.id = name ?? client.newRequestId();
  }

  run<T>(
    work: (transaction: Transaction) => Promise<T>,
    settings: TransactionSettings,
  ): Promise<T> {
    const result = this.lastTransaction.then(() => this.runOne(work, settings));
    this.lastTransaction = result.catch(ignoreBecause("its own caller receives the error"));
    return result;
  }

  private async runOne<T>(
    work: (transaction: Transaction) => Promise<T>,
    { progress, timeoutMs, compression }: TransactionSettings,
  ): Promise<T> {
    if (this.state === "fenced") throw fencedError(this.id);
    if (this.state !== "ready" || this.timeoutMs !== timeoutMs) await this.begin(timeoutMs);
    const { client, partitioner, id, identity } = this;
    const transaction = new OpenTransaction({ client, partitioner, id, compression }, identity!);
    this.state = "open";
    let result: T;
    try {
      result = await work(transaction);
      await transaction.finish(progress?.takeOffsets() ?? null);
    } catch (thrown) {
      this.state = "aborting";
      await transaction.abort();
      await this.end(transaction, false).catch(
        ignoreBecause("the timeout or the next begin aborts it"),
      );
      throw thrown;
    }
    this.state = "committing";
    try {
      await this.end(transaction, true);
    } catch (thrown) {
      const error = commitFailure(toTrilogError(thrown));
      if (progress !== null && error.outcomeUnknown) progress.outcome = "unknown";
      throw error;
    }
    if (progress !== null) progress.outcome = "committed";
    return result;
  }

  /** Obtains a new producer epoch. The coordinator aborts any open transaction of the id. */
  private async begin(timeoutMs: number): Promise<void> {
    const { client, id, identity: previous } = this;
    // An attempt may end the current epoch even if its response is lost.
    if (previous !== null) this.state = "stale";
    const request = { asker: null, id, timeoutMs, former: previous };
    const requestOptions = { deadlineMs: COORDINATOR_TIMEOUT_MS };
    try {
      this.identity = await callCoordinatorPartition(
        client,
        coordinatorPartitionOf(id),
        beginProducerMethod,
        request,
        requestOptions,
      );
    } catch (thrown) {
      const isFenced = previous !== null && toTrilogError(thrown).code === "producer_fenced";
      if (!isFenced) throw errorBeforeCommit(thrown);
      if (this.name === null) return await this.beginWithNewId(timeoutMs);
      this.state = "fenced";
      throw fencedError(id);
    }
    this.timeoutMs = timeoutMs;
    this.state = "ready";
  }

  /**
   * Starts over with a new random id after the old id was fenced. This is safe because no other
   * process can have taken over a random id. The cause must have been a delayed duplicate of this
   * producer's first request, or an unclean recovery.
   */
  private beginWithNewId(timeoutMs: number): Promise<void> {
    this.id = this.client.newRequestId();
    this.identity = null;
    this.state = "new";
    return this.begin(timeoutMs);
  }

  /** Commits or aborts, and continues in the next epoch. */
  private async end({ hasBegun }: OpenTransaction, commit: boolean): Promise<void> {
    const { client, id, identity } = this;
    const request = { asker: null, id, ...identity!, commit, renew: true };
    const requestOptions = { deadlineMs: COORDINATOR_TIMEOUT_MS };
    try {
      if (hasBegun) {
        this.identity = await callCoordinatorPartition(
          client,
          coordinatorPartitionOf(id),
          endTransactionMethod,
          request,
          requestOptions,
        );
      }
      this.state = "ready";
    } catch (thrown) {
      this.state = "stale";
      throw thrown;
    }
  }
}

function commitFailure(cause: TrilogError): TrilogError {
  if (cause.outcomeUnknown) {
    const reason = `the coordinator did not respond (${errorReason(cause)})`;
    const message = `Cannot tell whether the transaction was committed: ${reason}`;
    return new TrilogError("outcome_unknown", message, { cause });
  }
  return cause.code === "producer_fenced" ? endedTransactionError(cause) : cause;
}

function fencedError(id: string): TrilogError {
  const reason =
    "another process has taken the id; stop this process, or connect a new client to " +
    "take the id back";
  return new TrilogError("producer_fenced", `Cannot begin a transaction as ${id}: ${reason}`);
}
