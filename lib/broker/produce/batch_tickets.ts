/**
 * This module keeps delayed batches of an aborted transaction out of the producer's next
 * transaction. After a commit, sequence numbers are enough to reject a delayed batch. After an
 * abort they are not, because the client may have abandoned the batch and may reuse its sequence
 * numbers.
 *
 * A ticket is a string that identifies the producer's last abort. The broker refuses a batch that
 * lacks the current ticket and records the ticket on the connection, so that only a batch which the
 * client sends again is accepted. Clients that a rejection harms are mostly exempt from it.
 * `../../coordinator/DESIGN.md` describes the rules.
 */

import { equalBytes } from "../../base/encoding/bytes.ts";
import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { BatchHeader } from "../../protocol/batch/batch_header.ts";
import { recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import { DelayedBatchStored } from "../../protocol/batch/varint.ts";
import { produceResponse } from "../../partition/commands.ts";
import type { PartitionMachine } from "../../partition/machine.ts";
import { SEQUENCE_MODULUS } from "../../partition/producers.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import { storedBatch } from "../fetch/stored_batches.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

/** A producer that is evicted from this many loses only its exemption from one rejection. */
const MAX_PRODUCERS = 4_096;

/**
 * What a rejected batch costs its client.
 *
 * - `none`: The client sends the batch again.
 * - `stalled_abort`: If the client has begun to abort, it neither resends nor discards the batch,
 *   and waits until it times out. This is librdkafka.
 * - `lost_messages`: The retry may move messages to other partitions. This is kafkajs.
 *
 * The last two kinds of client reuse the sequence number of an abandoned batch, and send a batch to
 * every partition that they add. A delayed batch that was stored therefore collides with theirs.
 */
export type RejectionCost = "none" | "stalled_abort" | "lost_messages";

/** The ticket state that the broker keeps for the connection of a Kafka client. */
export interface BatchTicket {
  readonly rejectionCost: RejectionCost;
  /** Identifies the connection, and is aborted when it closes. */
  readonly connection: AbortSignal;
  /** Returns whether the batch is known to have been sent after a time on the monotonic clock. */
  wasSentAfter(monotonicMs: number): boolean;
  ticketFor(header: BatchHeader): string;
  /** Records `ticket`, so that a retry of this batch presents it. */
  grant(header: BatchHeader, ticket: string): void;
}

export class BatchTicketRejected extends TrilogError {
  constructor(label: string) {
    const reason = "the batch may belong to an aborted transaction; send it again";
    super("unavailable", sentence`Cannot produce to ${partitionNoun(label)}: ${reason}`);
  }
}

/** What a leader knows in one term about the connections of a producer since its last abort. */
interface Writers {
  readonly ticket: string;
  readonly term: number;
  /** A time at which the abort had already happened. */
  readonly sinceMs: number;
  /** The connection whose batch was admitted first, and whether that batch was provably current. */
  first: { readonly connection: AbortSignal; readonly isProven: boolean } | null;
  /** The connection whose batch was admitted last. Its further batches need no ticket. */
  last: AbortSignal | null;
  /** The connections that were told to abort. */
  readonly refused: WeakSet<AbortSignal>;
}

interface Partition extends Pick<ServedReplica, "replica" | "label"> {
  readonly machine: PartitionMachine;
}

type ProduceResult = ReturnType<typeof produceResponse.decode>;

export class BatchTickets {
  /** It holds only the producers whose `rejectionCost` is `stalled_abort`. */
  private readonly writers = new RecentMap<number, Writers>(MAX_PRODUCERS);

  constructor(private readonly partition: Partition, private readonly clock: Clock) {}

  /**
   * Throws if a transactional batch may have been sent before the last abort in its producer epoch,
   * unless {@link resultOf} would detect that. The caller must propose the batch in the same
   * event-loop turn. `ticket` is null for trilog's client library, which starts a new epoch after
   * an abort instead.
   */
  admit(header: BatchHeader, ticket: BatchTicket | null): void {
    const { machine, label } = this.partition;
    const abortIndex = machine.transactions.lastAbortOf(header);
    if (abortIndex === 0) return;
    const reusesSequence = machine.reusesSequence(header);
    if (ticket === null) {
      if (reusesSequence) throw sequenceInUse(label, header);
      return;
    }
    const { rejectionCost, connection } = ticket;
    const current = `${header.producerEpoch} ${abortIndex}`;
    const writers = rejectionCost === "stalled_abort" ? this.writersOf(header, current) : null;
    const isProven = ticket.ticketFor(header) === current ||
      (writers !== null && ticket.wasSentAfter(writers.sinceMs));
    const isExempt = writers === null
      ? rejectionCost === "lost_messages"
      : writers.last === connection || (writers.last === null && this.isFirstAfterAbort(header));
    if (!isProven && (!isExempt || reusesSequence || connection.aborted)) {
      ticket.grant(header, current);
      throw new BatchTicketRejected(label);
    }
    if (writers === null) return;
    if (this.isFirstAfterAbort(header)) writers.first ??= { connection, isProven };
    writers.last = connection;
  }

  /**
   * Decodes the state machine's response to a transactional batch. Throws if the batch must not be
   * acknowledged, because it is not the batch that was stored with its sequence numbers.
   */
  resultOf(
    batch: Uint8Array,
    header: BatchHeader,
    ticket: BatchTicket | null,
    response: Packable,
  ): ProduceResult {
    const { machine, label } = this.partition;
    const isAfterAbort = ticket?.rejectionCost === "stalled_abort" &&
      machine.transactions.followsAbort(header);
    const refused = isAfterAbort ? this.writers.get(header.producerId)?.refused : undefined;
    // librdkafka treats it as fatal if a batch succeeds behind one that has failed.
    if (refused?.has(ticket!.connection)) throw new DelayedBatchStored(label);
    try {
      const result = produceResponse.decode(response);
      if (result.duplicate) this.requireTrueDuplicate(batch, header, result.baseOffset, ticket);
      return result;
    } catch (thrown) {
      const isOutOfOrder = thrown instanceof TrilogError && thrown.code === "out_of_order_sequence";
      if (!isAfterAbort || !isOutOfOrder || !machine.remembersSequence(header)) throw thrown;
      refused?.add(ticket.connection);
      throw new DelayedBatchStored(label);
    }
  }

  /**
   * Throws `out_of_order_sequence` if a batch has the same sequence numbers as the batch at
   * `originalOffset`, but that one may belong to an earlier transaction.
   */
  private requireTrueDuplicate(
    batch: Uint8Array,
    header: BatchHeader,
    originalOffset: number,
    ticket: BatchTicket | null,
  ): void {
    const { partition, partition: { machine, label } } = this;
    const firstOffset = machine.transactions.of(header.producerId)?.firstOffset ?? Infinity;
    if (originalOffset < firstOffset) throw sequenceInUse(label, header);
    if (ticket === null || ticket.rejectionCost === "none") return;
    if (originalOffset !== firstOffset || !machine.transactions.followsAbort(header)) return;
    const writers = this.writers.get(header.producerId);
    const first = writers?.term === partition.replica.raft.term ? writers.first : null;
    if (first?.isProven) return;
    if (!hasSameMessages(partition, originalOffset, batch)) throw sequenceInUse(label, header);
    if (ticket.rejectionCost === "lost_messages" || first?.connection === ticket.connection) return;
    // An application often repeats the messages of an aborted transaction. Equal contents therefore
    // say nothing about the batches behind the original, which this client may never send.
    const baseSequence = (header.baseSequence + header.count) % SEQUENCE_MODULUS;
    if (machine.remembersSequence({ ...header, baseSequence })) throw sequenceInUse(label, header);
  }

  private isFirstAfterAbort(header: BatchHeader): boolean {
    const { transactions } = this.partition.machine;
    return transactions.followsAbort(header) && transactions.of(header.producerId) === undefined;
  }

  private writersOf({ producerId }: BatchHeader, ticket: string): Writers {
    const { term } = this.partition.replica.raft;
    const known = this.writers.get(producerId);
    const writers = known?.ticket === ticket && known.term === term ? known : {
      ticket,
      term,
      sinceMs: this.clock.monotonicMs(),
      first: null,
      last: null,
      refused: new WeakSet<AbortSignal>(),
    };
    this.writers.set(producerId, writers);
    return writers;
  }
}

/**
 * Returns whether a batch has the same messages as the stored batch at `offset`. Timestamps are
 * ignored, because kafkajs assigns new ones when it retries.
 */
function hasSameMessages(
  partition: Partition,
  offset: number,
  batch: Uint8Array,
): boolean {
  const { machine, replica } = partition;
  const location = machine.locate(offset);
  if (location?.baseOffset !== offset) return false;
  const [entry] = replica.readCommitted(location.index, 1);
  if (entry?.index !== location.index) return false;
  const stored = [...recordsAsStored(storedBatch(partition, entry))];
  return [...recordsAsStored(batch)].every(({ key, value, headers }, at) =>
    isSame(key, stored[at].key) && isSame(value, stored[at].value) &&
    isSame(headers, stored[at].headers)
  );
}

function isSame(left: Uint8Array | null, right: Uint8Array | null): boolean {
  return left === null || right === null ? left === right : equalBytes(left, right);
}

function sequenceInUse(label: string, { baseSequence }: BatchHeader): TrilogError {
  const reason = `a batch of an earlier transaction may have used sequence ${baseSequence}; ` +
    "abort the transaction";
  return new TrilogError(
    "out_of_order_sequence",
    sentence`Cannot produce to ${partitionNoun(label)}: ${reason}`,
  );
}
