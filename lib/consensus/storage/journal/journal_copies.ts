/**
 * The journal may hold the only intact copy of bytes that have been damaged in their segment. A
 * start after a crash writes all copies back. A running or stopping server compares them instead, and
 * rewrites only those that differ.
 */

import { concatBytes, equalBytes } from "../../../base/encoding/bytes.ts";
import { groupDirectory, segmentPath } from "../directory/layout.ts";
import type { Start } from "../directory/start_count.ts";
import { type Disk, type DiskFile, type ReadableFile, withFile } from "../disks/disk.ts";
import { readOrCorrupt, unlessCorrupt } from "../recovery/corrupt_file.ts";
import { listSegments } from "../recovery/segment_chain.ts";
import { readHead } from "../segment.ts";
import type { JournaledWrite } from "./journal_batch.ts";
import { readJournal } from "./journal_reader.ts";

/** The number of the journal's bytes that are held in memory before they are compared or written. */
export const BUFFERED_BYTES = 16 * 1024 * 1024;

export const RESTORED_FROM_JOURNAL =
  "restored damaged bytes of a log from the journal; check the disk";

/** The bytes that a file should have at a position. */
export type Copy = Pick<JournaledWrite, "position" | "bytes">;

/** Joins adjacent writes, so that they take one system call. */
export function* joinedWrites(parts: readonly JournaledWrite[]): Generator<Copy, void, void> {
  const followsPrevious = (at: number) =>
    parts[at].position === parts[at - 1].position + parts[at - 1].length;
  for (let from = 0, to = 1; from < parts.length; from = to, to += 1) {
    while (to < parts.length && followsPrevious(to)) to += 1;
    const bytes = concatBytes(parts.slice(from, to).map((part) => part.bytes));
    yield { position: parts[from].position, bytes };
  }
}

/** Returns the first position at which the file differs from the copy or is unreadable, or null. */
export function firstDifference(file: ReadableFile, { position, bytes }: Copy): number | null {
  const stored = new Uint8Array(bytes.length);
  const count = unlessCorrupt(() => readOrCorrupt(file, "", position, stored)) ?? 0;
  if (count === bytes.length && equalBytes(stored, bytes)) return null;
  return position + bytes.findIndex((byte, at) => at >= count || byte !== stored[at]);
}

/** Writes the copy unless the file has it, and returns whether it did. The caller must sync the file. */
export function restoreCopy(file: DiskFile, copy: Copy): boolean {
  const isDifferent = firstDifference(file, copy) !== null;
  if (isDifferent) file.writeAt(copy.position, copy.bytes);
  return isDifferent;
}

/**
 * Durably rewrites the bytes that differ from the journal, in all logs or in that of one group
 * directory, and returns the paths of their segments. The write buffers must have been flushed. A
 * corrupt journal restores what precedes its damage.
 */
export function restoreSegments(disk: Disk, owner: Start, onlyDirectory?: number): string[] {
  const restored = new Set<string>();
  let parts: JournaledWrite[] = [];
  let bufferedBytes = 0;
  const restoreBuffered = () => {
    const bySegment = Map.groupBy(parts, ({ directory, segment }) => `${directory} ${segment}`);
    [parts, bufferedBytes] = [[], 0];
    for (const writes of bySegment.values()) {
      const path = restoreSegment(disk, writes);
      if (path !== null) restored.add(path);
    }
  };
  const part = (part: JournaledWrite) => {
    if ((onlyDirectory ?? part.directory) !== part.directory) return;
    parts.push(part);
    bufferedBytes += part.length;
    if (bufferedBytes >= BUFFERED_BYTES) restoreBuffered();
  };
  unlessCorrupt(() => readJournal(disk, owner, { part, lost: () => {} }));
  restoreBuffered();
  return [...restored];
}

/** Returns the segment's path if it has differed from its `writes`. */
function restoreSegment(disk: Disk, writes: readonly JournaledWrite[]): string | null {
  const directory = groupDirectory(writes[0].directory);
  const segments = listSegments(disk, directory);
  const segment = segments.find(({ number }) => number === writes[0].segment);
  if (segment === undefined) return null;
  const path = segmentPath(directory, segment);
  const different = withFile(disk, path, "read", (file) => {
    // Opening a log may have moved the end of a closed segment into its successor.
    const end = segment === segments.at(-1) ? Infinity : file.size();
    const kept = writes.filter(({ position, length }) => position + length <= end);
    return joinedWrites(kept).filter((copy) => firstDifference(file, copy) !== null).toArray();
  });
  if (different.length === 0) return null;
  // A repair has moved the records to other positions.
  const head = unlessCorrupt(() => readHead({ disk, directory, identity: null }, segment));
  if (segment !== segments.at(-1) && head?.header.rewritten !== null) return null;
  withFile(disk, path, "write", (file) => {
    for (const { position, bytes } of different) file.writeAt(position, bytes);
    file.syncNow();
  });
  return path;
}
