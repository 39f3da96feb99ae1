/**
 * MACHINE. This module stores the transactional ids of a coordinator partition and the outcomes of
 * their last transactions. `../DESIGN.md` describes the states. The next transaction of an id can
 * begin only when all participants (the partitions that a transaction writes to) have acknowledged
 * the previous outcome. The previous transaction is then called closed.
 *
 * In commands, `fresh` is an unused producer id, and `closed` is the log index of the decision that
 * all participants have acknowledged. The error texts are part of the feature level and must not
 * change.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { partitionRef } from "../../protocol/coordinators.ts";
import type { ProducerIdentity } from "../../protocol/transactional_ids.ts";
import {
  type Decision,
  ended,
  type EndedTransaction,
  producer,
} from "../../protocol/transactions.ts";
import { responseCodec } from "../../partition/commands.ts";
import type { CommandOf } from "../commands.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../base/server_limits.ts";
import { storedLogTime } from "../../base/time/time_kinds.ts";
import { refusal } from "../../base/refusals/refusal.ts";

const identity = t.record(producer);
/** The response to `begin_producer`, `join_transaction` and `end_transaction`. */
export const identityResponse = responseCodec(identity);

const stored = t.record({
  id: t.text,
  ...producer,
  /**
   * The previous producer id and epoch. They identify a retry of the request that assigned the
   * current id and epoch.
   */
  former: t.nullable(identity),
  /**
   * The user who owns the id (see `./transaction_owners.ts`), or "" for a caller without a
   * login.
   */
  user: t.label,
  timeoutMs: t.whole,
  state: t.word("idle", "open", "ended"),
  /** The log append time at which the id entered this state. */
  sinceMs: storedLogTime,
  /** The participants. The list is empty in the idle state. */
  partitionRefs: t.list(partitionRef),
  /** The outcome of the last transaction. */
  ended: t.nullable(ended),
});
/** The state of a transactional id. It is immutable. */
export type Transaction = t.Decoded<typeof stored>;

/**
 * The highest usable epoch. Kafka's epochs have 16 bits, and the last one is reserved for fencing.
 */
export const LAST_EPOCH = 2 ** 15 - 2;
/** An id that is unused for this long expires, as in Kafka. */
export const ID_EXPIRY_MS = 7 * 24 * 3_600_000;

export class TransactionTable {
  /** The ids, least recently used first. */
  private readonly ids = new Map<string, Transaction>();
  private readonly idsOfProducers = new Map<number, string>();
  private readonly unfinishedIds = new Set<string>();

  constructor(private readonly limits: ServerLimits = DEFAULT_LIMITS) {}

  get(id: string): Transaction | undefined {
    return this.ids.get(id);
  }

  ofProducer(producerId: number): Transaction | undefined {
    return this.ids.get(this.idsOfProducers.get(producerId) ?? "");
  }

  all(): Iterable<Transaction> {
    return this.ids.values();
  }

  /** The transactions that are open, or whose outcome a participant has not acknowledged. */
  get unfinished(): readonly Transaction[] {
    return [...this.unfinishedIds].map((id) => this.ids.get(id)!);
  }

  /**
   * Returns null if the participant `raftGroupId` belongs to an open transaction of this producer.
   * Otherwise returns the outcome that the participant must apply to the producer's unfinished
   * writes. For an unknown transaction, that outcome is an abort. `latest` is the last log entry of
   * this coordinator partition.
   */
  outcomeFor(
    { producerId, producerEpoch }: ProducerIdentity,
    raftGroupId: string,
    latest: Decision,
  ): EndedTransaction | null {
    // The end of a transaction in the last epoch has given its id another producer id.
    const existing = this.ofProducer(producerId) ??
      this.unfinished.find(({ state, ended }) =>
        state === "ended" && ended!.producerId === producerId
      );
    const isOpen = existing?.state === "open" && existing.producerEpoch === producerEpoch;
    if (
      isOpen &&
      existing.partitionRefs.some((participant) => participant.raftGroupId === raftGroupId)
    ) {
      return null;
    }
    const last = isOpen ? null : existing?.ended ?? null;
    const isLast = last?.producerId === producerId && last.producerEpoch >= producerEpoch &&
      last.producerEpoch <= producerEpoch + 1;
    if (!isLast) return { producerId, producerEpoch, decision: latest, commit: false };
    return existing!.state === "ended" ? last : { ...last, decision: latest };
  }

  /** Assigns a producer id and epoch. Throws `producer_fenced` if `former` has been superseded. */
  begin(
    { id, user, timeoutMs, former, fresh, closed }: CommandOf<"begin_producer">,
    timeMs: number,
  ): ProducerIdentity {
    const existing = this.ids.get(id);
    this.requireFormer(id, former);
    if (!isClosed(existing, closed)) throw notClosedError(id);
    const isRetry = former !== null && existing !== undefined && isSame(existing.former, former);
    if (existing === undefined) this.evictIds(timeMs);
    const next = existing === undefined
      ? { producerId: fresh, producerEpoch: 0 }
      : isRetry
      ? identityOf(existing)
      : nextIdentity(existing, fresh);
    const owner = existing?.user || user;
    const idle = { state: "idle", sinceMs: timeMs, partitionRefs: [] } as const;
    this.put({
      id,
      user: owner,
      timeoutMs,
      former,
      ended: existing?.ended ?? null,
      ...next,
      ...idle,
    });
    return next;
  }

  /** Changes the owner. If two users take over an id at the same time, only the first succeeds. */
  transfer({ id, previous, user }: CommandOf<"transfer_transactional_id">): void {
    const existing = this.ids.get(id);
    if (existing?.user === previous) this.ids.set(id, { ...existing, user });
  }

  /**
   * Throws `producer_fenced` if the identity `former` has been superseded. `former` is null for a
   * new producer.
   */
  requireFormer(id: string, former: ProducerIdentity | null): void {
    const existing = this.ids.get(id);
    if (existing === undefined || former === null) return;
    if (!isSame(existing.former, former) && !isSame(existing, former)) throw fenced(id, former);
  }

  /** Adds participants to a transaction. Throws `producer_fenced` or `no_such_producer`. */
  join(
    { id, partitionRefs, closed, ticket, ...requester }: CommandOf<"join_transaction">,
    timeMs: number,
  ): ProducerIdentity {
    const existing = this.require(id, requester);
    if (ticket !== null && !mayJoin(existing, ticket)) throw staleTicket(id);
    if (existing.state !== "open" && !isClosed(existing, closed)) throw notClosedError(id);
    const isOpen = existing.state === "open";
    const current = isOpen ? existing.partitionRefs : [];
    const ids = new Set(current.map(({ raftGroupId }) => raftGroupId));
    const added = partitionRefs.filter(({ raftGroupId }) => !ids.has(raftGroupId));
    if (isOpen && added.length === 0) return identityOf(existing);
    const sinceMs = isOpen ? existing.sinceMs : timeMs;
    this.put({ ...existing, state: "open", sinceMs, partitionRefs: [...current, ...added] });
    return identityOf(existing);
  }

  /**
   * Commits or aborts a transaction. A retry gets the original response. Throws like `join`, or
   * `no_transaction`.
   */
  end(
    { id, commit, fresh, ticket, ...requester }: CommandOf<"end_transaction">,
    { term, index, timeMs }: Pick<ApplyContext, "term" | "index" | "timeMs">,
  ): ProducerIdentity {
    const bumpsEpoch = fresh !== null;
    const before = this.ids.get(id);
    const isRetry = before !== undefined && before.state !== "open" &&
      before.ended?.commit === commit && isSame(bumpsEpoch ? before.former : before, requester);
    if (isRetry) return identityOf(before);
    const existing = this.require(id, requester);
    if (existing.state !== "open") {
      // The text means that no participant was added, or that the other outcome was decided.
      throw refusal("no_open_transaction", { id });
    }
    if (ticket !== null && ticket !== ticketOf(existing)) throw staleTicket(id);
    const { producerId, producerEpoch } = existing;
    const next = bumpsEpoch ? nextIdentity(existing, fresh) : identityOf(existing);
    const markerEpoch = producerEpoch + (bumpsEpoch ? 1 : 0);
    const decision = { term, index };
    this.put({
      ...existing,
      ...next,
      former: bumpsEpoch ? identityOf(existing) : existing.former,
      state: "ended",
      sinceMs: timeMs,
      ended: { producerId, producerEpoch: markerEpoch, decision, commit },
    });
    return next;
  }

  /** Records that all participants have acknowledged these outcomes. */
  close({ closed }: CommandOf<"closed_transactions">, timeMs: number): void {
    for (const { id, index } of closed) {
      const existing = this.ids.get(id);
      if (existing?.state !== "ended" || existing.ended?.decision.index !== index) continue;
      this.put({ ...existing, state: "idle", sinceMs: timeMs, partitionRefs: [] });
    }
  }

  /**
   * Forces every transactional id to get a new producer id after an unclean recovery. The lost log
   * entries may have issued epochs, and those must not be issued again.
   */
  bumpAfterRecovery(): void {
    for (const existing of [...this.ids.values()]) {
      this.put({ ...existing, producerEpoch: LAST_EPOCH });
    }
  }

  checksum(): number {
    let sum = 0;
    for (const { producerId, producerEpoch, state, partitionRefs } of this.ids.values()) {
      sum = (sum + mixOf(producerId, producerEpoch, state.length, partitionRefs.length)) >>> 0;
    }
    return sum;
  }

  store(): Packable {
    return storedList.encode([...this.ids.values()]);
  }

  static restore(packed: Packable, limits?: ServerLimits): TransactionTable {
    const table = new TransactionTable(limits);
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
    const existing = this.ids.get(id);
    if (existing === undefined) return;
    this.ids.delete(id);
    this.idsOfProducers.delete(existing.producerId);
    this.unfinishedIds.delete(id);
  }

  private require(id: string, requester: ProducerIdentity): Transaction {
    const existing = this.ids.get(id);
    if (existing === undefined) {
      throw refusal("transactional_id_missing", { id });
    }
    if (isSame(existing, requester)) return existing;
    throw fenced(id, requester);
  }

  /**
   * Evicts expired or idle ids to make space for a new one. Throws `overloaded` if all are in use.
   */
  private evictIds(timeMs: number): void {
    const { transactionalIds } = this.limits;
    for (const { id, state, sinceMs } of this.ids.values()) {
      if (this.ids.size < transactionalIds && timeMs - sinceMs <= ID_EXPIRY_MS) return;
      if (state === "idle") this.remove(id);
    }
    if (this.ids.size < transactionalIds) return;
    // The text means that all ids of this coordinator partition ("home") are in use.
    throw refusal("too_many_transactions", { max: transactionalIds });
  }
}

/**
 * Returns the ticket of an id, which is a token that prevents a delayed request from affecting a
 * later transaction. It consists of the producer, the decision that ended the last transaction, and
 * whether the next transaction is open. All of that is replicated, so a ticket stays valid after a
 * leader change.
 */
export function ticketOf(existing: Transaction, isOpen = existing.state === "open"): string {
  const { producerId, producerEpoch } = existing;
  return `${producerId} ${producerEpoch} ${lastDecisionOf(existing)} ${isOpen ? "open" : "idle"}`;
}

/** Returns the log index of the last decision in the current epoch, or 0. */
function lastDecisionOf(existing: Transaction): number {
  return isSame(existing.ended, existing) ? existing.ended!.decision.index : 0;
}

/**
 * Returns whether the ticket shows that a request was sent after the last transaction ended. Every
 * ticket is accepted if no transaction has ended in the current epoch.
 */
function mayJoin(existing: Transaction, ticket: string): boolean {
  if (lastDecisionOf(existing) === 0) return true;
  return ticket === ticketOf(existing, false) || ticket === ticketOf(existing, true);
}

function staleTicket(id: string): TrilogError {
  return refusal("stale_ticket", { id });
}

/** Returns whether all participants of the last transaction have acknowledged its outcome. */
function isClosed(existing: Transaction | undefined, closed: number | null): boolean {
  if (existing === undefined || existing.state === "idle") return true;
  return existing.state === "ended" && existing.ended?.decision.index === closed;
}

function identityOf({ producerId, producerEpoch }: ProducerIdentity): ProducerIdentity {
  return { producerId, producerEpoch };
}

export function isSame(left: ProducerIdentity | null, right: ProducerIdentity | null): boolean {
  return left?.producerId === right?.producerId && left?.producerEpoch === right?.producerEpoch;
}

/** Returns the next epoch, or the producer id `fresh` if the epochs are exhausted. */
function nextIdentity(
  { producerId, producerEpoch }: ProducerIdentity,
  fresh: number,
): ProducerIdentity {
  return producerEpoch < LAST_EPOCH
    ? { producerId, producerEpoch: producerEpoch + 1 }
    : { producerId: fresh, producerEpoch: 0 };
}

function fenced(id: string, { producerEpoch }: ProducerIdentity): TrilogError {
  return refusal("transactional_id_fenced", { id, epoch: producerEpoch });
}

export function notClosedError(id: string): TrilogError {
  // The text means that some participant has not acknowledged the last outcome yet.
  return refusal("transaction_not_closed", { id });
}

const storedList = t.list(stored);
