/**
 * MACHINE. Offsets of groups that count when the transaction is committed in which they were given. The
 * home takes part in it like a partition: it remembers the last decision about each producer, and ignores
 * any that is not newer.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import { answer } from "../partition/commands.ts";
import type { ProducerIdentity } from "../protocol/transactional_ids.ts";
import { type Decision, decision, type EndedTransaction } from "../protocol/transactions.ts";
import { staleTicket } from "./transactions.ts";

const heldOffset = t.record({
  /** Of the partition. */
  groupId: t.token,
  group: t.name,
  offset: t.nullable(t.whole),
  metadata: t.nullable(t.text),
  leaderEpoch: t.nullable(t.whole),
  /** The log index of the entry that supplied the offset; 0 below level 3. */
  index: t.since(THIRD_LEVEL, t.whole, 0),
});
export type HeldOffset = t.Decoded<typeof heldOffset>;

/** To `hold_offsets`: for each offset the answer to its claim. */
export const heldAnswer = answer(t.list(t.packed));

interface Held {
  readonly producerEpoch: number;
  /** By partition and group: the last one counts. */
  readonly offsets: Map<string, HeldOffset>;
  /** The highest index of these offsets. */
  lastIndex: number;
}

/** The last entry that held offsets of a producer in this epoch, or aborted its transaction. */
const lastChange = t.record({ producerEpoch: t.whole, index: t.whole });

interface Decided {
  readonly decision: Decision;
  readonly timeMs: number;
  readonly lastChange: t.Decoded<typeof lastChange> | null;
}

/** No message of a coordinator is delayed for longer. */
const MEMORY_MS = 3_600_000;

export class HeldOffsets {
  private readonly held = new Map<number, Held>();
  /** By producer, the latest last. */
  private readonly decisions = new Map<number, Decided>();

  /** The last decision about a producer; null: none, or long ago. */
  decisionOf(producerId: number): Decision | null {
    return this.decisions.get(producerId)?.decision ?? null;
  }

  /** Those whose offsets are held. */
  get producers(): ProducerIdentity[] {
    return [...this.held].map(([producerId, { producerEpoch }]) => ({ producerId, producerEpoch }));
  }

  /** Whether offsets of this producer and epoch are held. */
  isOpen({ producerId, producerEpoch }: ProducerIdentity): boolean {
    return this.held.get(producerId)?.producerEpoch === producerEpoch;
  }

  /** Whether a transaction has still to decide about an offset of the group in a partition. */
  has(groupId: string, group: string): boolean {
    const key = keyOf({ groupId, group });
    for (const { offsets } of this.held.values()) if (offsets.has(key)) return true;
    return false;
  }

  /** Throws `no_transaction` where one has ended after `known`, the last decision when it was asked. */
  requireOpen({ producerId }: ProducerIdentity, known: Decision | null): void {
    const last = this.decisionOf(producerId);
    if (last === null || !isNewer(last, known)) return;
    const state = "its transaction has ended meanwhile";
    throw new TrilogError("no_transaction", `Cannot keep offsets of a producer: ${state}`);
  }

  /** The ticket changes with each accepted request and each abort, but not with a commit. */
  ticketOf(producer: ProducerIdentity): string {
    return `${producer.producerEpoch} ${this.lastChangeOf(producer)}`;
  }

  /** Throws `stale_sequence`. The first offsets of an epoch need no ticket. */
  requireTicket(producer: ProducerIdentity, ticket: string): void {
    if (this.lastChangeOf(producer) === 0 || ticket === this.ticketOf(producer)) return;
    throw staleTicket(`producer ${producer.producerId}`);
  }

  private lastChangeOf({ producerId, producerEpoch }: ProducerIdentity): number {
    const held = this.held.get(producerId);
    if (held?.producerEpoch === producerEpoch) return held.lastIndex;
    const change = this.decisions.get(producerId)?.lastChange;
    return change?.producerEpoch === producerEpoch ? change.index : 0;
  }

  hold({ producerId, producerEpoch }: ProducerIdentity, offset: HeldOffset): void {
    const before = this.held.get(producerId);
    const held = before?.producerEpoch === producerEpoch
      ? before
      : { producerEpoch, offsets: new Map<string, HeldOffset>(), lastIndex: 0 };
    held.offsets.set(keyOf(offset), offset);
    held.lastIndex = Math.max(held.lastIndex, offset.index);
    this.held.set(producerId, held);
  }

  /** The offsets that count from now on. `index` is that of the entry, or 0 below level 3. */
  close(transactions: readonly EndedTransaction[], timeMs: number, index: number): HeldOffset[] {
    const committed: HeldOffset[] = [];
    for (const { producerId, producerEpoch, decision, commit } of transactions) {
      if (!isNewer(decision, this.decisionOf(producerId))) continue;
      const changedAt = commit ? this.lastChangeOf({ producerId, producerEpoch }) : index;
      const lastChange = changedAt === 0 ? null : { producerEpoch, index: changedAt };
      this.decisions.delete(producerId);
      this.decisions.set(producerId, { decision, timeMs, lastChange });
      const held = this.held.get(producerId);
      if (held === undefined || held.producerEpoch > producerEpoch) continue;
      this.held.delete(producerId);
      if (commit) committed.push(...held.offsets.values());
    }
    for (const [producerId, { timeMs: sinceMs }] of this.decisions) {
      if (timeMs - sinceMs <= MEMORY_MS) break;
      this.decisions.delete(producerId);
    }
    return committed;
  }

  checksum(): number {
    let sum = 0;
    for (const [producerId, { producerEpoch, offsets }] of this.held) {
      sum = (sum + mixOf(producerId, producerEpoch, offsets.size)) >>> 0;
    }
    for (const [producerId, { decision: { term, index } }] of this.decisions) {
      sum = (sum + mixOf(producerId, term, index)) >>> 0;
    }
    return sum;
  }

  store(): Packable {
    return storedOffsets.encode({
      held: [...this.held].map(([producerId, { producerEpoch, offsets }]) => {
        return { producerId, producerEpoch, offsets: [...offsets.values()] };
      }),
      decisions: [...this.decisions].map(([producerId, one]) => ({ producerId, ...one })),
    });
  }

  static restore(packed: Packable): HeldOffsets {
    const restored = new HeldOffsets();
    const { held, decisions } = storedOffsets.decode(packed, "held offsets");
    for (const { offsets, ...producer } of held) {
      for (const offset of offsets) restored.hold(producer, offset);
    }
    for (const { producerId, ...one } of decisions) restored.decisions.set(producerId, one);
    return restored;
  }
}

function keyOf({ groupId, group }: Pick<HeldOffset, "groupId" | "group">): string {
  return `${groupId} ${group}`;
}

function isNewer(one: Decision, other: Decision | null): boolean {
  if (other === null) return true;
  return one.term === other.term ? one.index > other.index : one.term > other.term;
}

const storedOffsets = t.record({
  held: t.list(t.record({
    producerId: t.whole,
    producerEpoch: t.whole,
    offsets: t.list(heldOffset),
  })),
  decisions: t.list(
    t.record({
      producerId: t.whole,
      decision,
      timeMs: t.whole,
      lastChange: t.since(THIRD_LEVEL, t.nullable(lastChange), null),
    }),
  ),
});
