/** Serves the consumers of the HTTP API: one replicated step fixes a message, then it is read. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { mostRecordBytes, recordsOf } from "../batch/batch_reader.ts";
import type {
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
} from "../protocol/mod.ts";
import { batchAt } from "./fetching.ts";
import { deletedAnswer, dequeueAnswer } from "../partition/commands.ts";
import { isWhole, type PositionHandler } from "./positions.ts";
import type { ServedPartition } from "./served_partition.ts";

export const dequeue: PositionHandler<typeof dequeueMethod> = async (
  partition,
  { consumer, requestId, turn },
  positions,
) => {
  partition.requireLeader("consume from");
  partition.requireOpen("consume from");
  const command = { kind: "dequeue", consumer, requestId, turn } as const;
  const { offset, skipped } = dequeueAnswer.decode(await positions.change(partition, command));
  if (partition.budget.isSpent) await partition.budget.room();
  const value = offset === null ? null : takenValue(partition, offset);
  // Offsets that are left out were passed over, not lost.
  return { offset, value, skipped: isWhole(partition) ? skipped : 0 };
};

export const consumerPosition: PositionHandler<typeof consumerPositionMethod> = async (
  partition,
  { consumer },
  positions,
) => {
  partition.requireLeader("read");
  return await positions.ofConsumer(partition, consumer);
};

export const deleteConsumer: PositionHandler<typeof deleteConsumerMethod> = async (
  partition,
  { consumer },
  positions,
) => {
  partition.requireLeader("delete consumer of");
  const answer = await positions.change(partition, { kind: "delete_consumer", consumer });
  return deletedAnswer.decode(answer);
};

/**
 * The value of a message that is the consumer's from now on. Where it cannot be read just now, the
 * request has had its effect all the same: only a repeat of it gets the message.
 */
function takenValue(partition: ServedPartition, offset: number): Uint8Array | null {
  try {
    return valueAt(partition, offset);
  } catch (thrown) {
    const { retryable, message } = toTrilogError(thrown);
    if (!retryable) throw thrown;
    throw new TrilogError("outcome_unknown", message, { cause: thrown });
  }
}

/** The value of a committed message. */
function valueAt(partition: ServedPartition, offset: number): Uint8Array | null {
  if (offset < partition.machine.startOffset) throw dropped(partition, offset, "retention");
  const batch = batchAt(partition, Math.max(offset, partition.startOffset));
  if (batch !== undefined) {
    partition.budget.take(mostRecordBytes(batch));
    for (const record of recordsOf(batch)) {
      if (record.offset === offset) return record.value?.slice() ?? null;
    }
    if (offset >= partition.startOffset) throw dropped(partition, offset, "a compaction");
  }
  // Committed by the others while this disk had no room for it, or dropped here to make room before
  // the group agreed on that: a repeat gets the same message, or the next one.
  throw new TrilogError(
    "unavailable",
    `Cannot read ${partition.label} at offset ${offset}: the message is not on this disk`,
  );
}

function dropped({ label }: ServedPartition, offset: number, by: string): TrilogError {
  const message = `Cannot read ${label} at offset ${offset}: ${by} has dropped that message`;
  return new TrilogError("offset_out_of_range", message);
}
