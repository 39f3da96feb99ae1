/**
 * MACHINE. The transactional ids of a home, and the outcomes of their last transactions. `DESIGN.md`
 * has the states. An id's next transaction begins when all participants have the last outcome.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { place } from "../protocol/homes.ts";
import type { ProducerIdentity } from "../protocol/transactional_ids.ts";
import { type Decision, ended, type EndedTransaction, producer } from "../protocol/transactions.ts";
import { answer } from "../partition/commands.ts";
import type { CommandOf } from "./commands.ts";

const identity = t.record(producer);
/** To `begin_producer`, `join_transaction` and `end_transaction`. */
export const identityAnswer = answer(identity);

const stored = t.record({
  id: t.text,
  ...producer,
  /** What its owner was before: a repeat of the request that changed it is recognised by this. */
  former: t.nullable(identity),
  /** The owner of the id (`../broker/transaction_owners.ts`); "" for a caller without login. */
  user: t.label,
  timeoutMs: t.whole,
  state: t.word("idle", "open", "ended"),
  /** Stamp at which it got into this state. */
  sinceMs: t.whole,
  /** The participants; none while it is idle. */
  places: t.list(place),
  /** The outcome of the last transaction. */
  ended: t.nullable(ended),
});
/** Never changed in place. */
export type Transaction = t.Decoded<typeof stored>;

/** Kafka's epochs have 16 bits; the last one only fences. */
export const LAST_EPOCH = 2 ** 15 - 2;
/** An id that is not used for so long is forgotten, as Kafka does it. */
const MEMORY_MS = 7 * 24 * 3_600_000;
/** Where a home has so many, the idle ones that were not used for longest go earlier. */
export const MOST_IDS = 10_000;

export class TransactionTable {
  /** In the order in which they were last used. */
  private readonly ids = new Map<string, Transaction>();
  private readonly idsOfProducers = new Map<number, string>();
  private readonly unfinishedIds = new Set<string>();

  get(id: string): Transaction | undefined {
    return this.ids.get(id);
  }

  all(): Iterable<Transaction> {
    return this.ids.values();
  }

  /** Those that are open, or whose outcome some participant lacks. */
  get unfinished(): readonly Transaction[] {
    return [...this.unfinishedIds].map((id) => this.ids.get(id)!);
  }

  /**
   * Null: a partition, or a home, takes part in an open transaction of this producer. Else how to close what
   * it may have open: what is not known is aborted. `latest`: the last entry of the home.
   */
  outcomeIn(
    { producerId, producerEpoch }: ProducerIdentity,
    groupId: string,
    latest: Decision,
  ): EndedTransaction | null {
    const known = this.ids.get(this.idsOfProducers.get(producerId) ?? "");
    const isOpen = known?.state === "open" && known.producerEpoch === producerEpoch;
    if (isOpen && known.places.some((place) => place.groupId === groupId)) return null;
    const last = isOpen ? null : known?.ended ?? null;
    const isLast = last?.producerId === producerId && last.producerEpoch >= producerEpoch &&
      last.producerEpoch <= producerEpoch + 1;
    if (!isLast) return { producerId, producerEpoch, decision: latest, commit: false };
    return known!.state === "ended" ? last : { ...last, decision: latest };
  }

  /** Throws `producer_fenced` where `former` is not the last owner. */
  begin(
    { id, user, timeoutMs, former, fresh, closed }: CommandOf<"begin_producer">,
    timeMs: number,
  ): ProducerIdentity {
    const known = this.ids.get(id);
    this.requireFormer(id, former);
    if (!isOver(known, closed)) throw undecided(id);
    const isRepeat = former !== null && known !== undefined && isSame(known.former, former);
    if (known === undefined) this.makeRoom(timeMs);
    const next = known === undefined
      ? { producerId: fresh, producerEpoch: 0 }
      : isRepeat
      ? identityOf(known)
      : renewed(known, fresh);
    const owner = known?.user || user;
    const idle = { state: "idle", sinceMs: timeMs, places: [] } as const;
    this.put({ id, user: owner, timeoutMs, former, ended: known?.ended ?? null, ...next, ...idle });
    return next;
  }

  /** Of two users that take over an id at the same time, only the first becomes its owner. */
  transfer({ id, previous, user }: CommandOf<"transfer_transactional_id">): void {
    const known = this.ids.get(id);
    if (known?.user === previous) this.ids.set(id, { ...known, user });
  }

  /** Throws `producer_fenced` where an id has another owner by now than this one; null: it is new. */
  requireFormer(id: string, former: ProducerIdentity | null): void {
    const known = this.ids.get(id);
    if (known === undefined || former === null) return;
    if (!isSame(known.former, former) && !isSame(known, former)) throw fenced(id, former);
  }

  /** Throws `producer_fenced` or `no_such_producer`. */
  join(
    { id, places, closed, ticket, ...asker }: CommandOf<"join_transaction">,
    timeMs: number,
  ): ProducerIdentity {
    const known = this.require(id, asker);
    if (ticket !== null && !mayJoin(known, ticket)) throw staleTicket(id);
    if (known.state !== "open" && !isOver(known, closed)) throw undecided(id);
    const isOpen = known.state === "open";
    const present = isOpen ? known.places : [];
    const ids = new Set(present.map(({ groupId }) => groupId));
    const added = places.filter(({ groupId }) => !ids.has(groupId));
    if (isOpen && added.length === 0) return identityOf(known);
    const sinceMs = isOpen ? known.sinceMs : timeMs;
    this.put({ ...known, state: "open", sinceMs, places: [...present, ...added] });
    return identityOf(known);
  }

  /** A repeat gets the first answer. Throws also `no_transaction`. */
  end(
    { id, commit, fresh, ticket, ...asker }: CommandOf<"end_transaction">,
    { term, index, timeMs }: Pick<ApplyContext, "term" | "index" | "timeMs">,
  ): ProducerIdentity {
    const renews = fresh !== null;
    const before = this.ids.get(id);
    const wasEnded = before !== undefined && before.state !== "open" &&
      before.ended?.commit === commit && isSame(renews ? before.former : before, asker);
    if (wasEnded) return identityOf(before);
    const known = this.require(id, asker);
    if (known.state !== "open") {
      const state = "nothing takes part in one, or it has ended otherwise";
      throw new TrilogError("no_transaction", `Cannot end transaction of ${id}: ${state}`);
    }
    if (ticket !== null && ticket !== ticketOf(known)) throw staleTicket(id);
    const { producerId, producerEpoch } = known;
    const next = renews ? renewed(known, fresh) : identityOf(known);
    const marked = producerEpoch + (renews ? 1 : 0);
    const decision = { term, index };
    this.put({
      ...known,
      ...next,
      former: renews ? identityOf(known) : known.former,
      state: "ended",
      sinceMs: timeMs,
      ended: { producerId, producerEpoch: marked, decision, commit },
    });
    return next;
  }

  /** All participants have these outcomes. */
  close({ closed }: CommandOf<"closed_transactions">, timeMs: number): void {
    for (const { id, index } of closed) {
      const known = this.ids.get(id);
      if (known?.state !== "ended" || known.ended?.decision.index !== index) continue;
      this.put({ ...known, state: "idle", sinceMs: timeMs, places: [] });
    }
  }

  /**
   * The home was recovered with loss: it may have given out later epochs than it knows. So every id goes on
   * with a fresh producer.
   */
  leap(): void {
    for (const known of [...this.ids.values()]) this.put({ ...known, producerEpoch: LAST_EPOCH });
  }

  checksum(): number {
    let sum = 0;
    for (const { producerId, producerEpoch, state, places } of this.ids.values()) {
      sum = (sum + mixOf(producerId, producerEpoch, state.length, places.length)) >>> 0;
    }
    return sum;
  }

  store(): Packable {
    return storedList.encode([...this.ids.values()]);
  }

  static restore(packed: Packable): TransactionTable {
    const table = new TransactionTable();
    for (const transaction of storedList.decode(packed, "transactions")) table.put(transaction);
    return table;
  }

  private put(transaction: Transaction): void {
    const { id, producerId } = transaction;
    this.remove(id);
    this.ids.set(id, transaction);
    this.idsOfProducers.set(producerId, id);
    if (transaction.state !== "idle") this.unfinishedIds.add(id);
  }

  private remove(id: string): void {
    const known = this.ids.get(id);
    if (known === undefined) return;
    this.ids.delete(id);
    this.idsOfProducers.delete(known.producerId);
    this.unfinishedIds.delete(id);
  }

  private require(id: string, asker: ProducerIdentity): Transaction {
    const known = this.ids.get(id);
    if (known === undefined) {
      const state = "the id is not known, or was not used for a long time: begin anew";
      throw new TrilogError("no_such_producer", `Cannot go on as ${id}: ${state}`);
    }
    if (isSame(known, asker)) return known;
    throw fenced(id, asker);
  }

  /** Throws `overloaded` where all are in use. */
  private makeRoom(timeMs: number): void {
    for (const { id, state, sinceMs } of this.ids.values()) {
      if (this.ids.size < MOST_IDS && timeMs - sinceMs <= MEMORY_MS) return;
      if (state === "idle") this.remove(id);
    }
    if (this.ids.size < MOST_IDS) return;
    const state = `${MOST_IDS} others of its home have open transactions`;
    throw new TrilogError("overloaded", `Cannot begin transactions under another id: ${state}`);
  }
}

/**
 * The ticket of an id names its producer, the decision that ended its last transaction, and whether
 * the next one is open. All of that is replicated, so a ticket outlives a change of leader.
 */
export function ticketOf(known: Transaction, isOpen = known.state === "open"): string {
  const { producerId, producerEpoch } = known;
  return `${producerId} ${producerEpoch} ${lastDecisionOf(known)} ${isOpen ? "open" : "idle"}`;
}

/** The log index of the last decision in the current epoch, or 0. */
function lastDecisionOf(known: Transaction): number {
  return isSame(known.ended, known) ? known.ended!.decision.index : 0;
}

/** Whether a request was sent after the last transaction ended. Any request of a new epoch was. */
function mayJoin(known: Transaction, ticket: string): boolean {
  if (lastDecisionOf(known) === 0) return true;
  return ticket === ticketOf(known, false) || ticket === ticketOf(known, true);
}

export function staleTicket(producer: string): TrilogError {
  const reason = "the request may belong to an earlier transaction; send it again";
  return new TrilogError("stale_sequence", `Cannot continue as ${producer}: ${reason}`);
}

/** Whether all participants of the last transaction have its outcome. */
function isOver(known: Transaction | undefined, closed: number | null): boolean {
  if (known === undefined || known.state === "idle") return true;
  return known.state === "ended" && known.ended?.decision.index === closed;
}

function identityOf({ producerId, producerEpoch }: ProducerIdentity): ProducerIdentity {
  return { producerId, producerEpoch };
}

function isSame(left: ProducerIdentity | null, right: ProducerIdentity | null): boolean {
  return left?.producerId === right?.producerId && left?.producerEpoch === right?.producerEpoch;
}

/** The next epoch, or the fresh producer id where there is none. */
function renewed({ producerId, producerEpoch }: ProducerIdentity, fresh: number): ProducerIdentity {
  return producerEpoch < LAST_EPOCH
    ? { producerId, producerEpoch: producerEpoch + 1 }
    : { producerId: fresh, producerEpoch: 0 };
}

function fenced(id: string, { producerEpoch }: ProducerIdentity): TrilogError {
  const state = `epoch ${producerEpoch} is over: another program has taken the id, or its ` +
    "transaction was open for too long and was aborted";
  return new TrilogError("producer_fenced", `Cannot go on as ${id}: ${state}`);
}

export function undecided(id: string): TrilogError {
  const state = "its last transaction is not closed everywhere yet";
  return new TrilogError("unavailable", `Cannot go on as ${id}: ${state}`);
}

const storedList = t.list(stored);
