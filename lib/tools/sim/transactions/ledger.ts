/**
 * The record of every transaction: what it wrote and what its program was told. The ledger checks what
 * readers and groups show against that record, and keeps the first failure.
 */

import { BrokenInvariant } from "../oracle.ts";

/** A consumer group's progress in one partition, as a transaction commits it. */
export interface Progress {
  /** See {@link positionOf}. */
  readonly position: string;
  /** The transaction has processed the input from this offset on; null if it reads no input. */
  readonly from: number | null;
  readonly offset: number;
}

/** `unknown`: the program has asked for the commit, and was not told its outcome. */
export type Outcome = "open" | "unknown" | "committed" | "aborted";

export class RecordedTransaction {
  /** The keys of its messages. */
  readonly keys: string[] = [];
  outcome: Outcome = "open";
  /** Whether a reader has seen one of its messages. */
  wasRead = false;

  constructor(readonly name: string, readonly progress: Progress | null) {}

  /** The key for one more message. */
  newKey(): string {
    this.keys.push(`${this.name}/${this.keys.length + 1}`);
    return this.keys.at(-1)!;
  }

  get mayBeCommitted(): boolean {
    return this.outcome === "unknown" || this.outcome === "committed";
  }
}

/** Names the committed offset of a group in one partition of the input. */
export function positionOf(group: string, partition: number): string {
  return `${group}/${partition}`;
}

export class Ledger {
  /** The first broken invariant, or the first error that no program expects. */
  failure: unknown = null;
  /** The latest committed offsets, by position. */
  readonly offsets = new Map<string, number>();
  /** Messages that readers have seen. */
  reads = 0;
  private readonly transactions = new Map<string, RecordedTransaction>();
  private readonly waiting = new Set<{ program: string; left: number; run: () => void }>();

  begin(program: string, progress: Progress | null = null): RecordedTransaction {
    const transaction = new RecordedTransaction(`${program}-${this.transactions.size}`, progress);
    this.transactions.set(transaction.name, transaction);
    return transaction;
  }

  count(outcome: Outcome): number {
    return [...this.transactions.values()].filter((one) => one.outcome === outcome).length;
  }

  /** Calls `run` when a program has opened `count` more transactions. */
  afterOpenings(program: string, count: number, run: () => void): void {
    this.waiting.add({ program, left: count, run });
  }

  /** A program has opened a transaction, and has more to write in it. */
  noteOpened(program: string): void {
    for (const waiter of this.waiting) {
      if (waiter.program !== program || --waiter.left > 0) continue;
      this.waiting.delete(waiter);
      waiter.run();
    }
  }

  noteAborted(transaction: RecordedTransaction): void {
    transaction.outcome = "aborted";
    this.demand(!transaction.wasRead, `${transaction.name} was read, and is reported as aborted`);
  }

  /** A reader of committed messages has seen the message with this key. */
  noteRead(key: string): void {
    const transaction = this.transactions.get(key.slice(0, key.indexOf("/")))!;
    this.reads += 1;
    transaction.wasRead = true;
    this.demand(transaction.mayBeCommitted, `${key} is read, and is ${transaction.outcome}`);
  }

  /** The group's coordinator has this committed offset now. */
  noteOffset(position: string, offset: number): void {
    const before = this.offsets.get(position) ?? -1;
    if (offset === before) return;
    this.offsets.set(position, offset);
    this.demand(offset > before, `the offset of ${position} fell from ${before} to ${offset}`);
    const isExplained = [...this.transactions.values()].some(({ progress, mayBeCommitted }) =>
      mayBeCommitted && progress?.position === position && progress.offset === offset
    );
    this.demand(isExplained, `${position} has offset ${offset}, which no transaction committed`);
  }

  /** Checks the keys of the whole output, once every transaction has ended on all its participants. */
  audit(output: readonly string[]): void {
    const found = new Set(output);
    this.demand(found.size === output.length, "a message is stored twice");
    for (const key of found) this.noteRead(key);
    const committed: RecordedTransaction[] = [];
    for (const transaction of this.transactions.values()) {
      const { name, keys, outcome, wasRead } = transaction;
      if (outcome !== "committed" && !wasRead) continue;
      const count = keys.filter((key) => found.has(key)).length;
      const text = `${name} is torn: ${count} of its ${keys.length} messages are there`;
      this.demand(count === keys.length, text);
      committed.push(transaction);
    }
    this.auditOffsets(committed.flatMap(({ progress }) => progress ?? []));
  }

  demand(holds: boolean, message: string): void {
    if (!holds) this.failure ??= new BrokenInvariant(`transactions: ${message}`);
  }

  /** Each input message is processed once, and each offset is that of the last committed transaction. */
  private auditOffsets(committed: Progress[]): void {
    const ends = new Map([...this.offsets.keys()].map((position) => [position, 0]));
    for (const { position, from, offset } of committed.sort((a, b) => a.offset - b.offset)) {
      const end = ends.get(position) ?? 0;
      const text = `${position} was processed up to ${end}, and then from ${from} on`;
      this.demand(from === null || from === end, text);
      ends.set(position, offset);
    }
    for (const [position, end] of ends) {
      const offset = this.offsets.get(position);
      const text = `${position} has offset ${offset}, and its transactions have committed ${end}`;
      this.demand(offset === end, text);
    }
  }
}
