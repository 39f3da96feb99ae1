/**
 * PURE. Transactions: the leader of a home decides whether one is committed, and tells the partitions
 * that it wrote to. The coordinator of a producer leads the home with the number `producerId % HOMES`.
 */

import * as t from "../../base/codec.ts";
import { place } from "./homes.ts";
import { method, partitionFields, readMethod } from "./method.ts";
import { HOMES_SINCE } from "./work.ts";

const TRANSACTIONS = { since: HOMES_SINCE, act: "use transactions" } as const;

/** A number, and how often it has changed hands: of two with one number, the higher epoch counts. */
export const producer = {
  producerId: t.packed as t.Codec<number>,
  producerEpoch: t.whole,
} as const;

/** The log id of the coordinator's entry that ended the transaction: the later one is higher. */
export const decision = t.record({ term: t.whole, index: t.whole });

export type Decision = t.Decoded<typeof decision>;

export const ended = t.record({ ...producer, decision, commit: t.flag });
export type EndedTransaction = t.Decoded<typeof ended>;

/**
 * Coordinators call it at the leader of each partition that took part, and at the leader of each home
 * that keeps offsets of the transaction, until it is answered. What is known there does nothing.
 */
export const closeTransactionsMethod = method(
  "broker.close_transactions",
  { ...partitionFields, ended: t.list(ended) },
  {},
  TRANSACTIONS,
);

/** A partition's leader asks it before the first batch of a transaction is appended. */
export const takesPartMethod = readMethod(
  "transactions.takes_part",
  { ...partitionFields, ...producer, place },
  {
    /** False: no transaction of that producer and epoch is open that the partition was added to. */
    open: t.flag,
    /** How to close one that is open in the partition all the same; null while it is open. */
    ended: t.nullable(ended),
  },
  TRANSACTIONS,
);
