/** Reading entries of a log back from its segments, with a few files kept open. */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import { type Entry, EntryKind, type Index } from "../raft/types.ts";
import { corrupt, CorruptFileError } from "./corrupt_file.ts";
import { countOf, RecordKind, RecordReader, type StoredRecord } from "./record.ts";
import { openSegment, type Segment, type SegmentFile } from "./segment.ts";
import type { LogIndex, Run } from "./segment_index.ts";
import type { LogHome } from "./store.ts";

const OPEN_FILES = 4;
const LEAST_WINDOW_BYTES = 16 * 1024;
const MOST_WINDOW_BYTES = 4 * 1024 * 1024;

/** What a read has gathered so far. */
interface Gathering {
  readonly entries: Entry[];
  bytes: number;
  readonly maxBytes: number;
}

/** What an emptied entry counts for, so that no read brings millions of them. */
const EMPTIED_ENTRY_BYTES = 32;

/** Adds an entry; false where there is no room for it. */
function take(entry: Entry, bytes: number, gathering: Gathering): boolean {
  const { entries, maxBytes } = gathering;
  if (entries.length > 0 && gathering.bytes + bytes > maxBytes) return false;
  gathering.bytes += bytes;
  entries.push(entry);
  return true;
}

/** The entries [from, to) of a record that holds several. */
function takeEmptied(
  { term, timeMs }: StoredRecord,
  from: Index,
  to: Index,
  gathering: Gathering,
): boolean {
  for (let index = from; index < to; index += 1) {
    const entry: Entry = { index, term, kind: EntryKind.emptied, timeMs, data: EMPTY_BYTES };
    if (!take(entry, EMPTIED_ENTRY_BYTES, gathering)) return false;
  }
  return true;
}

function entryIn({ index, term, entryKind, timeMs, payload }: StoredRecord): Entry {
  return { index, term, kind: entryKind as EntryKind, timeMs, data: payload };
}

/**
 * The record of entry `index`, where the walk to it has met bad bytes at `position`. Another replica
 * may need it for its own repair, and have the only good copy of what is damaged here.
 */
function behindDamage(
  { file, path, seed }: Segment,
  run: Run,
  position: number,
  index: Index,
): StoredRecord | null {
  const reader = new RecordReader(file, path, seed, run.positionAfter(index), 0);
  for (let found = reader.find(position + 1); found !== null; found = reader.find(found.end)) {
    const holdsIt = found.index <= index && index < found.index + countOf(found);
    if (holdsIt && found.term === run.term) return found;
  }
  return null;
}

export class SegmentFiles {
  /** Closed segments that are open for reading, least recently used first. */
  private readonly open = new Map<number, Segment>();

  constructor(private readonly home: LogHome) {}

  /** See `LogStore.read`; `segments` are numbered without gaps, `active` is the last, if it is open. */
  read(
    index: LogIndex,
    segments: readonly SegmentFile[],
    from: Index,
    maxBytes: number,
    active?: Segment,
  ): Entry[] {
    const gathering: Gathering = { entries: [], bytes: 0, maxBytes };
    try {
      for (let run = index.runOf(from); run !== null; run = index.runOf(run.last + 1)) {
        const listed = segments[run.segment - segments[0].number];
        const segment = run.segment === active?.header.number ? active : this.segment(listed);
        if (!this.readRun(segment, run, Math.max(from, run.first), gathering)) break;
      }
    } catch (thrown) {
      // What comes before damaged bytes is served; a read that begins at them throws.
      if (!(thrown instanceof CorruptFileError) || gathering.entries.length === 0) throw thrown;
    }
    return gathering.entries;
  }

  /** Gathers entries of one run; false when the read has enough. */
  private readRun(segment: Segment, run: Run, from: Index, gathering: Gathering): boolean {
    const { path } = segment;
    const reader = new RecordReader(segment.file, path, segment.seed, run.end, 0);
    let { index: expected, position } = run.pointBefore(from);
    while (expected <= run.last) {
      // The record that does not fit any more must not cost a whole window.
      const wantedBytes = Math.max(0, gathering.maxBytes - gathering.bytes) + LEAST_WINDOW_BYTES;
      reader.windowBytes = Math.min(wantedBytes, MOST_WINDOW_BYTES);
      let record = reader.at(position);
      if (record === null && expected < from) {
        record = behindDamage(segment, run, position, from);
        expected = record?.index ?? expected;
      }
      if (record === null) throw corrupt(path, position, "the bytes there fail their checksum");
      position = record.end;
      const count = countOf(record);
      if (count === 0) continue;
      const isOther = record.index !== expected || record.term !== run.term;
      // In a segment that was patched in place, the walk to a run's first entry may begin before it.
      if (isOther && expected === run.first && position < run.end) continue;
      if (isOther) {
        throw corrupt(path, record.position, `there is another entry than ${expected}`);
      }
      expected += count;
      if (expected <= from) continue;
      const gathered = record.kind === RecordKind.entry
        ? take(entryIn(record), record.payload.length, gathering)
        : takeEmptied(record, Math.max(from, record.index), expected, gathering);
      if (!gathered) return false;
      run.lastRead = { index: record.index, position: record.position };
    }
    return true;
  }

  private segment(listed: SegmentFile): Segment {
    const { number } = listed;
    const segment = this.open.get(number) ?? openSegment(this.home, listed);
    this.open.delete(number);
    this.open.set(number, segment);
    if (this.open.size > OPEN_FILES) this.forget(this.open.keys().next().value!);
    return segment;
  }

  /** Closes a segment that is no longer needed. */
  forget(number: number): void {
    this.open.get(number)?.file.close();
    this.open.delete(number);
  }

  close(): void {
    for (const number of [...this.open.keys()]) this.forget(number);
  }
}
