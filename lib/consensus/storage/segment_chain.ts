/** Which segment files of a directory make up the log, and which no longer count. */

import type { Disk } from "./disk.ts";
import {
  joinPath,
  parseIndexName,
  parseSegmentName,
  segmentName,
  SYNC_MARK_FILE,
} from "./layout.ts";
import { corrupt } from "./corrupt_file.ts";
import { openSegment, type RewrittenSegment, type Segment, type SegmentPlace } from "./segment.ts";
import type { GroupIdentity } from "./store.ts";
import type { SyncMark } from "./sync_mark.ts";

export interface ChainedPlace extends SegmentPlace {
  /** Bytes of the segment before that belong to the log, as it was closed. */
  readonly previousBytes: number;
  /** Of a segment that was rewritten since. */
  readonly rewritten: RewrittenSegment | null;
  readonly headerEnd: number;
}

export interface Chain {
  /** Segments of the log, ascending, numbered without gaps; the last one is `newest`. */
  readonly places: readonly ChainedPlace[];
  readonly newest: Segment;
  /** Older files: below a fresh start, or below a gap that an interrupted removal left. */
  readonly leftovers: readonly SegmentPlace[];
}

/** Segment files of a directory, ascending by number. */
export function listSegments(disk: Disk, directory: string): SegmentPlace[] {
  return segmentsIn(disk.list(directory));
}

function segmentsIn(names: readonly string[]): SegmentPlace[] {
  return names.flatMap((name) => parseSegmentName(name) ?? [])
    .sort((left, right) => left.number - right.number);
}

/**
 * Reads headers from the newest segment back to the one where the log begins; null where there
 * are no segments. `newest` is opened in `mode`. Throws `corrupt` or `unsupported_version`.
 */
export function findChain(
  disk: Disk,
  directory: string,
  identity: GroupIdentity,
  mode: "read" | "write",
  names: readonly string[] = disk.list(directory),
): Chain | null {
  const left = segmentsIn(names);
  if (left.length === 0) return null;
  const last = left.pop()!;
  const newest = openSegment(disk, directory, last, identity, mode);
  const places = [chained(last, newest)];
  let reset = newest.header.reset;
  try {
    while (!reset && left.at(-1)?.number === places[0].number - 1) {
      const place = left.pop()!;
      const segment = openSegment(disk, directory, place, identity, "read");
      segment.file.close();
      places.unshift(chained(place, segment));
      reset = segment.header.reset;
    }
  } catch (thrown) {
    newest.file.close();
    throw thrown;
  }
  return { places, newest, leftovers: left };
}

function chained(place: SegmentPlace, { header, headerEnd }: Segment): ChainedPlace {
  const { previousBytes, rewritten } = header;
  return { ...place, previousBytes, rewritten, headerEnd };
}

/**
 * Bytes that a closed segment must have, given the one after it. Throws `corrupt` where it was
 * rewritten in place of another one than was closed.
 */
export function lengthOfClosed(directory: string, place: ChainedPlace, next: ChainedPlace): number {
  const { rewritten, headerEnd, number, first } = place;
  if (rewritten === null) return next.previousBytes;
  if (rewritten.closedBytes === next.previousBytes) return headerEnd + rewritten.bodyBytes;
  const state =
    `it takes the place of ${rewritten.closedBytes} bytes, not of ${next.previousBytes}`;
  throw corrupt(joinPath(directory, segmentName(number, first)), 0, state);
}

/**
 * Throws `corrupt` where something proves that a segment after the newest one existed: a segment
 * gets its index file after its successor has its name, and the mark names no segment before that.
 */
export function checkNewest(
  disk: Disk,
  directory: string,
  newest: number,
  mark: SyncMark | null,
  names: readonly string[] = disk.list(directory),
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
