/** This module reads a batch from a partition's log, whether it is in one entry or in pieces. */

import { acquireBytes, releaseBuffer } from "../../base/encoding/buffer_pool.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import { batchIn } from "../../partition/commands.ts";
import { entriesBefore, joinPieces, largeHeaderIn } from "../../partition/pieces.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

type Partition = Pick<ServedReplica, "replica" | "label">;

/**
 * Returns the batch that is stored in an applied entry, or whose first piece is. The result may be
 * a view of the entry. Throws `unavailable` if a piece is not on this broker's disk yet.
 */
export function storedBatch(partition: Partition, first: Entry): Uint8Array {
  const header = largeHeaderIn(first.data);
  if (header === null) return batchIn(first.data);
  const batch = acquireBytes(header.sizeBytes);
  let previous: Uint8Array | null = null;
  joinPieces(batch, (number) => {
    if (number === 0) return first.data;
    if (previous !== null) releaseBuffer(previous);
    return previous = entryAt(partition, first.index + number).data;
  });
  return batch;
}

/**
 * Returns the index of the first entry of the large batch to which the applied entry `index`
 * belongs. For any other entry, it returns `index`.
 */
export function batchStartOf(partition: Partition, index: number): number {
  return index - entriesBefore(entryAt(partition, index).data);
}

function entryAt({ replica, label }: Partition, index: number): Entry {
  const [entry] = replica.readCommitted(index, 1);
  if (entry?.index === index) return entry;
  throw new TrilogError(
    "unavailable",
    sentence`Cannot read ${partitionNoun(label)}: entry ${index} is not on this disk yet`,
  );
}
