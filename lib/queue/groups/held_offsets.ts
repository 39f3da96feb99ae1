/**
 * MACHINE. Offsets of groups that count when the transaction is committed in which they were given. The
 * home takes part in it like a partition: it remembers the last decision about each producer, and ignores
 * any that is not newer.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import { answer } from "../partition/commands.ts";
import type { ProducerIdentity } from "../protocol/transactional_ids.ts";
import { type Decision, decision, type EndedTransaction } from "../protocol/transactions.ts";

const heldOffset = t.record({
  /** Of the partition. */
  groupId: t.token,
  group: t.name,
  offset: t.nullable(t.whole),
  metadata: t.nullable(t.text),
  leaderEpoch: t.nullable(t.whole),
});
export type HeldOffset = t.Decoded<typeof heldOffset>;

/** To `hold_offsets`: for each offset the answer to its claim. */
export const heldAnswer = answer(t.list(t.packed));

interface Held {
  readonly producerEpoch: number;
  /** By partition and group: the last one counts. */
  readonly offsets: Map<string, HeldOffset>;
}

/** No message of a coordinator is delayed for longer. */
const MEMORY_MS = 3_600_000;

export class HeldOffsets {
  private readonly held = new Map<number, Held>();
  /** By producer, the latest last. */
  private readonly decisions = new Map<number, { decision: Decision; timeMs: number }>();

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

  hold({ producerId, producerEpoch }: ProducerIdentity, offset: HeldOffset): void {
    const before = this.held.get(producerId);
    const offsets = before?.producerEpoch === producerEpoch ? before.offsets : new Map();
    offsets.set(keyOf(offset), offset);
    this.held.set(producerId, { producerEpoch, offsets });
  }

  /** The offsets that count from now on. */
  close(transactions: readonly EndedTransaction[], timeMs: number): HeldOffset[] {
    const committed: HeldOffset[] = [];
    for (const { producerId, producerEpoch, decision, commit } of transactions) {
      if (!isNewer(decision, this.decisionOf(producerId))) continue;
      this.decisions.delete(producerId);
      this.decisions.set(producerId, { decision, timeMs });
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
  decisions: t.list(t.record({ producerId: t.whole, decision, timeMs: t.whole })),
});
