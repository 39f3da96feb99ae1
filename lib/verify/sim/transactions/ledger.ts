/**
 * This module implements the ledger, which records the writes of every transaction and the outcome
 * that was reported to its program. The ledger checks the messages that readers see and the offsets
 * of groups against that record, and keeps the first failure.
 */

import { BrokenInvariant } from "../oracle.ts";

/** A consumer group's progress in one partition, as a transaction commits it. */
export interface Progress {
  /** The group and the partition. See {@link offsetKeyOf}. */
  readonly offsetKey: string;
  /** The first input offset that the transaction processed, or null if it reads no input. */
  readonly from: number | null;
  readonly offset: number;
}

/**
 * The outcome of a transaction. It is `unknown` if the program requested the commit but received no
 * result.
 */
export type Outcome = "open" | "unknown" | "committed" | "aborted";

export class RecordedTransaction {
  /** The keys of its messages. */
  readonly keys: string[] = [];
  outcome: Outcome = "open";
  /** Whether a reader has seen one of its messages. */
  wasRead = false;

  constructor(readonly name: string, readonly progress: Progress | null) {}

  /** Returns the key for one more message. */
  newKey(): string {
    this.keys.push(`${this.name}/${this.keys.length + 1}`);
    return this.keys.at(-1)!;
  }

  get mayBeCommitted(): boolean {
    return this.outcome === "unknown" || this.outcome === "committed";
  }
}

/** Returns the key of a group's committed offset in one partition of the input. */
export function offsetKeyOf(group: string, partition: number): string {
  return `${group}/${partition}`;
}

export class Ledger {
  /** The first broken invariant, or the first error that no program expects. */
  failure: unknown = null;
  /** The latest committed offsets, by group and partition. */
  readonly offsets = new Map<string, number>();
  /** The number of messages that readers have seen. */
  reads = 0;
  /** Whether no fault has fired yet, and no client has met a timeout or a change of leader. */
  isUndisturbed = true;
  private readonly transactions = new Map<string, RecordedTransaction>();
  private readonly openingWaiters = new Set<
    { program: string; openingsLeft: number; run: () => void }
  >();

  begin(program: string, progress: Progress | null = null): RecordedTransaction {
    const transaction = new RecordedTransaction(`${program}-${this.transactions.size}`, progress);
    this.transactions.set(transaction.name, transaction);
    return transaction;
  }

  count(outcome: Outcome): number {
    return [...this.transactions.values()].filter((one) => one.outcome === outcome).length;
  }

  /** Calls `run` when a program has opened `count` more transactions. */
  afterTransactionsOpened(program: string, count: number, run: () => void): void {
    this.openingWaiters.add({ program, openingsLeft: count, run });
  }

  /** Records that a program has opened a transaction and has more to write in it. */
  recordOpened(program: string): void {
    for (const waiter of this.openingWaiters) {
      if (waiter.program !== program || --waiter.openingsLeft > 0) continue;
      this.openingWaiters.delete(waiter);
      waiter.run();
    }
  }

  recordAborted(transaction: RecordedTransaction): void {
    transaction.outcome = "aborted";
    this.assertInvariant(
      !transaction.wasRead,
      `${transaction.name} was visible to a reader, but is reported as aborted`,
    );
  }

  /** Records that a `read_committed` reader has seen the message with this key. */
  recordRead(key: string): void {
    const transaction = this.transactions.get(key.slice(0, key.indexOf("/")))!;
    this.reads += 1;
    transaction.wasRead = true;
    this.assertInvariant(
      transaction.mayBeCommitted,
      `the message ${key} was read, although its transaction is ${transaction.outcome}`,
    );
  }

  /** Records the committed offset that the group's coordinator currently has. */
  recordOffset(offsetKey: string, offset: number): void {
    const before = this.offsets.get(offsetKey) ?? -1;
    if (offset === before) return;
    this.offsets.set(offsetKey, offset);
    this.assertInvariant(
      offset > before,
      `the offset of ${offsetKey} fell from ${before} to ${offset}`,
    );
    const isExplained = [...this.transactions.values()].some(({ progress, mayBeCommitted }) =>
      mayBeCommitted && progress?.offsetKey === offsetKey && progress.offset === offset
    );
    this.assertInvariant(
      isExplained,
      `${offsetKey} has offset ${offset}, which no transaction committed`,
    );
  }

  /**
   * Checks the keys of all messages in the output topic. Call it after every transaction has ended
   * on all its participants.
   */
  audit(output: readonly string[]): void {
    const found = new Set(output);
    this.assertInvariant(found.size === output.length, "a message is stored twice");
    for (const key of found) this.recordRead(key);
    const committed: RecordedTransaction[] = [];
    for (const transaction of this.transactions.values()) {
      const { name, keys, outcome, wasRead } = transaction;
      if (outcome !== "committed" && !wasRead) continue;
      const count = keys.filter((key) => found.has(key)).length;
      const text = `${name} is not atomic: ${count} of its ${keys.length} messages are stored`;
      this.assertInvariant(count === keys.length, text);
      committed.push(transaction);
    }
    this.auditOffsets(committed.flatMap(({ progress }) => progress ?? []));
  }

  /** Checks a property that Kafka, too, has only while the cluster and the network are healthy. */
  assertWhileUndisturbed(holds: boolean, message: string): void {
    this.assertInvariant(holds || !this.isUndisturbed, message);
  }

  assertInvariant(holds: boolean, message: string): void {
    if (!holds) this.failure ??= new BrokenInvariant(`transactions: ${message}`);
  }

  /**
   * Checks that each input message was processed once, and that each committed offset is that of
   * the last committed transaction.
   */
  private auditOffsets(committed: Progress[]): void {
    const ends = new Map([...this.offsets.keys()].map((offsetKey) => [offsetKey, 0]));
    for (const { offsetKey, from, offset } of committed.sort((a, b) => a.offset - b.offset)) {
      const end = ends.get(offsetKey) ?? 0;
      const text = `${offsetKey} was processed up to ${end}, and then from ${from} on`;
      this.assertInvariant(from === null || from === end, text);
      ends.set(offsetKey, offset);
    }
    for (const [offsetKey, end] of ends) {
      const offset = this.offsets.get(offsetKey);
      const text = `${offsetKey} has offset ${offset}, but transactions committed ${end}`;
      this.assertInvariant(offset === end, text);
    }
  }
}
