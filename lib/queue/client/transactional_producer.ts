/**
 * The producer of one transactional id. It runs one transaction at a time, and gets a new epoch with the end
 * of each, so that every server refuses a late request of an earlier one.
 *
 * | state                | event                                     | next       |
 * | -------------------- | ----------------------------------------- | ---------- |
 * | new                  | begin succeeds                            | ready      |
 * | ready                | a call                                    | open       |
 * | open                 | the function resolves, and all is stored  | committing |
 * | open                 | anything fails                            | aborting   |
 * | committing, aborting | answered, or nothing was sent             | ready      |
 * | committing, aborting | any error                                 | stale      |
 * | stale                | begin, naming the last identity, succeeds | ready      |
 * | stale                | that begin is fenced                      | fenced     |
 *
 * `fenced` is final. The identity is never forgotten, because a begin without one fences whoever has the id.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import type { Compression } from "../batch/compression.ts";
import {
  beginProducerMethod,
  endTransactionMethod,
  type ProducerIdentity,
} from "../protocol/mod.ts";
import type { TransactionAccess } from "./access.ts";
import type { ConsumerProgress } from "./consumer_progress.ts";
import { askHome, homeOf } from "./homes.ts";
import type { Partitioner } from "./partitioner.ts";
import { beforeCommit, OpenTransaction, type Transaction } from "./transaction.ts";

export interface TransactionSettings {
  /** Null: the transaction has no consumer. */
  readonly progress: ConsumerProgress | null;
  readonly timeoutMs: number;
  readonly compression: Compression;
}

type State = "new" | "ready" | "open" | "committing" | "aborting" | "stale" | "fenced";

/** A request to the coordinator is retried for this long. */
const COORDINATOR_MS = 30_000;

export class TransactionalProducer {
  private state: State = "new";
  private id: string;
  /** The last identity that the coordinator gave; null in the state `new`. */
  private identity: ProducerIdentity | null = null;
  /** The transaction timeout that the coordinator has stored for the id. */
  private timeoutMs = 0;
  /** Resolves when the last transaction that was asked for has ended. */
  private last: Promise<unknown> = Promise.resolve();

  /** `name` is the id that the program chose; with null the producer takes a random one. */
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
    const result = this.last.then(() => this.runOne(work, settings));
    this.last = result.catch(() => {});
    return result;
  }

  private async runOne<T>(
    work: (transaction: Transaction) => Promise<T>,
    { progress, timeoutMs, compression }: TransactionSettings,
  ): Promise<T> {
    if (this.state === "fenced") throw fenced(this.id);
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
      // If this fails, the timeout or the next begin aborts the transaction.
      await this.end(transaction, false).catch(() => {});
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

  /** Gets an epoch in which nothing was sent. The coordinator aborts what the id has open. */
  private async begin(timeoutMs: number): Promise<void> {
    const { client, id, identity: former } = this;
    // An attempt that is not answered may end the present epoch.
    if (former !== null) this.state = "stale";
    const request = { asker: null, id, timeoutMs, former };
    const bounds = { deadlineMs: COORDINATOR_MS };
    try {
      this.identity = await askHome(client, homeOf(id), beginProducerMethod, request, bounds);
    } catch (thrown) {
      const isFenced = former !== null && toTrilogError(thrown).code === "producer_fenced";
      if (!isFenced) throw beforeCommit(thrown);
      if (this.name === null) return await this.beginWithNewId(timeoutMs);
      this.state = "fenced";
      throw fenced(id);
    }
    this.timeoutMs = timeoutMs;
    this.state = "ready";
  }

  /** A random id has no successor: a late copy of its own first begin, or a recovery, has fenced it. */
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
    // Once a successor has the id, the coordinator no longer recognises a retry.
    const bounds = { deadlineMs: COORDINATOR_MS, mayRefuseRetry: true };
    try {
      if (hasBegun) {
        this.identity = await askHome(client, homeOf(id), endTransactionMethod, request, bounds);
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
    const reason = `its coordinator's answer is missing (${stateOf(cause)})`;
    const message = `Cannot tell whether the transaction was committed: ${reason}`;
    return new TrilogError("outcome_unknown", message, { cause });
  }
  if (cause.code !== "producer_fenced") return cause;
  const reason = "it took too long, or another program has taken its id";
  return new TrilogError("producer_fenced", `Cannot commit transaction: ${reason}`, { cause });
}

function fenced(id: string): TrilogError {
  const reason = "another process has taken the id; stop this one, or connect a new client to " +
    "take the id back";
  return new TrilogError("producer_fenced", `Cannot begin a transaction as ${id}: ${reason}`);
}
