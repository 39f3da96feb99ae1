/** This module reads log entries from segments, and keeps a few segment files open. */

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { type Entry, EntryKind, type Index } from "../raft/types.ts";
import { corrupt, CorruptFileError } from "./recovery/corrupt_file.ts";
import {
  countOf,
  RECORD_HEADER_BYTES,
  RecordKind,
  RecordReader,
  type StoredRecord,
} from "./record.ts";
import { openSegment, type Segment, type SegmentFile } from "./segment.ts";
import { type LogIndex, POINT_SPACING_BYTES, type Run } from "./segment_index.ts";
import type { LogDirectory } from "./store.ts";
import { PositionCache } from "./position_cache.ts";

const positions = new PositionCache();

const OPEN_FILES = 4;
const MIN_WINDOW_BYTES = 16 * 1024;
const MAX_WINDOW_BYTES = 4 * 1024 * 1024;

/** The entries that a read has collected so far. */
interface ReadResult {
  readonly entries: Entry[];
  bytes: number;
  readonly maxBytes: number;
  /** Whether the limit also applies to the first entry. */
  readonly isStrict: boolean;
}

/**
 * The size that is counted for an emptied entry, so that one read cannot return millions of them.
 */
const EMPTIED_ENTRY_BYTES = 32;

function fits(bytes: number, result: ReadResult): boolean {
  return result.bytes + bytes <= result.maxBytes ||
    (result.entries.length === 0 && !result.isStrict);
}

/**
 * Returns how much to read at `position` for `wantedBytes` of entries. Every record begins within the
 * spacing after a point, so later bytes would be the middle of a record that is too large.
 */
function windowBytesOf(run: Run, position: number, wantedBytes: number): number {
  const end = position + Math.min(wantedBytes + MIN_WINDOW_BYTES, MAX_WINDOW_BYTES);
  if (end >= run.end) return end - position;
  return Math.min(end, run.pointAtMost(end) + POINT_SPACING_BYTES + RECORD_HEADER_BYTES) - position;
}

/** Adds an entry. Returns false if it would exceed the size limit. */
function addEntry(entry: Entry, bytes: number, result: ReadResult): boolean {
  if (!fits(bytes, result)) return false;
  result.bytes += bytes;
  result.entries.push(entry);
  return true;
}

/** Adds the entries [from, to) of a record of emptied entries. */
function addEmptied(
  { term, timeMs }: StoredRecord,
  from: Index,
  to: Index,
  result: ReadResult,
): boolean {
  for (let index = from; index < to; index += 1) {
    const entry: Entry = { index, term, kind: EntryKind.emptied, timeMs, data: EMPTY_BYTES };
    if (!addEntry(entry, EMPTIED_ENTRY_BYTES, result)) return false;
  }
  return true;
}

function entryIn({ index, term, entryKind, timeMs, payload }: StoredRecord): Entry {
  return { index, term, kind: entryKind as EntryKind, timeMs, data: payload };
}

/**
 * Searches for the record of entry `index` after the scan hit invalid bytes at `position`. The
 * search matters when two replicas are corrupt in different places. The other replica may need this
 * entry for its repair, and may in turn hold the only good copy of the entries that are corrupt in
 * this file.
 */
function findAfterCorruption(
  { file, path, seed }: Segment,
  run: Run,
  position: number,
  index: Index,
): StoredRecord | null {
  const reader = new RecordReader(file, path, seed, run.positionAfter(index), 0);
  for (let found = reader.find(position + 1); found !== null; found = reader.find(found.end)) {
    const containsIndex = found.index <= index && index < found.index + countOf(found);
    if (containsIndex && found.term === run.term) return found;
  }
  return null;
}

export class SegmentFiles {
  /** The closed segments that are open for reading, least recently used first. */
  private readonly open = new Map<number, Segment>();

  constructor(private readonly logDir: LogDirectory) {}

  /**
   * See `EntryLog.read`. `segments` have consecutive numbers, and `active` is the last one if it is
   * open.
   */
  read(
    index: LogIndex,
    segments: readonly SegmentFile[],
    from: Index,
    maxBytes: number,
    active?: Segment,
    isStrict = false,
  ): Entry[] {
    const result: ReadResult = { entries: [], bytes: 0, maxBytes, isStrict };
    try {
      for (let run = index.runOf(from); run !== null; run = index.runOf(run.last + 1)) {
        const segmentFile = segments[run.segment - segments[0].number];
        const segment = run.segment === active?.header.number ? active : this.segment(segmentFile);
        positions.load(this.logDir, segment, segmentFile.bytes, run);
        if (!this.readRun(segment, run, Math.max(from, run.first), result)) break;
      }
    } catch (thrown) {
      // The entries before corrupt bytes are returned. Only a read that starts at them throws.
      if (!(thrown instanceof CorruptFileError) || result.entries.length === 0) throw thrown;
    }
    return result.entries;
  }

  /** Collects entries from one run. Returns false when the read has reached its size limit. */
  private readRun(segment: Segment, run: Run, from: Index, result: ReadResult): boolean {
    const { path } = segment;
    const reader = new RecordReader(segment.file, path, segment.seed, run.end, 0);
    let { index: expected, position } = run.pointBefore(from);
    while (expected <= run.last) {
      if (!reader.holdsRecordAt(position)) {
        reader.windowBytes = windowBytesOf(run, position, result.maxBytes - result.bytes);
        if (expected >= from && !fits(reader.claimedEntryBytes(position), result)) return false;
      }
      let record = reader.at(position);
      if (record === null && expected < from) {
        record = findAfterCorruption(segment, run, position, from);
        expected = record?.index ?? expected;
      }
      if (record === null) throw corrupt(path, position, "the bytes there fail their checksum");
      position = record.end;
      const count = countOf(record);
      if (count === 0) continue;
      const isUnexpected = record.index !== expected || record.term !== run.term;
      // In a segment that was patched in place, the scan may start before the run's first entry.
      if (isUnexpected && expected === run.first && position < run.end) continue;
      if (isUnexpected) {
        throw corrupt(path, record.position, `expected entry ${expected}, but found another`);
      }
      expected += count;
      if (expected <= from) continue;
      const added = record.kind === RecordKind.entry
        ? addEntry(entryIn(record), record.payload.length, result)
        : addEmptied(record, Math.max(from, record.index), expected, result);
      if (!added) return false;
      run.lastRead = { index: record.index, position: record.position };
      if (result.bytes > result.maxBytes) return false;
    }
    return true;
  }

  private segment(segmentFile: SegmentFile): Segment {
    const { number } = segmentFile;
    const segment = this.open.get(number) ?? openSegment(this.logDir, segmentFile);
    this.open.delete(number);
    this.open.set(number, segment);
    if (this.open.size > OPEN_FILES) this.closeSegment(this.open.keys().next().value!);
    return segment;
  }

  /** Closes a segment that is no longer needed. */
  closeSegment(number: number): void {
    this.open.get(number)?.file.close();
    this.open.delete(number);
  }

  close(): void {
    for (const number of [...this.open.keys()]) this.closeSegment(number);
  }
}
