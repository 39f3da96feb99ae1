/**
 * This module determines which segment files in a directory make up the log, and which are
 * obsolete.
 */

import type { Disk } from "../disks/disk.ts";
import {
  joinPath,
  parseIndexName,
  parseSegmentName,
  parseSnapshotName,
  type SegmentId,
  SYNC_MARK_FILE,
} from "../directory/layout.ts";
import { corrupt } from "./corrupt_file.ts";
import { readHead, type SegmentHead } from "../segment.ts";
import type { LogDirectory } from "../store.ts";
import type { SyncMark } from "./sync_mark.ts";

export interface Chain {
  /** The segments of the log in ascending order, with consecutive numbers. */
  readonly heads: readonly ReturnType<typeof readHead>[];
  /**
   * The obsolete files, which precede a reset of the log or a gap left by an interrupted removal.
   */
  readonly leftovers: readonly SegmentId[];
}

/**
 * Returns the segment files of a directory in ascending order. `names` lists all files in the
 * directory.
 */
export function listSegments(
  disk: Disk,
  directory: string,
  names: readonly string[] = disk.list(directory),
): SegmentId[] {
  return names.flatMap((name) => parseSegmentName(name) ?? [])
    .sort((left, right) => left.number - right.number);
}

/**
 * Reads the headers from the newest segment back to the start of the log. Returns null if there are
 * no segments. Throws `corrupt` or `unsupported_version`.
 */
export function findChain(logDir: LogDirectory, names: readonly string[]): Chain | null {
  const leftovers = listSegments(logDir.disk, logDir.directory, names);
  if (leftovers.length === 0) return null;
  const heads = [];
  do heads.unshift(readHead(logDir, leftovers.pop()!)); while (
    !heads[0].header.reset && leftovers.at(-1)?.number === heads[0].header.number - 1
  );
  return { heads, leftovers };
}

/**
 * Returns the expected size of a closed segment, given its successor. Throws `corrupt` if it is a
 * rewrite of a different segment than the one that was closed.
 */
export function lengthOfClosed(
  { path, headerEnd, header: { rewritten } }: SegmentHead,
  { header: { previousBytes } }: SegmentHead,
): number {
  if (rewritten === null) return previousBytes;
  const { closedBytes, bodyBytes } = rewritten;
  if (closedBytes === previousBytes) return headerEnd + bodyBytes;
  const reason = `it was rewritten from a segment of ${closedBytes} bytes, ` +
    `but the next segment expects one of ${previousBytes} bytes`;
  throw corrupt(path, 0, reason);
}

/** Throws `corrupt` if other files prove that a directory without segments once had a log. */
export function checkEmpty(
  directory: string,
  mark: SyncMark | null,
  names: readonly string[],
): void {
  const leftover = names.find((name) =>
    parseSnapshotName(name) !== null || parseIndexName(name) !== null ||
    (name === SYNC_MARK_FILE && mark !== null)
  );
  if (leftover === undefined) return;
  const reason =
    "this file belongs to a log whose segments, including the term and vote, are missing";
  throw corrupt(joinPath(directory, leftover), 0, reason);
}

/**
 * Throws `corrupt` if other files prove that a segment after `newest` existed. An index file is
 * such proof, because a segment gets its index file only after the next segment has its final name.
 * The sync mark is proof too, because it refers only to segments that have their final name.
 */
export function checkNewest(
  directory: string,
  newest: number,
  mark: SyncMark | null,
  names: readonly string[],
): void {
  if (mark !== null && mark.segment > newest) {
    const reason =
      `this file records a sync of segment ${mark.segment}, but the newest segment on disk ` +
      `is ${newest}`;
    throw corrupt(joinPath(directory, SYNC_MARK_FILE), 0, reason);
  }
  for (const name of names) {
    const number = parseIndexName(name);
    if (number === null || number < newest) continue;
    const reason = `segment ${number} was closed, but segment ${number + 1} after it is missing`;
    throw corrupt(joinPath(directory, name), 0, reason);
  }
}
