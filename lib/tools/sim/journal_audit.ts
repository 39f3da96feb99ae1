/**
 * The invariant of the journal (lib/consensus/storage/DESIGN.md), looked at from outside the
 * process: when a file of the ring is begun again, the medium holds in the segments everything that
 * the file held for them.
 */

import { equalBytes } from "../../base/bytes.ts";
import * as journal from "../../consensus/storage/journal_batch.ts";
import {
  groupDirectory,
  joinPath,
  journalFile,
  segmentName,
} from "../../consensus/storage/layout.ts";
import { listSegments } from "../../consensus/storage/segment_chain.ts";
import type { SimDisk } from "./disk.ts";
import type { Start } from "../../consensus/storage/start_count.ts";

/**
 * To be called before a write to `path`: says what it would take away that only the journal has
 * made durable, or returns null. `root`: the owner's data directory.
 */
export function lostByWrite(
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
  const lost = partsIn(disk.contentOf(path).seen, journal.journalSeed(owner, file))
    .find((part) => !isDurable(disk, root, part));
  if (lost === undefined) return null;
  const { directory, segment, position: at, length } = lost;
  const place = `bytes ${at} to ${at + length} of segment ${segment}`;
  const group = groupDirectory(directory);
  return `${path} is overwritten, which alone made ${place} in ${group} durable`;
}

function* partsIn(bytes: Uint8Array, seed: number): Generator<journal.Part> {
  for (let position = journal.PAGE_BYTES; position < bytes.length;) {
    const batch = journal.readBatch(bytes.subarray(position), position, seed);
    if (batch !== null) yield* batch.parts;
    position = batch?.end ?? position + journal.PAGE_BYTES;
  }
}

/** Whether a part lies on the medium, or its segment needs it no more. */
function isDurable(
  disk: SimDisk,
  root: string,
  { directory, segment, position, length, bytes }: journal.Part,
): boolean {
  const path = joinPath(root, groupDirectory(directory));
  const newest = listSegments(disk, path).at(-1);
  if (newest?.number !== segment) return true;
  const { durable } = disk.contentOf(joinPath(path, segmentName(segment, newest.first)));
  return equalBytes(durable.subarray(position, position + length), bytes);
}
