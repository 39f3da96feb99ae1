/**
 * PURE. What programs ask for that write in transactions. Each has a transactional id, and the leader of
 * the id's home (as for groups: `homeOf`) decides about its transactions, one after the other.
 */

import * as t from "../../base/codec.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { asker, place } from "./homes.ts";
import { type AnswerOf, method, partitionFields, readMethod, type RequestOf } from "./method.ts";
import { HOMES_SINCE } from "./work.ts";

const TRANSACTIONS = { since: HOMES_SINCE, act: "use transactions" } as const;

/** As in `transactions.ts`. */
const producer = { producerId: t.whole, producerEpoch: t.whole } as const;
const identity = t.record(producer);
export type ProducerIdentity = t.Decoded<typeof identity>;

/** Null: the caller asks for itself; else a server of the cluster asks for this one. */
const askerField = { asker: t.nullable(asker) } as const;

/** A connection presents this where it holds no ticket (`../groups/DESIGN.md`). */
export const NO_TICKET = "";

/** A broker sets this field when it forwards a request of a Kafka client. */
export interface TicketRequest {
  /** The coordinator checks nothing without it: the client library renews its epoch instead. */
  readonly ticket?: string | null;
}

export interface TicketResponse {
  /** The ticket for the connection's next request. */
  readonly nextTicket?: string | null;
  /** The request has changed nothing, and the other fields of the response mean nothing. */
  readonly isTicketStale?: boolean;
}

const laterText = t.since(THIRD_LEVEL, t.nullable(t.text), null);

/** A record with fields of a later feature level, which a sender may leave out from the end. */
function withOptional<Required extends object, Optional extends object>(
  required: t.Fields<Required>,
  optional: t.Fields<Optional>,
): t.Codec<Readonly<Required> & Optional> {
  const fields = { ...required, ...optional } as t.Fields<Required & Optional>;
  return t.record(fields) as t.Codec<Readonly<Required> & Optional>;
}

function ticketRequest<Request extends object>(fields: t.Fields<Request>) {
  return withOptional<Request, TicketRequest>(fields, { ticket: laterText });
}

function ticketResponse<Response extends object>(fields: t.Fields<Response>) {
  const isTicketStale = t.since(THIRD_LEVEL, t.flag, false);
  return withOptional<Response, TicketResponse>(fields, { nextTicket: laterText, isTicketStale });
}

/** Longest time that a transaction may be open. */
export const LONGEST_TRANSACTION_MS = 15 * 60_000;

/**
 * Begins to write under an id. Whoever did so before is fenced, and what it had open is aborted; a
 * repeat may fence the first attempt.
 */
export const beginProducerMethod = method(
  "transactions.begin_producer",
  {
    ...partitionFields,
    ...askerField,
    id: t.text,
    /** A transaction that is open for longer is aborted. */
    timeoutMs: t.whole,
    /** What the caller has been up to now: it is refused where another one has come since. */
    former: t.nullable(identity),
  },
  identity,
  TRANSACTIONS,
);

/** Partitions and groups take part from now on; the first ones open a transaction. */
export const takePartMethod = method(
  "transactions.take_part",
  ticketRequest({
    ...partitionFields,
    ...askerField,
    id: t.text,
    ...producer,
    partitions: t.list(t.record({ topic: t.name, partition: t.whole })),
    /** Groups whose offsets are committed with it. */
    groups: t.list(t.name),
  }),
  ticketResponse({}),
  TRANSACTIONS,
);

/** Commits or aborts, and answers with the next identity. Readers see the outcome a moment later. */
export const endTransactionMethod = method(
  "transactions.end",
  ticketRequest({
    ...partitionFields,
    ...askerField,
    id: t.text,
    ...producer,
    commit: t.flag,
    /** The producer has another epoch from now on: whatever of this transaction comes late is void. */
    renew: t.flag,
  }),
  ticketResponse(producer),
  TRANSACTIONS,
);

const keptOffset = t.record({
  place,
  /** As in `broker.keep_offset`. */
  born: t.whole,
  generation: t.whole,
  /** "": any of a Kafka group. */
  member: t.text,
  offset: t.nullable(t.whole),
  metadata: t.nullable(t.text),
  leaderEpoch: t.nullable(t.whole),
});
export type TransactionalOffset = t.Decoded<typeof keptOffset>;

interface KafkaOffsetsRequest extends TicketRequest {
  /** The member that the client names. A static member is replaced without a new generation. */
  readonly memberId?: string | null;
}

/** The leader of a group's home keeps offsets, which count when the transaction is committed. */
export const keepOffsetsMethod = method(
  "transactions.keep_offsets",
  withOptional(
    { ...partitionFields, ...askerField, ...producer, group: t.name, offsets: t.list(keptOffset) },
    { ticket: laterText, memberId: laterText } as t.Fields<KafkaOffsetsRequest>,
  ),
  ticketResponse({
    /** One for each offset, in the form of `errorToWire`; null where it is kept. */
    errors: t.list(t.packed),
  }),
  TRANSACTIONS,
);
export type KeepOffsetsRequest = RequestOf<typeof keepOffsetsMethod>;

/** The ids of one home that the caller may use. */
export const transactionalIdsMethod = readMethod(
  "transactions.list",
  {
    ...partitionFields,
    ...askerField,
    /** Null: all. */
    id: t.nullable(t.text),
  },
  ticketResponse({
    ids: t.list(t.record({
      id: t.text,
      ...producer,
      timeoutMs: t.whole,
      /** `ended`: not all partitions know of it yet. */
      state: t.word("idle", "open", "ended"),
      /** What became of the last one; null: there was none. */
      committed: t.nullable(t.flag),
      /** Stamp at which it got into this state. */
      sinceMs: t.whole,
      partitions: t.list(t.record({ topic: t.name, partition: t.whole })),
    })),
  }),
  TRANSACTIONS,
);
export type TransactionalId = AnswerOf<typeof transactionalIdsMethod>["ids"][number];
