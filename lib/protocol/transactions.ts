/**
 * PURE. This module declares the methods between a transaction coordinator and the participants of
 * a transaction. The coordinator decides the outcome and sends it to the participants. A producer's
 * coordinator is the leader of coordinator partition `producerId % COORDINATOR_PARTITIONS`.
 */

import * as t from "../base/encoding/codec.ts";
import { REPEATED_CHECKS_LEVEL } from "../base/stored_levels.ts";
import { partitionRef } from "./coordinators.ts";
import { method, partitionFields, readMethod } from "./method.ts";
import { fencedBy } from "../base/requests/effects.ts";

/** A producer id and its epoch. For the same id, a higher epoch fences a lower one. */
export const producer = {
  producerId: t.packed as t.Codec<number>,
  producerEpoch: t.whole,
} as const;

/**
 * The term and index of the coordinator's log entry that ended a transaction. A later decision has
 * a higher term or index.
 */
export const decision = t.record({ term: t.whole, index: t.whole });

export type Decision = t.Decoded<typeof decision>;

export const ended = t.record({ ...producer, decision, commit: t.flag });
export type EndedTransaction = t.Decoded<typeof ended>;

/**
 * Delivers outcomes to a participant, which is a partition that was written to or a coordinator
 * partition with pending offsets. The coordinator retries until it gets a response. Outcomes that
 * the participant already knows have no effect.
 */
export const closeTransactionsMethod = method(
  "broker.close_transactions",
  fencedBy("the producer's epoch"),
  { ...partitionFields, ended: t.list(ended) },
  {},
);

/**
 * Checks that a partition is a participant. Its leader calls this before it appends the first batch
 * of a transaction.
 */
export const verifyParticipantMethod = readMethod(
  "transactions.takes_part",
  { ...partitionFields, ...producer, partitionRef },
  {
    /**
     * Whether this producer and epoch have an open transaction to which the partition was added.
     */
    open: t.flag,
    /**
     * The outcome with which the partition must close any transaction that it still has open, or
     * null if `open` is true.
     */
    ended: t.nullable(ended),
    /**
     * The stored owner of the producer's transactional id. It is "" if no user has used the id, and
     * null if the producer is unknown.
     */
    owner: t.since(REPEATED_CHECKS_LEVEL, t.nullable(t.text), null),
  },
);
