/**
 * This module tracks transactions within one partition. A coordinator decides whether a transaction
 * commits or aborts. It sends that decision to each partition as a `close` command, and repeats it
 * until the partition acknowledges it.
 *
 * A transaction opens with its first batch. Consumers of committed messages can read up to the
 * first offset of the oldest open transaction. For an aborted transaction, the partition stores the
 * offset range in which the producer's batches are ignored.
 *
 * A former coordinator may resend an old decision while the producer's next transaction is open.
 * The partition therefore remembers the last decision for each producer, even if the partition has
 * no messages from that producer, and ignores any decision that is not newer.
 */

import * as t from "../base/encoding/codec.ts";
import { HISTORY_FILES_LEVEL, TRANSACTION_TICKETS_LEVEL } from "../base/stored_levels.ts";
import { limits } from "../base/limits.ts";
import { mixOf } from "../base/encoding/mix.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { storedLogTime } from "../base/time/time_kinds.ts";
import type { BatchHeader } from "../protocol/batch/batch_header.ts";
import type { EndedTransaction } from "./commands.ts";
import { MAX_PRODUCERS } from "./producers.ts";
import { AbortedRanges, storedRanges } from "./history/aborted_ranges.ts";
import { refusal } from "../base/refusals/refusal.ts";

const open = t.record({
  producerId: t.whole,
  producerEpoch: t.whole,
  firstOffset: t.whole,
  /** The log append time of its first batch. */
  timeMs: storedLogTime,
});
export type OpenTransaction = t.Decoded<typeof open>;

const decided = t.record({
  producerId: t.whole,
  producerEpoch: t.whole,
  term: t.whole,
  index: t.whole,
  /** The offset from which the producer has no committed messages in this partition. */
  committedTo: t.whole,
  /** The log append time of the last `close` command. */
  timeMs: storedLogTime,
  /**
   * The `index` of the last decision to abort in this epoch, or 0 if there was none. Below feature
   * level 3 it is always 0.
   */
  abortIndex: t.since(TRANSACTION_TICKETS_LEVEL, t.whole, 0),
});
type Decision = t.Decoded<typeof decided>;

const storedTransactions = t.record({
  open: t.list(open),
  decided: t.list(decided),
  aborted: storedRanges,
  sum: t.whole,
});

export class Transactions {
  /** The open transactions by producer id, in the order of their first offsets. */
  private readonly openTransactions = new Map<number, OpenTransaction>();
  /** The last decision for each producer id, in the order in which the decisions were applied. */
  private readonly decisions = new Map<number, Decision>();
  readonly aborted = new AbortedRanges();
  /** A checksum of all transaction events so far, or 0 if there were none. */
  private sum = 0;

  /** Whether the partition has never had a transaction. */
  get isUnused(): boolean {
    return this.sum === 0;
  }

  /** The open transactions, oldest first. */
  get open(): Iterable<OpenTransaction> {
    return this.openTransactions.values();
  }

  /** The first offset of the oldest open transaction, or `Infinity` if there is none. */
  get firstOffset(): number {
    for (const { firstOffset } of this.openTransactions.values()) return firstOffset;
    return Infinity;
  }

  /** Whether any retained messages belong to aborted transactions. */
  get hasAborted(): boolean {
    return !this.aborted.isEmpty;
  }

  of(producerId: number): OpenTransaction | undefined {
    return this.openTransactions.get(producerId);
  }

  /** Throws `producer_fenced` if the batch's producer epoch has ended. */
  requireEpoch({ producerId, producerEpoch }: BatchHeader): void {
    const lastDecision = this.decisions.get(producerId);
    if (lastDecision !== undefined) {
      requireCurrentEpoch(producerId, producerEpoch, lastDecision.producerEpoch);
    }
  }

  /**
   * Returns the index that identifies the last abort in the batch's producer epoch, or 0 if there
   * was none.
   */
  lastAbortOf({ producerId, producerEpoch }: BatchHeader): number {
    const lastDecision = this.decisions.get(producerId);
    return lastDecision?.producerEpoch === producerEpoch ? lastDecision.abortIndex : 0;
  }

  /**
   * Returns whether the last transaction that ended here in the batch's producer epoch was aborted.
   */
  followsAbort(header: BatchHeader): boolean {
    const abortIndex = this.lastAbortOf(header);
    return abortIndex !== 0 && abortIndex === this.decisions.get(header.producerId)!.index;
  }

  /**
   * Records a transactional batch with the log append time `timeMs`, and opens its transaction if
   * necessary.
   */
  recordBatch(
    { producerId, producerEpoch }: BatchHeader,
    firstOffset: number,
    timeMs: number,
  ): void {
    if (this.openTransactions.has(producerId)) return;
    this.openTransactions.set(producerId, { producerId, producerEpoch, firstOffset, timeMs });
    this.updateChecksum(producerId, firstOffset);
  }

  /**
   * Returns whether this decision, or a later one for the same producer, has already been applied.
   */
  hasDecision({ producerId, decision: { term, index } }: EndedTransaction): boolean {
    const lastDecision = this.decisions.get(producerId);
    if (lastDecision === undefined) return false;
    return lastDecision.term > term || (lastDecision.term === term && lastDecision.index >= index);
  }

  /**
   * Ends a producer's transaction. `endOffset` is the partition's end offset, and `timeMs` is the
   * log append time of the command.
   */
  close(ended: EndedTransaction, endOffset: number, timeMs: number, level: number): void {
    if (this.hasDecision(ended)) return;
    const { producerId, producerEpoch, decision: { term, index }, commit } = ended;
    const previousDecision = this.decisions.get(producerId);
    const current = this.openTransactions.get(producerId);
    // An open transaction of a later epoch is a different transaction, and stays open.
    const endsOpenTransaction = current !== undefined && current.producerEpoch <= producerEpoch;
    if (endsOpenTransaction) this.openTransactions.delete(producerId);
    const committedTo = endsOpenTransaction && commit
      ? endOffset
      : previousDecision?.committedTo ?? endOffset;
    if (endsOpenTransaction && !commit) {
      this.aborted.addOrExtend(
        { producerId, from: current.firstOffset, to: endOffset },
        committedTo,
      );
      if (level >= HISTORY_FILES_LEVEL) this.aborted.upgrade();
    }
    const earlierAbort =
      previousDecision !== undefined && previousDecision.producerEpoch >= producerEpoch
        ? previousDecision.abortIndex
        : 0;
    const abortIndex = !commit && level >= TRANSACTION_TICKETS_LEVEL ? index : earlierAbort;
    this.decisions.delete(producerId);
    this.decisions.set(producerId, {
      producerId,
      producerEpoch: Math.max(producerEpoch, previousDecision?.producerEpoch ?? 0),
      term,
      index,
      committedTo,
      timeMs,
      abortIndex,
    });
    this.updateChecksum(producerId, term, index, Number(commit), Number(endsOpenTransaction));
    this.forgetDecisions(timeMs);
  }

  /** Aborts the open transactions without recording a decision, and returns their producer ids. */
  abortOpen(endOffset: number): number[] {
    const aborted = [...this.openTransactions.values()];
    this.openTransactions.clear();
    for (const { producerId, firstOffset } of aborted) {
      this.aborted.add({ producerId, from: firstOffset, to: endOffset });
    }
    return aborted.map(({ producerId }) => producerId);
  }

  /**
   * Returns whether a batch belongs to an aborted transaction. Its base offset must be filled in.
   */
  isAborted({ producerId, isTransactional, baseOffset }: BatchHeader): boolean {
    if (!isTransactional) return false;
    return this.aborted.covers(producerId, baseOffset);
  }

  /** Returns whether an aborted transaction spans the offset, which may hold another's batch. */
  mayBeAborted(offset: number): boolean {
    return this.aborted.covers(null, offset);
  }

  /** Removes the aborted ranges before `offset`, whose batches have been deleted or compacted. */
  forgetBefore(offset: number): void {
    this.aborted.forgetBefore(offset);
  }

  checksum(): number {
    return this.sum;
  }

  store(includesList = true): Packable {
    return storedTransactions.encode({
      open: [...this.openTransactions.values()],
      decided: [...this.decisions.values()],
      aborted: this.aborted.all(includesList),
      sum: this.sum,
    });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): Transactions {
    const stored = storedTransactions.decode(packed, "transactions");
    const transactions = new Transactions();
    for (const item of stored.open) transactions.openTransactions.set(item.producerId, item);
    for (const item of stored.decided) transactions.decisions.set(item.producerId, item);
    for (const item of stored.aborted) transactions.aborted.add(item);
    transactions.sum = stored.sum;
    return transactions;
  }

  /** Adds `stepMs` to the log append times of the decisions from `fromMs` on. */
  postponeDecisions(fromMs: number, stepMs: number): void {
    for (const [producerId, decision] of this.decisions) {
      if (decision.timeMs < fromMs) continue;
      this.decisions.set(producerId, { ...decision, timeMs: decision.timeMs + stepMs });
    }
  }

  /**
   * Removes decisions that have expired in log append time, and older decisions if there are too
   * many.
   */
  private forgetDecisions(timeMs: number): void {
    for (const [producerId, decision] of this.decisions) {
      const isOld = timeMs - decision.timeMs > limits.producerMemoryMs;
      if (!isOld && this.decisions.size <= MAX_PRODUCERS) return;
      if (!this.openTransactions.has(producerId)) this.decisions.delete(producerId);
    }
  }

  private updateChecksum(...values: readonly number[]): void {
    this.sum = mixOf(this.sum, ...values) || 1;
  }
}

/** Throws `producer_fenced` if `epoch` is lower than the producer's current epoch. */
export function requireCurrentEpoch(producerId: number, epoch: number, current: number): void {
  if (epoch >= current) return;
  throw refusal("transaction_epoch_ended", { producer: producerId, epoch, current });
}
