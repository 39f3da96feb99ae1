/**
 * Transactions, as far as they touch one partition. Their coordinators decide whether they are committed
 * and tell the partitions (`close`), again and again until that is answered.
 *
 * A transaction opens with its first batch. Committed messages can be read up to the first offset of the
 * oldest open one. Of an aborted one the range is kept in which its producer's batches count for nothing.
 *
 * A deposed coordinator may repeat an old decision while the producer's next transaction is open. So the
 * last decision about each producer is remembered, also where none of its messages lies, and one that is
 * not newer does nothing.
 */

import { firstPlace } from "../../base/binary_search.ts";
import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { BatchHeader } from "../batch/batch_header.ts";
import type { EndedTransaction } from "./commands.ts";
import { MOST_PRODUCERS } from "./producers.ts";

/** Level from which on batches may belong to transactions. */
export const TRANSACTIONS_SINCE = 2;

const open = t.record({
  producerId: t.whole,
  producerEpoch: t.whole,
  firstOffset: t.whole,
  /** Stamp of its first batch. */
  timeMs: t.whole,
});
export type OpenTransaction = t.Decoded<typeof open>;

const decided = t.record({
  producerId: t.whole,
  producerEpoch: t.whole,
  term: t.whole,
  index: t.whole,
  /** The producer has committed nothing here from this offset on. */
  committedTo: t.whole,
  /** Stamp of the last `close`. */
  timeMs: t.whole,
  /** The `index` of the last decision to abort in this epoch; 0 without one, and below level 3. */
  abortIndex: t.since(THIRD_LEVEL, t.whole, 0),
});
type Decided = t.Decoded<typeof decided>;

/** The producer's batches of transactions in the offsets [from, to) were aborted. */
const aborted = t.record({ producerId: t.whole, from: t.whole, to: t.whole });
type Aborted = t.Decoded<typeof aborted>;

const storedTransactions = t.record({
  open: t.list(open),
  decided: t.list(decided),
  aborted: t.list(aborted),
  sum: t.whole,
});

export class Transactions {
  /** By producer, in the order of their first offsets. */
  private readonly opened = new Map<number, OpenTransaction>();
  /** By producer, in the order of their last ends. */
  private readonly decisions = new Map<number, Decided>();
  /** By producer, in the order of the log. */
  private readonly ranges = new Map<number, Aborted[]>();
  /** Of all that happened; 0 where nothing did. */
  private sum = 0;

  /** Whether there never was a transaction. */
  get isBlank(): boolean {
    return this.sum === 0;
  }

  /** The oldest first. */
  get open(): Iterable<OpenTransaction> {
    return this.opened.values();
  }

  /** Offset at which the oldest open transaction begins; `Infinity` without one. */
  get firstOffset(): number {
    for (const { firstOffset } of this.opened.values()) return firstOffset;
    return Infinity;
  }

  /** Whether some messages behind the start were aborted. */
  get hasAborted(): boolean {
    return this.ranges.size > 0;
  }

  of(producerId: number): OpenTransaction | undefined {
    return this.opened.get(producerId);
  }

  /** Throws `producer_fenced` for a batch of an epoch that has ended. */
  requireEpoch({ producerId, producerEpoch }: BatchHeader): void {
    const known = this.decisions.get(producerId);
    if (known !== undefined) requirePresent(producerId, producerEpoch, known.producerEpoch);
  }

  /** Identifies the last abort in the epoch of a batch; 0 where there was none. */
  lastAbortOf({ producerId, producerEpoch }: BatchHeader): number {
    const known = this.decisions.get(producerId);
    return known?.producerEpoch === producerEpoch ? known.abortIndex : 0;
  }

  /** Whether the last transaction that ended here in the epoch of a batch was aborted. */
  followsAbort(header: BatchHeader): boolean {
    const abortIndex = this.lastAbortOf(header);
    return abortIndex !== 0 && abortIndex === this.decisions.get(header.producerId)!.index;
  }

  /** Notes a batch of a transaction, stamped `timeMs`. */
  take({ producerId, producerEpoch }: BatchHeader, firstOffset: number, timeMs: number): void {
    if (this.opened.has(producerId)) return;
    this.opened.set(producerId, { producerId, producerEpoch, firstOffset, timeMs });
    this.note(producerId, firstOffset);
  }

  /** Whether a decision, or a later one about the producer, is here already. */
  knows({ producerId, decision: { term, index } }: EndedTransaction): boolean {
    const known = this.decisions.get(producerId);
    if (known === undefined) return false;
    return known.term > term || (known.term === term && known.index >= index);
  }

  /** Ends a producer's transaction, stamped `timeMs`, when the partition ends at `endOffset`. */
  close(ended: EndedTransaction, endOffset: number, timeMs: number, level: number): void {
    if (this.knows(ended)) return;
    const { producerId, producerEpoch, decision: { term, index }, commit } = ended;
    const before = this.decisions.get(producerId);
    const present = this.opened.get(producerId);
    // One of a later epoch is another.
    const ends = present !== undefined && present.producerEpoch <= producerEpoch;
    if (ends) this.opened.delete(producerId);
    const committedTo = ends && commit ? endOffset : before?.committedTo ?? endOffset;
    if (ends && !commit) this.abort(producerId, present.firstOffset, endOffset, committedTo);
    const earlierAbort = before !== undefined && before.producerEpoch >= producerEpoch
      ? before.abortIndex
      : 0;
    const abortIndex = !commit && level >= THIRD_LEVEL ? index : earlierAbort;
    this.decisions.delete(producerId);
    this.decisions.set(producerId, {
      producerId,
      producerEpoch: Math.max(producerEpoch, before?.producerEpoch ?? 0),
      term,
      index,
      committedTo,
      timeMs,
      abortIndex,
    });
    this.note(producerId, term, index, Number(commit), Number(ends));
    this.forgetDecisions(timeMs);
  }

  /** Whether a batch, with its offset here, counts for nothing. */
  isAborted({ producerId, isTransactional, baseOffset }: BatchHeader): boolean {
    if (!isTransactional) return false;
    const ranges = this.ranges.get(producerId) ?? [];
    const at = firstPlace(0, ranges.length, (one) => ranges[one].to > baseOffset);
    return at < ranges.length && ranges[at].from <= baseOffset;
  }

  /** Batches before `offset` are gone, or stand for themselves. */
  forgetBefore(offset: number): void {
    for (const [producerId, ranges] of this.ranges) {
      if (ranges[0].to > offset) continue;
      const left = ranges.filter(({ to }) => to > offset);
      if (left.length === 0) this.ranges.delete(producerId);
      else this.ranges.set(producerId, left);
    }
  }

  checksum(): number {
    return this.sum;
  }

  store(): Packable {
    return storedTransactions.encode({
      open: [...this.opened.values()],
      decided: [...this.decisions.values()],
      aborted: [...this.ranges.values()].flat(),
      sum: this.sum,
    });
  }

  /** The transactions that `store` described; throws `malformed`. */
  static restore(packed: Packable): Transactions {
    const stored = storedTransactions.decode(packed, "transactions");
    const transactions = new Transactions();
    for (const one of stored.open) transactions.opened.set(one.producerId, one);
    for (const one of stored.decided) transactions.decisions.set(one.producerId, one);
    for (const one of stored.aborted) transactions.add(one);
    transactions.sum = stored.sum;
    return transactions;
  }

  /** A producer that aborts again and again, and commits nothing between, needs one range. */
  private abort(producerId: number, from: number, to: number, committedTo: number): void {
    const ranges = this.ranges.get(producerId) ?? [];
    const last = ranges.at(-1);
    if (last === undefined || committedTo > last.from) return this.add({ producerId, from, to });
    ranges[ranges.length - 1] = { ...last, to };
  }

  private add(range: Aborted): void {
    const ranges = this.ranges.get(range.producerId);
    if (ranges === undefined) this.ranges.set(range.producerId, [range]);
    else ranges.push(range);
  }

  /** By the stamps of the log, and earlier where there are too many. */
  private forgetDecisions(timeMs: number): void {
    for (const [producerId, decision] of this.decisions) {
      const isOld = timeMs - decision.timeMs > limits.producerMemoryMs;
      if (!isOld && this.decisions.size <= MOST_PRODUCERS) return;
      if (!this.opened.has(producerId)) this.decisions.delete(producerId);
    }
  }

  private note(...values: readonly number[]): void {
    this.sum = mixOf(this.sum, ...values) || 1;
  }
}

/** Throws `producer_fenced` for an epoch before the present one. */
export function requirePresent(producerId: number, epoch: number, present: number): void {
  if (epoch >= present) return;
  const state = `epoch ${epoch} has ended, epoch ${present} goes on`;
  const message = `Cannot append batch of producer ${producerId}: ${state}`;
  throw new TrilogError("producer_fenced", message);
}
