/**
 * MACHINE. This module stores pending offsets, which were sent as part of a transaction and take
 * effect when that transaction commits. The coordinator partition takes part in that transaction
 * like any partition that the producer writes to. The coordinator partition remembers the last
 * commit or abort decision about each producer, and ignores any decision that is not newer.
 *
 * The error texts are part of the feature level and must not change.
 */

import * as t from "../../base/encoding/codec.ts";
import { OFFSET_ORDER_LEVEL, TRANSACTION_TICKETS_LEVEL } from "../../base/stored_levels.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { responseCodec } from "../../partition/commands.ts";
import type { ProducerIdentity } from "../../protocol/transactional_ids.ts";
import { type Decision, decision, type EndedTransaction } from "../../protocol/transactions.ts";
import { refusal } from "../../base/refusals/refusal.ts";

const pendingOffset = t.record({
  /** The Raft group id of the partition. */
  raftGroupId: t.token,
  group: t.name,
  offset: t.nullable(t.whole),
  metadata: t.nullable(t.text),
  leaderEpoch: t.nullable(t.whole),
  /** The log index of the entry that supplied the offset, or 0 below feature level 3. */
  index: t.since(OFFSET_ORDER_LEVEL, t.whole, 0),
});
export type PendingOffset = t.Decoded<typeof pendingOffset>;

/**
 * The response to `hold_offsets`. Each offset comes with a claim, which states that the committing
 * member owns the partition. The response lists whether each claim was accepted.
 */
export const holdOffsetsResponse = responseCodec(t.list(t.packed));

interface ProducerOffsets {
  readonly producerEpoch: number;
  /** The latest offset for each partition and group. */
  readonly offsets: Map<string, PendingOffset>;
  /** The highest log index among these offsets. */
  lastIndex: number;
}

/**
 * The epoch and log index of the last entry that stored a producer's offsets or aborted its
 * transaction.
 */
const lastChange = t.record({ producerEpoch: t.whole, index: t.whole });

interface DecisionRecord {
  readonly decision: Decision;
  readonly timeMs: number;
  readonly lastChange: t.Decoded<typeof lastChange> | null;
}

/** How long a decision is remembered. No message from a coordinator is delayed for longer. */
const DECISION_RETENTION_MS = 3_600_000;

export class PendingOffsets {
  private readonly pending = new Map<number, ProducerOffsets>();
  /** The last decision about each producer, oldest first. */
  private readonly decisions = new Map<number, DecisionRecord>();

  /** Returns the last decision about a producer, or null if there is none or it has expired. */
  decisionOf(producerId: number): Decision | null {
    return this.decisions.get(producerId)?.decision ?? null;
  }

  /** The producers that have pending offsets. */
  get producers(): ProducerIdentity[] {
    return [...this.pending].map(([producerId, { producerEpoch }]) => ({
      producerId,
      producerEpoch,
    }));
  }

  /** Returns whether this producer has pending offsets in this epoch. */
  isOpen({ producerId, producerEpoch }: ProducerIdentity): boolean {
    return this.pending.get(producerId)?.producerEpoch === producerEpoch;
  }

  /** Returns whether the group has a pending offset in a partition. */
  has(raftGroupId: string, group: string): boolean {
    const key = keyOf({ raftGroupId, group });
    for (const { offsets } of this.pending.values()) if (offsets.has(key)) return true;
    return false;
  }

  /** Returns the Raft group ids of the partitions in which a group has a pending offset. */
  partitionsOf(group: string): string[] {
    return [...this.pending.values()].flatMap(({ offsets }) => [...offsets.values()])
      .filter((offset) => offset.group === group).map(({ raftGroupId }) => raftGroupId);
  }

  /**
   * Throws `no_transaction` if a transaction of the producer has ended since the leader validated
   * the request. `lastDecision` is the decision that was the latest at that time.
   */
  requireOpen({ producerId }: ProducerIdentity, lastDecision: Decision | null): void {
    const last = this.decisionOf(producerId);
    if (last === null || !isNewer(last, lastDecision)) return;
    throw refusal("offsets_after_transaction");
  }

  /**
   * Returns the producer's ticket, which is a token that prevents a delayed request from affecting
   * a later transaction. It changes with each accepted request and each abort, but not with a
   * commit.
   */
  ticketOf(producer: ProducerIdentity): string {
    return `${producer.producerEpoch} ${this.lastChangeOf(producer)}`;
  }

  /**
   * Throws `stale_sequence` if the ticket is out of date. The first offsets of an epoch need no
   * ticket.
   */
  requireTicket(producer: ProducerIdentity, ticket: string): void {
    if (this.lastChangeOf(producer) === 0 || ticket === this.ticketOf(producer)) return;
    throw refusal("stale_offsets_ticket", { producer: producer.producerId });
  }

  private lastChangeOf({ producerId, producerEpoch }: ProducerIdentity): number {
    const pending = this.pending.get(producerId);
    if (pending?.producerEpoch === producerEpoch) return pending.lastIndex;
    const change = this.decisions.get(producerId)?.lastChange;
    return change?.producerEpoch === producerEpoch ? change.index : 0;
  }

  addOffset({ producerId, producerEpoch }: ProducerIdentity, offset: PendingOffset): void {
    const before = this.pending.get(producerId);
    const pending = before?.producerEpoch === producerEpoch
      ? before
      : { producerEpoch, offsets: new Map<string, PendingOffset>(), lastIndex: 0 };
    pending.offsets.set(keyOf(offset), offset);
    pending.lastIndex = Math.max(pending.lastIndex, offset.index);
    this.pending.set(producerId, pending);
  }

  /**
   * Applies outcomes and returns the offsets that are now committed. `index` is the entry's log
   * index, or 0 below feature level 3.
   */
  close(transactions: readonly EndedTransaction[], timeMs: number, index: number): PendingOffset[] {
    const committed: PendingOffset[] = [];
    for (const { producerId, producerEpoch, decision, commit } of transactions) {
      if (!isNewer(decision, this.decisionOf(producerId))) continue;
      const changeIndex = commit ? this.lastChangeOf({ producerId, producerEpoch }) : index;
      const lastChange = changeIndex === 0 ? null : { producerEpoch, index: changeIndex };
      this.decisions.delete(producerId);
      this.decisions.set(producerId, { decision, timeMs, lastChange });
      const pending = this.pending.get(producerId);
      if (pending === undefined || pending.producerEpoch > producerEpoch) continue;
      this.pending.delete(producerId);
      if (commit) committed.push(...pending.offsets.values());
    }
    for (const [producerId, { timeMs: sinceMs }] of this.decisions) {
      if (timeMs - sinceMs <= DECISION_RETENTION_MS) break;
      this.decisions.delete(producerId);
    }
    return committed;
  }

  checksum(): number {
    let sum = 0;
    for (const [producerId, { producerEpoch, offsets }] of this.pending) {
      sum = (sum + mixOf(producerId, producerEpoch, offsets.size)) >>> 0;
    }
    for (const [producerId, { decision: { term, index } }] of this.decisions) {
      sum = (sum + mixOf(producerId, term, index)) >>> 0;
    }
    return sum;
  }

  store(): Packable {
    return storedOffsets.encode({
      pending: [...this.pending].map(([producerId, { producerEpoch, offsets }]) => {
        return { producerId, producerEpoch, offsets: [...offsets.values()] };
      }),
      decisions: [...this.decisions].map(([producerId, candidate]) => ({
        producerId,
        ...candidate,
      })),
    });
  }

  static restore(packed: Packable): PendingOffsets {
    const restored = new PendingOffsets();
    const { pending, decisions } = storedOffsets.decode(packed, "held offsets");
    for (const { offsets, ...producer } of pending) {
      for (const offset of offsets) restored.addOffset(producer, offset);
    }
    for (const { producerId, ...candidate } of decisions) {
      restored.decisions.set(producerId, candidate);
    }
    return restored;
  }
}

function keyOf({ raftGroupId, group }: Pick<PendingOffset, "raftGroupId" | "group">): string {
  return `${raftGroupId} ${group}`;
}

function isNewer(candidate: Decision, other: Decision | null): boolean {
  if (other === null) return true;
  return candidate.term === other.term
    ? candidate.index > other.index
    : candidate.term > other.term;
}

const storedOffsets = t.record({
  pending: t.list(t.record({
    producerId: t.whole,
    producerEpoch: t.whole,
    offsets: t.list(pendingOffset),
  })),
  decisions: t.list(
    t.record({
      producerId: t.whole,
      decision,
      timeMs: t.whole,
      lastChange: t.since(TRANSACTION_TICKETS_LEVEL, t.nullable(lastChange), null),
    }),
  ),
});
