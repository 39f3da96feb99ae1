/**
 * This module finds the offsets of a partition that hold messages. A coordinator needs them to check
 * a commit and to advance a consumer of the HTTP API, because it cannot read the partition.
 */

import { maxRecordBytes, recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import { offsetsWithoutJumps, type PartitionOffsets } from "../../protocol/mod.ts";
import { BatchReader, notOnDiskError } from "./fetching.ts";
import type { ServedPartition } from "../served_partition.ts";

/** The size of one read while offsets without messages are being passed. */
const SEARCH_BYTES = 256 * 1024;

/**
 * Returns the offset range for a `dequeue` command, which gives a consumer of the HTTP API its
 * next message. Compaction or an aborted transaction can leave offsets without a message. If the
 * consumer's position is at such offsets, they are added to the range's `missing` list, so that
 * the coordinator skips them.
 */
export async function rangeForDequeue(
  partition: ServedPartition,
  lookUpPosition: () => Promise<{ readonly next: number | null }>,
): Promise<PartitionOffsets> {
  if (hasNoGaps(partition)) return await stableRange(partition);
  const { next } = await lookUpPosition();
  const range = await stableRange(partition);
  let from = Math.max(range.startOffset, (next ?? 0) - 1);
  let to = await firstMessageIn(partition, from, range.endOffset);
  if (to === from) to = await firstMessageIn(partition, from += 1, range.endOffset);
  const missing = [...range.missing, { from, to }].sort((left, right) => left.from - right.from);
  return to === from ? range : { ...range, missing };
}

/**
 * Returns the number of readable messages from `offset` on. Gaps between messages are included in
 * the count.
 */
export async function readableFrom(partition: ServedPartition, offset: number): Promise<number> {
  const { machine, startOffset, machine: { stableOffset } } = partition;
  const from = Math.max(offset, startOffset);
  const first = hasNoGaps(partition) ? from : await firstMessageIn(partition, from, stableOffset);
  return Math.max(0, machine.messagesFrom(first) - machine.messagesFrom(stableOffset));
}

/**
 * Returns the offset of the first committed message in [from, to), or the greater of the two bounds
 * if there is none. It yields to the event loop, because an aborted transaction may have any size.
 */
async function firstMessageIn(
  partition: ServedPartition,
  from: number,
  to: number,
): Promise<number> {
  const { budget } = partition;
  for (let next = from; next < to;) {
    const reader = new BatchReader(partition, next, next === from ? 1 : SEARCH_BYTES);
    if (reader.nextLocation === null) break;
    reader.readAvailable();
    if (reader.bytes === 0) throw notOnDiskError(partition, "read", next);
    budget.charge(reader.bytes + reader.omittedBytes);
    for (const batch of reader.batches) {
      budget.charge(maxRecordBytes(batch));
      for (const { offset } of recordsAsStored(batch)) {
        if (offset >= next) return Math.min(offset, to);
      }
    }
    if (budget.isExhausted) await budget.waitForCapacity();
    next = Math.max(reader.nextOffset, partition.startOffset);
  }
  return Math.max(from, to);
}

/**
 * Returns whether every retained offset has a message. Compaction, aborted transactions and
 * restored backups can leave gaps.
 */
export function hasNoGaps({ machine }: ServedPartition): boolean {
  const { compactedBatches, transactions, backups, startOffset } = machine;
  return compactedBatches.isEmpty && !transactions.hasAborted && backups.sparseTo <= startOffset;
}

/**
 * Returns how many deleted messages a consumer has missed by skipping offsets before `reached`. If
 * the partition has gaps, those offsets may never have held messages, so none is reported.
 */
export function missedMessages(
  partition: ServedPartition,
  reached: number,
  skipped: number,
): number {
  return hasNoGaps(partition) ? offsetsWithoutJumps(reached - skipped, reached) : 0;
}

/** Returns the partition's offset range for consumers, which ends at the first open transaction. */
async function stableRange(partition: ServedPartition): Promise<PartitionOffsets> {
  const range = await offsetRange(partition);
  return { ...range, endOffset: partition.machine.stableOffset };
}

/** Returns the partition's offset range and its gaps, after a read barrier. */
export async function offsetRange(
  { machine, replica }: ServedPartition,
): Promise<PartitionOffsets> {
  await replica.readBarrier();
  const { startOffset, endOffset } = machine;
  const missing = machine.missingOffsets.filter(({ to }) => to > startOffset);
  return { startOffset, endOffset, missing };
}
