/**
 * This module implements the broker methods for HTTP consumers. One replicated step selects a
 * message and advances the consumer, and the message is read afterwards.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { missedMessages, readableFrom } from "../../broker/fetch/readable_offsets.ts";
import {
  confirmMethod,
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
  type DequeueResponse,
  holdMethod,
} from "../../protocol/registrations/broker_methods.ts";
import { deletedResponse, dequeueResponse } from "../../partition/commands.ts";
import type { CommittedOffsetHandler } from "../../broker/links/committed_offsets.ts";
import type { ServedPartition } from "../../broker/served_partition.ts";
import type { Broker } from "../../broker/broker.ts";
import { confirm, hold } from "./held_messages.ts";
import { valueAt } from "./message_values.ts";

export function serveHttpConsumers(broker: Pick<Broker, "handleOffsets" | "metrics">): void {
  const recorded = async (
    partition: ServedPartition,
    consumer: number,
    delivery: Promise<DequeueResponse>,
  ) => {
    const response = await broker.metrics.recordDequeue(delivery);
    const { offset } = response;
    if (offset !== null) {
      partition.trace.recordFetched(offset, offset + 1, `consumer ${consumer}`, "the HTTP API");
    }
    return response;
  };
  broker.handleOffsets(
    dequeueMethod,
    (partition, request, offsets) =>
      recorded(partition, request.consumer, dequeue(partition, request, offsets)),
  );
  broker.handleOffsets(
    holdMethod,
    (partition, request, offsets) =>
      recorded(partition, request.consumer, hold(partition, request, offsets)),
  );
  broker.handleOffsets(confirmMethod, confirm);
  broker.handleOffsets(consumerPositionMethod, consumerPosition);
  broker.handleOffsets(deleteConsumerMethod, deleteConsumer);
}

export const dequeue: CommittedOffsetHandler<typeof dequeueMethod> = async (
  partition,
  { consumer, requestId, sequence },
  committedOffsets,
) => {
  partition.requireLeader("consume from");
  partition.requireOpen("consume from");
  // The command's `turn` field is the consumer's request sequence number.
  const command = {
    kind: "dequeue",
    consumer,
    requestId,
    turn: sequence,
  } as const;
  const { offset, skipped } = dequeueResponse.decode(
    await committedOffsets.change(partition, command),
  );
  if (partition.budget.isExhausted) await partition.budget.waitForCapacity();
  const value = offset === null ? null : dequeuedValue(partition, offset);
  const reached = offset ?? partition.machine.stableOffset;
  return { offset, value, skipped: missedMessages(partition, reached, skipped) };
};

const consumerPosition: CommittedOffsetHandler<typeof consumerPositionMethod> = async (
  partition,
  { consumer },
  committedOffsets,
) => {
  partition.requireLeader("read");
  const { next, answeredRequests } = await committedOffsets.lookUp(partition, consumer);
  const size = await readableFrom(partition, next ?? partition.machine.startOffset);
  return { size, sequence: answeredRequests };
};

const deleteConsumer: CommittedOffsetHandler<typeof deleteConsumerMethod> = async (
  partition,
  { consumer },
  committedOffsets,
) => {
  partition.requireLeader("delete consumer of");
  const response = await committedOffsets.change(partition, { kind: "delete_consumer", consumer });
  return deletedResponse.decode(response);
};

/**
 * Reads the value of a message that was just dequeued. If that fails temporarily, the consumer has
 * still advanced, so the error is `outcome_unknown` and only a retry of the same request gets the
 * message.
 */
function dequeuedValue(partition: ServedPartition, offset: number): Uint8Array | null {
  try {
    return valueAt(partition, offset);
  } catch (thrown) {
    const { retryable, message } = toTrilogError(thrown);
    if (!retryable) throw thrown;
    throw new TrilogError("outcome_unknown", message, { cause: thrown });
  }
}
