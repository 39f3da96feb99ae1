/**
 * This module serves requests that look up offsets in a partition: its start and end, the offset
 * for a timestamp, the ranges lost in unclean recoveries, the last compaction, and a group's
 * committed offset.
 */

import { readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { firstOffsetAt, maxRecordBytes } from "../../protocol/batch/batch_reader.ts";
import type { RequestOf, ResponseOf } from "../../protocol/method.ts";
import type {
  committedOffsetMethod,
  compactedMethod,
  listOffsetsMethod,
  lostOffsetsMethod,
} from "../../protocol/mod.ts";
import { pastAborted } from "./aborted_runs.ts";
import { BatchReader, endOffsetFor, type Isolation, notOnDiskError } from "./fetching.ts";
import type { CommittedOffsetHandler } from "../links/committed_offsets.ts";
import type { PartitionHandler, ServedPartition } from "../served_partition.ts";
import { forwardedOffsets } from "../links/offset_forwarding.ts";

/** A search by timestamp reads the log in chunks of this size. */
const SEARCH_BYTES = 1024 * 1024;

/** Like {@link storedOffsets}, but the partition first receives the deferred entries of histories. */
export async function listOffsets(
  partition: ServedPartition,
  request: RequestOf<typeof listOffsetsMethod>,
  isolation?: Isolation,
): Promise<ResponseOf<typeof listOffsetsMethod>> {
  const flushing = request.at === "earliest" ? null : partition.deferredEntries.beforeRead();
  if (flushing !== null) await flushing;
  return await storedOffsets(partition, request, isolation);
}

export async function storedOffsets(
  partition: ServedPartition,
  request: RequestOf<typeof listOffsetsMethod>,
  isolation: Isolation = "committed",
): Promise<ResponseOf<typeof listOffsetsMethod>> {
  partition.requireLeader("list offsets of");
  partition.requireOpen("list offsets of");
  const { replica } = partition;
  if (request.at === "time") {
    return await partition.searches.run("time", async () => {
      await replica.readBarrier();
      return { offset: await offsetAt(partition, request.timeMs, isolation) };
    });
  }
  await replica.readBarrier();
  return {
    offset: request.at === "earliest" ? partition.startOffset : endOffsetFor(partition, isolation),
  };
}

export const lostOffsets: PartitionHandler<typeof lostOffsetsMethod> = async (partition) => {
  partition.requireLeader("list lost offsets of");
  await partition.replica.readBarrier();
  return partition.gaps;
};

export const lastCompaction: PartitionHandler<typeof compactedMethod> = async (partition) => {
  partition.requireLeader("look up the last compaction of");
  await partition.replica.readBarrier();
  const { compactedBatches: { last, end }, backups, startOffset } = partition.machine;
  const to = Math.max(end, backups.sparseTo);
  const lacksFinished = partition.isUntilDone() && to > Math.max(startOffset, last?.to ?? 0);
  return {
    last: lacksFinished && partition.compaction() === null ? { to, timeMs: 0, dropped: 0 } : last,
  };
};

/**
 * Returns the offset of the first message whose producer timestamp is at or after `timeMs`, or the
 * end offset if there is none.
 */
async function offsetAt(
  partition: ServedPartition,
  timeMs: number,
  isolation: Isolation,
): Promise<number> {
  const { machine, replica } = partition;
  for (let next = partition.startOffset;;) {
    const location = machine.searchFrom(timeMs, next);
    if (location === null) return endOffsetFor(partition, isolation);
    const chunk = new BatchReader(
      partition,
      Math.max(next, location.baseOffset),
      SEARCH_BYTES,
      isolation,
    );
    if (!chunk.hasMore) return chunk.end;
    chunk.readAvailable();
    for (const batch of chunk.batches) {
      if (readBatchHeader(batch).maxTimestampMs < timeMs) continue;
      // The timestamp in a header may be wrong, so thousands of batches may have to be
      // decompressed, and a few hundred compressed bytes can expand to a mebibyte. The budget
      // limits this work per event-loop turn.
      if (partition.budget.isExhausted) await partition.budget.waitForCapacity();
      partition.budget.charge(maxRecordBytes(batch));
      const offset = firstOffsetAt(batch, timeMs, partition.startOffset);
      if (offset !== null) return offset;
    }
    if (chunk.batches.length === 0) {
      throw notOnDiskError(partition, "look up a timestamp in", chunk.nextOffset);
    }
    // The read barrier lets other work run, and fails if the replica has been closed meanwhile.
    await replica.readBarrier();
    next = Math.max(chunk.nextOffset, partition.startOffset);
  }
}

/**
 * Returns the committed offset and the lag of a group, for display. Offsets that were committed
 * before the group was created belong to a deleted group with the same name, and are ignored.
 */
export const committedOffset: CommittedOffsetHandler<typeof committedOffsetMethod> = async (
  partition,
  { group, born: createdGeneration },
  committedOffsets,
) => {
  const offset =
    (await forwardedOffsets(committedOffsets, partition).committedBy(group, createdGeneration))
      ?.offset ?? null;
  const { startOffset, machine } = partition;
  const { endOffset } = machine;
  const lag = machine.messagesFrom(pastAborted(partition, offset ?? startOffset));
  return { offset, startOffset, endOffset, lag };
};
