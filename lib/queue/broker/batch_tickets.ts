/**
 * Keeps the batches of an aborted transaction out of the producer's next one. After a commit, sequence
 * numbers reject a delayed batch. After an abort they cannot, because the client may have given up on
 * the batch, and may use its sequence numbers again. `../groups/DESIGN.md` has the rules.
 */

import { equalBytes } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { BatchHeader } from "../batch/batch_header.ts";
import { recordsAsStored } from "../batch/batch_reader.ts";
import type { ServedPartition } from "./served_partition.ts";

/** What the connection of a Kafka client contributes to the check of a batch. */
export interface BatchTicket {
  /**
   * False for a client whose retry may move messages to other partitions. Such a client sends one batch
   * at a time and reuses its sequence number, so its next batch collides with a delayed one.
   */
  readonly isRetrySafe: boolean;
  present(header: BatchHeader): string;
  /** Lets a retry of this batch present `ticket`. */
  grant(header: BatchHeader, ticket: string): void;
}

type Partition = Pick<ServedPartition, "machine" | "replica" | "label">;

/**
 * Throws unless a transactional batch was sent after the last abort of its epoch. The caller proposes
 * the batch in the same turn. `ticket` is null for the client library, which renews its epoch instead.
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
  if (ticket.present(header) === current) return;
  ticket.grant(header, current);
  const reason = "the batch may belong to an aborted transaction; send it again";
  throw new TrilogError("unavailable", `Cannot produce to ${label}: ${reason}`);
}

/**
 * Throws `out_of_order_sequence` where a batch has the sequence numbers of the one at `originalOffset`
 * but may hold other messages, which an acknowledgement would lose.
 */
export function requireAcknowledgeable(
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

/** Compares a batch with the stored one at `offset`. Timestamps may differ: kafkajs renews them in a retry. */
function hasSameMessages(
  { machine, replica }: Partition,
  offset: number,
  batch: Uint8Array,
): boolean {
  const location = machine.locate(offset);
  if (location?.baseOffset !== offset) return false;
  const [entry] = replica.readCommitted(location.index, 1);
  if (entry?.index !== location.index) return false;
  const stored = [...recordsAsStored(entry.data)];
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
