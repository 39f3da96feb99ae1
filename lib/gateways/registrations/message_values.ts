/** A consumer of the HTTP API gets one message at a time, which is read from its batch. */

import { TrilogError } from "../../base/errors.ts";
import { batchAt } from "../../broker/fetch/fetching.ts";
import type { ServedPartition } from "../../broker/served_partition.ts";
import { maxRecordBytes, recordsOf } from "../../protocol/batch/batch_reader.ts";

/** Returns the value of a committed message. */
export function valueAt(partition: ServedPartition, offset: number): Uint8Array | null {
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
