/**
 * This module keeps delayed batches of an aborted transaction out of the producer's next
 * transaction. After a commit, sequence numbers are enough to reject a delayed batch. After an
 * abort they are not, because the client may have abandoned the batch and may reuse its sequence
 * numbers.
 *
 * A ticket is a string that identifies the producer's last abort. The broker refuses a batch that
 * lacks the current ticket and records the ticket on the connection, so that only a batch which the
 * client sends again is accepted. `../coordinator/DESIGN.md` describes the rules.
 */

import { equalBytes } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { BatchHeader } from "../batch/batch_header.ts";
import { recordsAsStored } from "../batch/batch_reader.ts";
import type { ServedPartition } from "./served_partition.ts";
import { storedBatch } from "./stored_batches.ts";

/** The ticket state that the broker keeps for the connection of a Kafka client. */
export interface BatchTicket {
  /**
   * Whether the client can safely retry a batch. The value is false for a client whose retry may
   * move messages to other partitions. Such a client sends one batch at a time and reuses the
   * sequence number of an abandoned batch. A delayed batch can then be detected, because the
   * client's next batch has the same sequence number.
   */
  readonly isRetrySafe: boolean;
  ticketFor(header: BatchHeader): string;
  /** Records `ticket`, so that a retry of this batch presents it. */
  grant(header: BatchHeader, ticket: string): void;
}

type Partition = Pick<ServedPartition, "machine" | "replica" | "label">;

/**
 * Throws unless a transactional batch was sent after the last abort in its producer epoch. The
 * caller must propose the batch in the same event-loop turn. `ticket` is null for trilog's client
 * library, which starts a new epoch after an abort instead.
 */
export function requireTicket(
  { machine, label }: Partition,
  header: BatchHeader,
  ticket: BatchTicket | null,
): void {
  const abortIndex = machine.transactions.lastAbortOf(header);
  if (abortIndex === 0) return;
  if (!ticket?.isRetrySafe && !machine.reusesSequence(header)) return;
  if (ticket === null) throw sequenceInUse(label, header);
  const current = `${header.producerEpoch} ${abortIndex}`;
  if (ticket.ticketFor(header) === current) return;
  ticket.grant(header, current);
  const reason = "the batch may belong to an aborted transaction; send it again";
  throw new TrilogError("unavailable", `Cannot produce to ${label}: ${reason}`);
}

/**
 * Throws `out_of_order_sequence` if a batch has the same sequence numbers as the batch at
 * `originalOffset` but may contain different messages. Acknowledging it as a duplicate would lose
 * those messages.
 */
export function requireTrueDuplicate(
  partition: Partition,
  batch: Uint8Array,
  header: BatchHeader,
  originalOffset: number,
  ticket: BatchTicket | null,
): void {
  const { machine: { transactions }, label } = partition;
  const firstOffset = transactions.of(header.producerId)?.firstOffset ?? Infinity;
  if (originalOffset < firstOffset) throw sequenceInUse(label, header);
  const isUnchecked = ticket?.isRetrySafe === false && transactions.followsAbort(header);
  if (!isUnchecked || originalOffset !== firstOffset) return;
  if (!hasSameMessages(partition, originalOffset, batch)) throw sequenceInUse(label, header);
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
  return new TrilogError("out_of_order_sequence", `Cannot produce to ${label}: ${reason}`);
}
