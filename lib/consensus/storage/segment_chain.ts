/** Which segment files of a directory make up the log, and which no longer count. */

import type { Disk } from "./disk.ts";
import {
  joinPath,
  parseIndexName,
  parseSegmentName,
  parseSnapshotName,
  type SegmentPlace,
  SYNC_MARK_FILE,
} from "./layout.ts";
import { corrupt } from "./corrupt_file.ts";
import { readHead, type SegmentHead } from "./segment.ts";
import type { LogHome } from "./store.ts";
import type { SyncMark } from "./sync_mark.ts";

export interface Chain {
  /** Segments of the log, ascending, numbered without gaps. */
  readonly heads: readonly ReturnType<typeof readHead>[];
  /** Older files: below a fresh start, or below a gap that an interrupted removal left. */
  readonly leftovers: readonly SegmentPlace[];
}

/** Segment files of a directory, ascending by number; `names` are those of all its files. */
export function listSegments(
  disk: Disk,
  directory: string,
  names: readonly string[] = disk.list(directory),
): SegmentPlace[] {
  return names.flatMap((name) => parseSegmentName(name) ?? [])
    .sort((left, right) => left.number - right.number);
}

/**
 * Reads headers from the newest segment back to the one where the log begins; null where there
 * are no segments. Throws `corrupt` or `unsupported_version`.
 */
export function findChain(home: LogHome, names: readonly string[]): Chain | null {
  const leftovers = listSegments(home.disk, home.directory, names);
  if (leftovers.length === 0) return null;
  const heads = [];
  do heads.unshift(readHead(home, leftovers.pop()!)); while (
    !heads[0].header.reset && leftovers.at(-1)?.number === heads[0].header.number - 1
  );
  return { heads, leftovers };
}

/**
 * Bytes that a closed segment must have, given the one after it. Throws `corrupt` where it was
 * rewritten in place of another one than was closed.
 */
export function lengthOfClosed(
  { path, headerEnd, header: { rewritten } }: SegmentHead,
  { header: { previousBytes } }: SegmentHead,
): number {
  if (rewritten === null) return previousBytes;
  const { closedBytes, bodyBytes } = rewritten;
  if (closedBytes === previousBytes) return headerEnd + bodyBytes;
  throw corrupt(path, 0, `it takes the place of ${closedBytes} bytes, not of ${previousBytes}`);
}

/** Throws `corrupt` where something proves that a directory without segments had a log. */
export function checkBlank(
  directory: string,
  mark: SyncMark | null,
  names: readonly string[],
): void {
  const remains = names.find((name) =>
    parseSnapshotName(name) !== null || parseIndexName(name) !== null ||
    (name === SYNC_MARK_FILE && mark !== null)
  );
  if (remains === undefined) return;
  throw corrupt(joinPath(directory, remains), 0, "its log, with term and vote, is missing");
}

/**
 * Throws `corrupt` where something proves that a segment after the newest one existed: a segment
 * gets its index file after its successor has its name, and the mark names no segment before that.
 */
export function checkNewest(
  directory: string,
  newest: number,
  mark: SyncMark | null,
  names: readonly string[],
): void {
  if (mark !== null && mark.segment > newest) {
    const state = `it names segment ${mark.segment}, the newest one here is ${newest}`;
    throw corrupt(joinPath(directory, SYNC_MARK_FILE), 0, state);
  }
  for (const name of names) {
    const number = parseIndexName(name);
    if (number === null || number < newest) continue;
    const state = `segment ${number} was closed, but segment ${number + 1} after it is missing`;
    throw corrupt(joinPath(directory, name), 0, state);
  }
}
