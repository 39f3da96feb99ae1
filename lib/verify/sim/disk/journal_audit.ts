/**
 * This module checks the invariant of the journal (see lib/consensus/storage/DESIGN.md) from
 * outside the process. The journal reuses a fixed set of files in rotation. When a file is reused,
 * all data that the file held must already be durable in the segments.
 */

import { equalBytes } from "../../../base/encoding/bytes.ts";
import * as journal from "../../../consensus/storage/journal/journal_batch.ts";
import {
  groupDirectory,
  joinPath,
  journalFile,
  segmentName,
} from "../../../consensus/storage/directory/layout.ts";
import { listSegments } from "../../../consensus/storage/recovery/segment_chain.ts";
import type { SimDisk } from "./disk.ts";
import type { Start } from "../../../consensus/storage/directory/start_count.ts";

/**
 * Call this before a write to `path`. If the write would overwrite data that is durable only in the
 * journal, it returns a description of that data, and otherwise null. `root` is the data directory
 * that contains the journal.
 */
export function describeDataLostByWrite(
  disk: SimDisk,
  owner: Start,
  path: string,
  position: number,
  root: string = "",
): string | null {
  if (position !== journal.PAGE_BYTES) return null;
  const numbers = Array.from({ length: journal.JOURNAL_FILES }, (_, at) => at + 1);
  const file = numbers.find((number) => joinPath(root, journalFile(number)) === path);
  if (file === undefined) return null;
  const lost = partsIn(disk.contentOf(path).cached, journal.journalSeed(owner, file)).find(
    (part) => !isDurable(disk, root, part),
  );
  if (lost === undefined) return null;
  const { directory, segment, position: at, length } = lost;
  const range = `bytes ${at} to ${at + length} of segment ${segment}`;
  const group = groupDirectory(directory);
  return `${path} is overwritten, although it holds the only durable copy of ${range} in ${group}`;
}

function* partsIn(bytes: Uint8Array, seed: number): Generator<journal.JournaledWrite> {
  for (let position = journal.PAGE_BYTES; position < bytes.length;) {
    const batch = journal.readBatch(bytes.subarray(position), position, seed);
    if (batch !== null) yield* batch.parts;
    position = batch?.end ?? position + journal.PAGE_BYTES;
  }
}

/**
 * Returns whether a write that the journal holds is also durable in its segment, or is no longer
 * needed by that segment.
 */
function isDurable(
  disk: SimDisk,
  root: string,
  { directory, segment, position, length, bytes }: journal.JournaledWrite,
): boolean {
  const path = joinPath(root, groupDirectory(directory));
  const newest = listSegments(disk, path).at(-1);
  if (newest?.number !== segment) return true;
  const { durable } = disk.contentOf(joinPath(path, segmentName(segment, newest.first)));
  return equalBytes(durable.subarray(position, position + length), bytes);
}
