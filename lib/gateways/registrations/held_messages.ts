/**
 * A consumer that must not lose a message reads it without advancing, and confirms it later. Both
 * steps can be repeated, so they need neither request ids nor sequence numbers.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { missedMessages, rangeForDequeue } from "../../broker/fetch/readable_offsets.ts";
import type {
  CommittedOffsetHandler,
  CommittedOffsets,
} from "../../broker/links/committed_offsets.ts";
import type { ServedPartition } from "../../broker/served_partition.ts";
import { dequeueResponse } from "../../partition/commands.ts";
import { boundsOf } from "../../partition/offsets/offset_bounds.ts";
import type { confirmMethod, holdMethod } from "../../protocol/registrations/broker_methods.ts";
import { valueAt } from "./message_values.ts";

export const hold: CommittedOffsetHandler<typeof holdMethod> = async (
  partition,
  { consumer, done },
  committedOffsets,
) => {
  requireServed(partition);
  const position = done !== null && await advance(partition, committedOffsets, consumer, done)
    ? { next: done + 1 }
    : await committedOffsets.lookUp(partition, consumer);
  const range = await rangeForDequeue(partition, () => Promise.resolve(position));
  const next = position.next ?? range.startOffset;
  // An `--until-done` topic keeps messages only for the consumers that have a position.
  if (position.next === null) await pass(partition, committedOffsets, consumer, next, next);
  const offset = boundsOf(range).locate(next)?.baseOffset ?? null;
  if (offset === null) return { offset, value: null, skipped: 0 };
  if (partition.budget.isExhausted) await partition.budget.waitForCapacity();
  const value = heldValue(partition, offset);
  return { offset, value, skipped: missedMessages(partition, offset, offset - next) };
};

export const confirm: CommittedOffsetHandler<typeof confirmMethod> = async (
  partition,
  { consumer, offset },
  committedOffsets,
) => {
  requireServed(partition);
  await advance(partition, committedOffsets, consumer, offset);
  return {};
};

/** Moves a consumer past a message. Returns false if it was already beyond it. */
async function advance(
  partition: ServedPartition,
  committedOffsets: CommittedOffsets,
  consumer: number,
  offset: number,
): Promise<boolean> {
  // A new leader may not have applied the message yet.
  if (offset >= partition.machine.stableOffset) await partition.replica.readBarrier();
  if (offset >= partition.machine.stableOffset) {
    const reason = "the partition has no such message yet";
    const message = `Cannot confirm offset ${offset} of ${partition.label}: ${reason}`;
    throw new TrilogError("invalid_argument", message);
  }
  return await pass(partition, committedOffsets, consumer, offset, offset + 1) !== null;
}

function requireServed(partition: ServedPartition): void {
  partition.requireLeader("consume from");
  partition.requireOpen("consume from");
}

/**
 * Dequeues as if the partition had only the offsets from `startOffset` up to `endOffset`. That moves
 * the consumer to `endOffset`, unless it is already beyond it. Returns the offset that it has passed.
 */
async function pass(
  partition: ServedPartition,
  committedOffsets: CommittedOffsets,
  consumer: number,
  startOffset: number,
  endOffset: number,
): Promise<number | null> {
  const command = { kind: "dequeue", consumer, requestId: null, turn: null } as const;
  const offsets = { startOffset, endOffset, missing: [] };
  const response = await committedOffsets.changeWithin(partition, command, offsets);
  return dequeueResponse.decode(response).offset;
}

/** If the message has just been deleted, a retry finds the next one. */
function heldValue(partition: ServedPartition, offset: number): Uint8Array | null {
  try {
    return valueAt(partition, offset);
  } catch (thrown) {
    const { code, message } = toTrilogError(thrown);
    if (code !== "offset_out_of_range") throw thrown;
    throw new TrilogError("unavailable", message, { cause: thrown });
  }
}
