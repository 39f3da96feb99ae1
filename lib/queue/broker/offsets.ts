/** Looks offsets up. */

import { readBatchHeader } from "../batch/batch_header.ts";
import { firstOffsetAt, mostRecordBytes } from "../batch/batch_reader.ts";
import type { AnswerOf, RequestOf } from "../protocol/method.ts";
import type {
  committedOffsetMethod,
  compactedMethod,
  listOffsetsMethod,
  lostOffsetsMethod,
} from "../protocol/mod.ts";
import { endFor, Gathering, type Reads, unwritten } from "./fetching.ts";
import type { PositionHandler } from "./positions.ts";
import type { PartitionHandler, ServedPartition } from "./served_partition.ts";

/** A search by time reads the log in parts of this size. */
const SEARCH_BYTES = 1024 * 1024;

export async function listOffsets(
  partition: ServedPartition,
  request: RequestOf<typeof listOffsetsMethod>,
  reads: Reads = "committed",
): Promise<AnswerOf<typeof listOffsetsMethod>> {
  partition.requireLeader("list offsets of");
  partition.requireOpen("list offsets of");
  const { replica } = partition;
  if (request.at === "time") {
    return await partition.searches.run("time", async () => {
      await replica.readBarrier();
      return { offset: await offsetAt(partition, request.timeMs, reads) };
    });
  }
  await replica.readBarrier();
  return { offset: request.at === "earliest" ? partition.startOffset : endFor(partition, reads) };
}

export const lostOffsets: PartitionHandler<typeof lostOffsetsMethod> = async (partition) => {
  partition.requireLeader("list lost offsets of");
  await partition.replica.readBarrier();
  return { ranges: partition.lostRanges };
};

export const compacted: PartitionHandler<typeof compactedMethod> = async (partition) => {
  partition.requireLeader("look up compactions of");
  await partition.replica.readBarrier();
  return { last: partition.machine.places.last };
};

/** The first message at or after `timeMs` by the producers' clocks, or the end. */
async function offsetAt(partition: ServedPartition, timeMs: number, reads: Reads): Promise<number> {
  const { machine, replica } = partition;
  for (let next = partition.startOffset;;) {
    const place = machine.searchFrom(timeMs, next);
    if (place === null) return endFor(partition, reads);
    const part = new Gathering(partition, Math.max(next, place.baseOffset), SEARCH_BYTES, reads);
    if (!part.hasMore) return part.end;
    part.readOn();
    for (const batch of part.batches) {
      if (readBatchHeader(batch).maxTimestampMs < timeMs) continue;
      // The header may be wrong, and there may be thousands of such batches, each with a mebibyte of
      // records in some hundred bytes.
      if (partition.budget.isSpent) await partition.budget.room();
      partition.budget.take(mostRecordBytes(batch));
      const offset = firstOffsetAt(batch, timeMs, partition.startOffset);
      if (offset !== null) return offset;
    }
    if (part.batches.length === 0) throw unwritten(partition, "look up a time in", part.nextOffset);
    // Other work goes on in between; the replica may be closed then.
    await replica.readBarrier();
    next = Math.max(part.nextOffset, partition.startOffset);
  }
}

/** The committed offset and the lag of a group, for people. */
export const committedOffset: PositionHandler<typeof committedOffsetMethod> = async (
  partition,
  { group, born },
  positions,
) => {
  const offset = (await positions.in(partition).keptBy(group, born))?.offset ?? null;
  const { startOffset, machine } = partition;
  const { endOffset } = machine;
  return { offset, startOffset, endOffset, lag: machine.messagesFrom(offset ?? startOffset) };
};
