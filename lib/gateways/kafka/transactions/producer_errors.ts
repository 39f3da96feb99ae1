/**
 * This module explains why a producer has no open transaction. A partition or a group's coordinator
 * only knows that it has none, but clients recover differently from each cause. Kafka Streams, for
 * example, rejoins its group if it has been fenced, and stops after INVALID_TXN_STATE.
 */

import { isTemporary } from "../../../base/errors.ts";
import { coordinatorPartitionOf } from "../../../client/connection/coordinators.ts";
import { type ProducerIdentity, transactionalIdsMethod } from "../../../protocol/mod.ts";
import type { KafkaPeer } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import { type GroupsHost, requestOnBehalfOf } from "../groups/host.ts";

/** Asks the producer's coordinator. Returns null if that is unavailable, so that the client must retry. */
export async function whyNoTransaction(
  host: Pick<GroupsHost, "client" | "managers">,
  peer: KafkaPeer,
  id: string | null,
  { producerId, producerEpoch }: ProducerIdentity,
): Promise<KafkaErrorCode | null> {
  const { invalidTransactionState, invalidProducerIdMapping, invalidProducerEpoch } = kafkaError;
  if (!id) return invalidTransactionState;
  const request = requestOnBehalfOf(
    host,
    peer,
    coordinatorPartitionOf(id),
    transactionalIdsMethod,
    { id },
  );
  try {
    const [current] = (await request).ids;
    if (current?.producerId !== producerId) return invalidProducerIdMapping;
    return current.producerEpoch === producerEpoch ? invalidTransactionState : invalidProducerEpoch;
  } catch (thrown) {
    return isTemporary(thrown) ? null : invalidTransactionState;
  }
}
