/**
 * A group's lag begins at its first message that is not aborted. Many clients commit only past the
 * messages that they have received, so an aborted transaction at the end would be a lag for good.
 */

import { TrilogError } from "../../base/errors.ts";
import { readBatchHeader } from "../../protocol/batch/batch_header.ts";
import type { ServedPartition } from "../served_partition.ts";
import { BatchReader } from "./fetching.ts";

const READ_BYTES = 4_096;
/** A call must not hold the event loop, so the next call continues a longer run. */
const MAX_READS = 8;
const MAX_REMEMBERED = 1_000;

/** How far the aborted run at each offset has been followed. An abort is final. */
const reached = new WeakMap<ServedPartition, Map<number, number>>();

/** Returns the offset that follows the aborted batches at `offset`, or `offset` if there are none. */
export function pastAborted(partition: ServedPartition, offset: number): number {
  const { transactions, startOffset } = partition.machine;
  const from = Math.max(offset, startOffset);
  if (!transactions.mayBeAborted(from)) return from;
  const runs = reached.getOrInsertComputed(partition, () => new Map());
  let next = runs.get(from) ?? from;
  for (let reads = 0; reads < MAX_READS && transactions.mayBeAborted(next); reads += 1) {
    const after = pastEmptyBatches(partition, next);
    if (after === next) break;
    next = after;
  }
  if (runs.size >= MAX_REMEMBERED) runs.clear();
  runs.set(from, next);
  return next;
}

/** Reads once. A read of committed messages replaces aborted batches with empty ones. */
function pastEmptyBatches(partition: ServedPartition, offset: number): number {
  const reader = new BatchReader(partition, offset, READ_BYTES);
  try {
    reader.readAvailable();
  } catch (thrown) {
    // A corrupt entry is being repaired, and counts as lag until then.
    if (thrown instanceof TrilogError) return offset;
    throw thrown;
  }
  const first = reader.batches.map((batch) => readBatchHeader(batch)).find(({ count }) =>
    count > 0
  );
  return Math.max(offset, first?.baseOffset ?? reader.nextOffset);
}
