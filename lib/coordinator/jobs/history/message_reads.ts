/** This module reads the messages of finished jobs for their entries, within a limit of memory. */

import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { isTopicDeletedError } from "../../leadership.ts";
import type { MessageSource } from "../message_source.ts";
import type { SharePartition } from "../table/work_group.ts";
import { type FinishedJob, needsMessage } from "./history_entries.ts";

const CONCURRENT_READS = 4;
/** The memory that a decoded record takes besides its bytes. */
const RECORD_BYTES = 100;

interface ReadPartition {
  readonly records: Map<number, BatchRecord>;
  /** An offset below this that has no record has no message. */
  readTo: number;
}

/**
 * Reads until about `maxBytes` are in memory. Returns the messages of the first jobs, with null for a
 * job that has or needs none. The list is empty only if the first job shares its partition with others.
 */
export async function readMessages(
  messages: MessageSource,
  jobs: readonly FinishedJob[],
  maxBytes: number,
): Promise<(BatchRecord | null)[]> {
  const byOwner = Map.groupBy(jobs.filter(needsMessage), ({ owner }) => owner);
  const partitions = new Map<SharePartition, ReadPartition>();
  const readerCount = Math.min(CONCURRENT_READS, byOwner.size);
  const unread = byOwner.entries();
  let roomBytes = maxBytes;
  const readPartition = async (owner: SharePartition, ranges: readonly OffsetRange[]) => {
    const read: ReadPartition = { records: new Map(), readTo: 0 };
    partitions.set(owner, read);
    while (roomBytes > 0 && read.readTo < ranges.at(-1)!.to) {
      const remaining = ranges.filter(({ to }) => to > read.readTo)
        .map(({ from, to }) => ({ from: Math.max(from, read.readTo), to }));
      const fetched = await messages.readRanges(
        owner,
        remaining,
        Math.ceil(roomBytes / readerCount),
      )
        .catch((thrown) => {
          if (!isTopicDeletedError(thrown)) throw thrown;
          return { records: [], readTo: Infinity };
        });
      for (const record of fetched.records) {
        read.records.set(record.offset, record);
        roomBytes -= bytesOf(record);
      }
      read.readTo = fetched.readTo;
    }
  };
  await Promise.all(Array.from({ length: readerCount }, async () => {
    for (const [owner, list] of unread) await readPartition(owner, rangesOf(list));
  }));
  const found: (BatchRecord | null)[] = [];
  for (const job of jobs) {
    const read = needsMessage(job) ? partitions.get(job.owner)! : null;
    if (read !== null && job.result.offset >= read.readTo) break;
    found.push(read?.records.get(job.result.offset) ?? null);
  }
  return found;
}

function bytesOf({ key, value, headers }: BatchRecord): number {
  let bytes = RECORD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0);
  return bytes;
}

function rangesOf(jobs: readonly FinishedJob[]): OffsetRange[] {
  const ranges: { from: number; to: number }[] = [];
  for (const offset of new Float64Array(jobs.map(({ result }) => result.offset)).sort()) {
    const last = ranges.at(-1);
    if (last?.to === offset) last.to += 1;
    else ranges.push({ from: offset, to: offset + 1 });
  }
  return ranges;
}
