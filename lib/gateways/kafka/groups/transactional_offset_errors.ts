/** This module chooses the error codes of TxnOffsetCommit that each client understands. */

import { toTrilogError } from "../../../base/errors.ts";
import { TicketRejected } from "../transactions/coordinator_tickets.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import { transactionErrorOf } from "./host.ts";

/**
 * The first version of TxnOffsetCommit that identifies the member (KIP-447). Clients that send this
 * version also understand PRODUCER_FENCED.
 */
const MEMBER_ID_MIN_VERSION = 3;

/**
 * Replaces STALE_MEMBER_EPOCH, which producers do not understand, with ILLEGAL_GENERATION, as Kafka
 * does.
 */
export function errorCodeForProducers(errorCode: KafkaErrorCode): KafkaErrorCode {
  return errorCode === kafkaError.staleMemberEpoch ? kafkaError.illegalGeneration : errorCode;
}

export function errorCodeOf(thrown: unknown, version: number): KafkaErrorCode {
  // kafkajs sends the older versions of this request, and retries it only if the error code is
  // UNKNOWN_TOPIC_OR_PARTITION.
  if (thrown instanceof TicketRejected && version < MEMBER_ID_MIN_VERSION) {
    return kafkaError.unknownTopicOrPartition;
  }
  if (toTrilogError(thrown).code === "fenced") return kafkaError.illegalGeneration;
  const code = transactionErrorOf(thrown, version >= MEMBER_ID_MIN_VERSION);
  return code === kafkaError.concurrentTransactions ? kafkaError.coordinatorLoadInProgress : code;
}
