/**
 * This module serves `broker.fetch_ranges`, with which a coordinator reads the messages of the jobs
 * that it will deliver next. It reads each affected batch once, and returns only those messages.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { maxRecordBytes } from "../../protocol/batch/batch_reader.ts";
import { RangeSelection } from "../../protocol/batch/range_selection.ts";
import {
  type FetchRangesRequest,
  type FetchRangesResponse,
  MAX_FETCHED_RANGES,
} from "../../protocol/topics/partitions.ts";
import { BatchReader, endOffsetFor, needsReadBarrier, notOnDiskError } from "./fetching.ts";
import type { ServedPartition } from "../served_partition.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

/** The bytes of batches after which a request ends, so that it ends well before its deadline. */
const MAX_READ_BYTES = 32 * 1024 * 1024;
/** The least that one read counts for, because the log is read in blocks. */
const MIN_STEP_BYTES = 16 * 1024;

export async function fetchRanges(
  partition: ServedPartition,
  { ranges, maxBytes }: FetchRangesRequest,
  clock: Clock,
): Promise<FetchRangesResponse> {
  requireValid(partition, ranges);
  const { budget, replica } = partition;
  const selection = new RangeSelection(ranges);
  const enoughBytes = Math.max(1, Math.min(maxBytes, limits.batchBytes));
  for (let readBytes = 0; selection.nextOffset !== null;) {
    if (selection.bytes >= enoughBytes || readBytes >= MAX_READ_BYTES) break;
    if (budget.isExhausted) await budget.waitForCapacity();
    if (needsReadBarrier(partition, selection.nextOffset)) await replica.readBarrier();
    const startMs = clock.monotonicMs();
    const stepBytes = readStep(partition, selection, enoughBytes);
    if (stepBytes === null) break;
    readBytes += Math.max(stepBytes, MIN_STEP_BYTES);
    budget.charge(stepBytes, clock.monotonicMs() - startMs);
  }
  const { batches, readTo, startOffset } = selection;
  return { batches, readTo, startOffset };
}

/** Reads the next batches, and returns their size. Returns null if the response must end here. */
function readStep(
  partition: ServedPartition,
  selection: RangeSelection,
  enoughBytes: number,
): number | null {
  selection.recordStart(partition.startOffset);
  const offset = selection.nextOffset;
  const endOffset = endOffsetFor(partition, "committed");
  if (offset === null || offset >= endOffset) return null;
  const reader = new BatchReader(partition, offset, selection.stepBytes);
  // Decoding a large batch would hold the event loop, and its messages may not fit into a response.
  reader.deferLargeBatch(0);
  reader.readAvailable();
  if (reader.deferredBytes > 0) return null;
  if (reader.batches.length === 0) {
    if (reader.nextLocation !== null) throw notOnDiskError(partition, "fetch from", offset);
    selection.skipTo(endOffset);
  }
  let bytes = reader.omittedBytes;
  for (const batch of reader.batches) {
    if (selection.bytes >= enoughBytes) break;
    selection.addStored(batch);
    bytes += maxRecordBytes(batch);
  }
  return bytes;
}

function requireValid({ label }: ServedPartition, ranges: FetchRangesRequest["ranges"]): void {
  const isSorted = ranges.every(({ from, to }, at) =>
    from < to && (at === 0 || from >= ranges[at - 1].to)
  );
  if (isSorted && ranges.length <= MAX_FETCHED_RANGES) return;
  const reason = isSorted
    ? `a request may have at most ${MAX_FETCHED_RANGES} ranges`
    : "the ranges must be sorted, and must be neither empty nor overlap";
  throw new TrilogError(
    "invalid_argument",
    sentence`Cannot fetch from ${partitionNoun(label)}: ${reason}`,
  );
}
