/**
 * This module implements the broker methods for HTTP consumers. One replicated step selects a
 * message and advances the consumer, and the message is read afterwards.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { maxRecordBytes, recordsOf } from "../../protocol/batch/batch_reader.ts";
import { hasNoGaps, readableFrom } from "../../broker/fetch/readable_offsets.ts";
import {
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
} from "../../protocol/registrations/broker_methods.ts";
import { batchAt } from "../../broker/fetch/fetching.ts";
import { deletedResponse, dequeueResponse } from "../../partition/commands.ts";
import type { CommittedOffsetHandler } from "../../broker/links/committed_offsets.ts";
import type { ServedPartition } from "../../broker/served_partition.ts";
import type { Broker } from "../../broker/broker.ts";

export function serveHttpConsumers(broker: Pick<Broker, "handleOffsets" | "metrics">): void {
  broker.handleOffsets(dequeueMethod, async (partition, request, committedOffsets) => {
    const response = await broker.metrics.recordDequeue(
      dequeue(partition, request, committedOffsets),
    );
    const { offset } = response;
    const consumer = `consumer ${request.consumer}`;
    if (offset !== null) {
      partition.trace.recordFetched(offset, offset + 1, consumer, "the HTTP API");
    }
    return response;
  });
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
  // If the partition has gaps, skipped offsets may never have held messages, so they are not
  // reported.
  return { offset, value, skipped: hasNoGaps(partition) ? skipped : 0 };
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

/** Returns the value of a committed message. */
function valueAt(partition: ServedPartition, offset: number): Uint8Array | null {
  if (offset < partition.machine.startOffset) throw droppedError(partition, offset, "retention");
  const batch = batchAt(partition, Math.max(offset, partition.startOffset));
  if (batch !== undefined) {
    partition.budget.charge(maxRecordBytes(batch));
    for (const record of recordsOf(batch)) {
      if (record.offset === offset) return record.value?.slice() ?? null;
    }
    if (offset >= partition.startOffset) throw droppedError(partition, offset, "a compaction");
  }
  // Either the other replicas committed the message while this broker's disk was full, or this
  // replica deleted the message to free space before a `trim` command was committed. A retry gets
  // the same message or the next one.
  throw new TrilogError(
    "unavailable",
    `Cannot read ${partition.label} at offset ${offset}: the message is not on this disk`,
  );
}

function droppedError({ label }: ServedPartition, offset: number, cause: string): TrilogError {
  const message = `Cannot read ${label} at offset ${offset}: ${cause} has dropped that message`;
  return new TrilogError("offset_out_of_range", message);
}
