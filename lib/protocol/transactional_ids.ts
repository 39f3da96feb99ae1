/**
 * PURE. This module declares the methods that transactional producers call. Each producer has a
 * transactional id, which `coordinatorPartitionOf` maps to a coordinator partition, as it does for
 * a group name. The leader of that partition coordinates the id's transactions, one at a time.
 *
 * A Kafka client may keep the same producer epoch across transactions, so the epoch cannot identify
 * its delayed requests. A ticket serves that purpose. It is a token that the coordinator issues to
 * a connection, and that the connection must present with its next request (see
 * `../coordinator/DESIGN.md`).
 */

import * as t from "../base/encoding/codec.ts";
import { TRANSACTION_TICKETS_LEVEL } from "../base/stored_levels.ts";
import { asker, partitionRef } from "./coordinators.ts";
import {
  method,
  partitionFields,
  readMethod,
  type RequestOf,
  type ResponseOf,
  withConclusive,
} from "./method.ts";
import { fencedBy, unprotected } from "../base/requests/effects.ts";

/** The producer id and epoch, as in `transactions.ts`. */
const producer = { producerId: t.whole, producerEpoch: t.whole } as const;
const identity = t.record(producer);
export type ProducerIdentity = t.Decoded<typeof identity>;

/** The original caller if a server of the cluster forwards the request, and null otherwise. */
const requesterField = { asker: t.nullable(asker) } as const;

/** The value that a connection presents if it holds no ticket. */
export const NO_TICKET = "";

/** A broker sets this field when it forwards a request of a Kafka client. */
export interface TicketRequest {
  /**
   * The connection's ticket. If the request has none, the coordinator skips the ticket check,
   * because trilog's client library bumps its producer epoch instead.
   */
  readonly ticket?: string | null;
}

export interface TicketResponse {
  /** The ticket for the connection's next request. */
  readonly nextTicket?: string | null;
  /**
   * Whether the ticket was out of date. If so, nothing was changed and the other fields must be
   * ignored.
   */
  readonly isTicketStale?: boolean;
}

const optionalText = t.since(TRANSACTION_TICKETS_LEVEL, t.nullable(t.text), null);

/**
 * Returns a record codec with trailing fields of a later feature level, which a sender may omit.
 */
function withOptional<Required extends object, Optional extends object>(
  required: t.Fields<Required>,
  optional: t.Fields<Optional>,
): t.Codec<Readonly<Required> & Optional> {
  const fields = { ...required, ...optional } as t.Fields<Required & Optional>;
  return t.record(fields) as t.Codec<Readonly<Required> & Optional>;
}

function ticketRequest<Request extends object>(fields: t.Fields<Request>) {
  return withOptional<Request, TicketRequest>(fields, { ticket: optionalText });
}

function ticketResponse<Response extends object>(fields: t.Fields<Response>) {
  const isTicketStale = t.since(TRANSACTION_TICKETS_LEVEL, t.flag, false);
  return withOptional<Response, TicketResponse>(fields, {
    nextTicket: optionalText,
    isTicketStale,
  });
}

/** The maximum time for which a transaction may be open. */
export const MAX_TRANSACTION_MS = 15 * 60_000;
/**
 * The time after which a participant asks for the outcome of a transaction, because an unclean
 * recovery may have lost it. Consumers wait for it meanwhile, and asking early does no harm.
 */
export const STALE_TRANSACTION_MS = 20_000;

/**
 * Initializes a producer for a transactional id. The previous producer is fenced and its open
 * transaction is aborted. A retry may fence the first attempt.
 */
export const beginProducerMethod = withConclusive(
  "all",
  method(
    "transactions.begin_producer",
    unprotected("a copy without a former epoch fences the present producer"),
    {
      ...partitionFields,
      ...requesterField,
      id: t.text,
      /** The time after which an open transaction is aborted. */
      timeoutMs: t.whole,
      /**
       * The caller's previous producer id and epoch, if it has any. The request is refused if another
       * producer has taken the transactional id since.
       */
      former: t.nullable(identity),
    },
    identity,
  ),
);

/** Adds partitions and groups to a transaction. The first participants open the transaction. */
export const addParticipantsMethod = withConclusive(
  "all",
  method(
    "transactions.take_part",
    fencedBy("the producer's epoch"),
    ticketRequest({
      ...partitionFields,
      ...requesterField,
      id: t.text,
      ...producer,
      partitions: t.list(t.record({ topic: t.name, partition: t.whole })),
      /** The groups whose offsets are committed with the transaction. */
      groups: t.list(t.name),
    }),
    ticketResponse({}),
  ),
);

/**
 * Commits or aborts a transaction, and returns the producer id and epoch to use next. Readers see
 * the outcome shortly afterwards.
 */
export const endTransactionMethod = method(
  "transactions.end",
  fencedBy("the producer's epoch"),
  ticketRequest({
    ...partitionFields,
    ...requesterField,
    id: t.text,
    ...producer,
    commit: t.flag,
    /**
     * Whether to bump the producer's epoch, so that delayed requests of this transaction are
     * refused.
     */
    renew: t.flag,
  }),
  ticketResponse(producer),
);

const transactionalOffset = t.record({
  partitionRef,
  /** The generation in which the group was created, as in `broker.keep_offset`. */
  born: t.whole,
  generation: t.whole,
  /** The member that owns the partition, or "" for any member of a Kafka group. */
  member: t.text,
  offset: t.nullable(t.whole),
  metadata: t.nullable(t.text),
  leaderEpoch: t.nullable(t.whole),
});
export type TransactionalOffset = t.Decoded<typeof transactionalOffset>;

interface KafkaOffsetsRequest extends TicketRequest {
  /**
   * The member id that the client sent. It is needed because a static member is replaced without a
   * new generation.
   */
  readonly memberId?: string | null;
}

/** Sends offsets to a group's coordinator. They take effect when the transaction commits. */
export const transactionOffsetsMethod = withConclusive(
  "all",
  method(
    "transactions.keep_offsets",
    fencedBy("the producer's epoch"),
    withOptional(
      {
        ...partitionFields,
        ...requesterField,
        ...producer,
        group: t.name,
        offsets: t.list(transactionalOffset),
      },
      { ticket: optionalText, memberId: optionalText } as t.Fields<KafkaOffsetsRequest>,
    ),
    ticketResponse({
      /**
       * One entry per offset, which is an error in the format of `errorToWire`, or null if the offset
       * was stored.
       */
      errors: t.list(t.packed),
    }),
  ),
);
export type TransactionOffsetsRequest = RequestOf<typeof transactionOffsetsMethod>;

/** Lists the transactional ids of one coordinator partition that the caller may use. */
export const transactionalIdsMethod = readMethod(
  "transactions.list",
  {
    ...partitionFields,
    ...requesterField,
    /** The id to describe, or null for all. */
    id: t.nullable(t.text),
  },
  ticketResponse({
    ids: t.list(t.record({
      id: t.text,
      ...producer,
      timeoutMs: t.whole,
      /**
       * The state of the id. `ended` means that some participants have not received the outcome
       * yet.
       */
      state: t.word("idle", "open", "ended"),
      /** Whether the last transaction was committed, or null if there was none. */
      committed: t.nullable(t.flag),
      /** The log append time at which the id entered this state. */
      sinceMs: t.whole,
      partitions: t.list(t.record({ topic: t.name, partition: t.whole })),
    })),
  }),
);
export type TransactionalId = ResponseOf<typeof transactionalIdsMethod>["ids"][number];
