/**
 * This module finds the intact entries and the newest intact checkpoint of a log that may be
 * corrupt anywhere. It only reads. An unclean recovery salvages a partition from the result.
 *
 * A record's checksum depends only on the group, the segment number and the position, so records
 * can be verified even if their segment's header is corrupt.
 *
 * Invalid bytes may have held entries that superseded earlier ones. If the term changes across
 * such bytes, the entries before them therefore count as intact only as far as they are known to be
 * committed.
 */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import {
  type Entry,
  EntryKind,
  type HardState,
  type Index,
  type SnapshotMeta,
  type Term,
} from "../../raft/types.ts";
import { corrupt, readOrCorrupt, unlessCorrupt } from "./corrupt_file.ts";
import { type ReadableFile, withFile } from "../disks/disk.ts";
import { PREAMBLE_BYTES } from "../file_format.ts";
import { PAGE_BYTES } from "../journal/journal_batch.ts";
import {
  joinPath,
  parseHistoryName,
  parseSnapshotName,
  type SegmentId,
  segmentPath,
} from "../directory/layout.ts";
import { checksumSeed, countOf, RecordKind, RecordReader, type StoredRecord } from "../record.ts";
import { hardStateIn, readHead } from "../segment.ts";
import { listSegments } from "./segment_chain.ts";
import { openSnapshotFile } from "../snapshots/snapshot_format.ts";
import type { LogDirectory } from "../store.ts";
import { readSyncMark, type SyncMark } from "./sync_mark.ts";

const PART_BYTES = 1024 * 1024;
/** The maximum number of lost entries that one read returns. */
const MAX_LOST_PER_READ = 4_096;

/** The entries from `first` to `last`, both included. */
export interface IndexRange {
  first: Index;
  last: Index;
}

/** Consecutive intact entries of one term, in about one mebibyte of a segment. */
interface Extent extends IndexRange {
  readonly segment: SegmentId;
  readonly term: Term;
  readonly position: number;
  end: number;
  /** The timestamp of its last record. */
  timeMs: number;
}

export class DamagedLog {
  /** The newest intact checkpoint, or null if there is none. */
  checkpoint: SnapshotMeta | null = null;
  /** The highest index that the log is known to have had. */
  lastIndex: Index = 0;
  /** The highest term in any intact record. */
  term: Term = 0;
  /** Whether invalid or missing bytes follow the last intact entry. */
  hasInvalidEnd = false;
  private readonly extents: Extent[] = [];
  /** The extent that the next record may continue. */
  private current: Extent | null = null;
  /** The commit index of the latest hard state, which may be ahead of the entries. */
  private announcedCommit: Index = 0;
  /** The index up to which no later record can supersede the entries. */
  private committed: Index = 0;

  private constructor(readonly logDir: LogDirectory) {}

  /** Reads all files of the log, and calls `yieldNow` after each mebibyte. */
  static async scan(logDir: LogDirectory, yieldNow: () => Promise<void>): Promise<DamagedLog> {
    const log = new DamagedLog(logDir);
    for (const _ of log.scanFiles()) await yieldNow();
    return log;
  }

  /** Like {@link scan}, but blocks the process. */
  static scanNow(logDir: LogDirectory): DamagedLog {
    const log = new DamagedLog(logDir);
    for (const _ of log.scanFiles());
    return log;
  }

  private *scanFiles(): Generator<void, void, void> {
    const { logDir } = this;
    const mark = unlessCorrupt(() => readSyncMark(logDir));
    const segments = listSegments(logDir.disk, logDir.directory);
    const lacksEnd = mark !== null && endsBefore(logDir, segments.at(-1), mark);
    for (const segment of segments) yield* this.scanSegment(segment);
    yield* this.findCheckpoint();
    this.hasInvalidEnd ||= lacksEnd;
  }

  /** Returns the ranges of intact entries in ascending order. No two of them are adjacent. */
  intactRanges(): IndexRange[] {
    const ranges: IndexRange[] = [];
    for (const { first, last } of this.extents) {
      const previous = ranges.at(-1);
      if (previous?.last === first - 1) previous.last = last;
      else ranges.push({ first, last });
    }
    return ranges;
  }

  /**
   * Returns at least one entry from `from` on. A lost entry is returned as a no-op with the term
   * and timestamp of the intact entry before it.
   */
  read(from: Index): Entry[] {
    const at = this.positionOf(from);
    const extent = this.extents.at(at);
    if (extent !== undefined && extent.first <= from) return this.entriesIn(extent, from);
    const { term, timeMs } = this.extents[at - 1] ?? { term: 0, timeMs: 0 };
    const length = Math.min((extent?.first ?? from + 1) - from, MAX_LOST_PER_READ);
    const content = { term, kind: EntryKind.noop, timeMs, data: EMPTY_BYTES };
    return Array.from({ length }, (_, distance) => ({ index: from + distance, ...content }));
  }

  private entriesIn({ segment, position, end, last }: Extent, from: Index): Entry[] {
    const path = segmentPath(this.logDir.directory, segment);
    return withFile(this.logDir.disk, path, "read", (file) => {
      const reader = this.readerOf(file, segment, end);
      const entries: Entry[] = [];
      for (let at = position; at < end;) {
        const record = reader.at(at);
        if (record === null) throw corrupt(path, at, "the bytes there fail their checksum");
        const { term, timeMs, payload } = record;
        const content = record.kind === RecordKind.entry
          ? { kind: record.entryKind as EntryKind, data: payload }
          : { kind: EntryKind.emptied, data: EMPTY_BYTES };
        const to = Math.min(last + 1, record.index + countOf(record));
        for (let index = Math.max(from, record.index); index < to; index += 1) {
          entries.push({ index, term, timeMs, ...content });
        }
        at = record.end;
      }
      return entries;
    });
  }

  private readerOf(file: ReadableFile, segment: SegmentId, limit: number): RecordReader {
    const path = segmentPath(this.logDir.directory, segment);
    const seed = checksumSeed(this.logDir.identity, segment.number);
    return new RecordReader(withZerosForBadPages(file, path), path, seed, limit, PART_BYTES);
  }

  /** Returns the position of the first extent that ends at or after `index`. */
  private positionOf(index: Index): number {
    return binarySearch(0, this.extents.length, (at) => this.extents[at].last >= index);
  }

  private *scanSegment(segment: SegmentId): Generator<void, void, void> {
    const { logDir } = this;
    const header = unlessCorrupt(() => readHead(logDir, segment))?.header;
    this.truncateAfter(header?.reset ? 0 : segment.first - 1);
    this.lastIndex = segment.first - 1;
    if (header !== undefined) this.addHardState(header.hardState);
    const file = logDir.disk.open(segmentPath(logDir.directory, segment), "read");
    try {
      const reader = this.readerOf(file, segment, file.size());
      for (let at = PREAMBLE_BYTES, yieldedAt = 0; at < reader.limit;) {
        let record = reader.at(at);
        if (record === null) {
          this.hasInvalidEnd = true;
          this.current = null;
          record = reader.find(at + 1);
          if (record === null) break;
        }
        if (record.kind === RecordKind.hardState) this.addHardState(hardStateIn(record));
        if (countOf(record) > 0) this.addEntries(segment, record);
        at = record.end;
        if (at - yieldedAt < PART_BYTES) continue;
        yieldedAt = at;
        this.current = null;
        yield;
      }
    } finally {
      file.close();
    }
    yield;
  }

  private addHardState({ term, commit }: HardState): void {
    this.term = Math.max(this.term, term);
    this.announcedCommit = commit;
    // The commit index of a later term may refer to entries that are about to replace these.
    const newest = this.extents.at(-1);
    if (newest?.term === term) this.committed = Math.min(commit, newest.last);
  }

  private addEntries(segment: SegmentId, record: StoredRecord): void {
    const { index, term, timeMs, position, end } = record;
    const last = index + countOf(record) - 1;
    if (this.current?.last === index - 1 && this.current.term === term) {
      Object.assign(this.current, { last, end, timeMs });
    } else {
      this.continueAt(index, term);
      this.current = { segment, term, first: index, last, position, end, timeMs };
      this.extents.push(this.current);
    }
    this.hasInvalidEnd = false;
    this.lastIndex = last;
    this.term = Math.max(this.term, term);
    this.committed = Math.min(this.announcedCommit, last);
  }

  /** Drops the entries that are or may be superseded, given that the log has this entry. */
  private continueAt(index: Index, term: Term): void {
    const newest = this.extents.at(-1);
    const followsLoss = this.hasInvalidEnd || index > (newest?.last ?? 0) + 1;
    if (followsLoss && newest?.term !== term) this.truncateAfter(this.committed);
    this.truncateAfter(index - 1);
  }

  private truncateAfter(index: Index): void {
    const { extents } = this;
    while (extents.length > 0 && extents[extents.length - 1].first > index) extents.pop();
    const newest = extents.at(-1);
    if (newest !== undefined) newest.last = Math.min(newest.last, index);
    this.current = null;
  }

  /** Replaces the checkpoint, which has proved unusable, with the intact one before it. */
  async rejectCheckpoint(yieldNow: () => Promise<void>): Promise<void> {
    const { index } = this.checkpoint!.last;
    this.checkpoint = null;
    for (const _ of this.findCheckpoint(index)) await yieldNow();
  }

  private *findCheckpoint(before = Infinity): Generator<void, void, void> {
    const { logDir } = this;
    const ids = logDir.disk.list(logDir.directory).flatMap((name) => parseSnapshotName(name) ?? []);
    for (const last of ids.sort((left, right) => right.index - left.index)) {
      if (last.index >= before) continue;
      const extent = this.extents.at(this.positionOf(last.index));
      // A snapshot that was received but never adopted may belong to a different log.
      if (extent !== undefined && extent.first <= last.index && extent.term !== last.term) continue;
      using reader = unlessCorrupt(() => openSnapshotFile(logDir, last));
      if (reader === null) continue;
      let at = 0;
      while (at < reader.size && unlessCorrupt(() => reader.read(at, PART_BYTES)) !== null) {
        at += PART_BYTES;
        yield;
      }
      if (at < reader.size) continue;
      if (extent === undefined) this.continueAt(last.index + 1, last.term);
      this.checkpoint = reader.meta;
      this.lastIndex = Math.max(this.lastIndex, last.index);
      this.term = Math.max(this.term, last.term);
      return;
    }
  }
}

/** Returns whether the segments end before the position that is known to have been synced. */
function endsBefore(
  { disk, directory }: LogDirectory,
  newest: SegmentId | undefined,
  mark: SyncMark,
): boolean {
  if (newest?.number !== mark.segment) return (newest?.number ?? 0) < mark.segment;
  return withFile(disk, segmentPath(directory, newest), "read", (file) => file.size()) < mark.bytes;
}

/**
 * Returns the size of a log's segments and of its oldest snapshot, without reading them. That
 * snapshot is the base if the log has one, so a copy of the log needs this much space.
 */
export function sizeOfLog({ disk, directory }: LogDirectory): number {
  const snapshots = disk.list(directory).filter((name) => parseSnapshotName(name) !== null).sort();
  const history = disk.list(directory).filter((name) =>
    parseHistoryName(name) !== null && name < snapshots[0]
  );
  return [
    ...listSegments(disk, directory).map((segment) => segmentPath(directory, segment)),
    ...[...snapshots.slice(0, 1), ...history].map((name) => joinPath(directory, name)),
  ].reduce((sum, path) => sum + withFile(disk, path, "read", (file) => file.size()), 0);
}

/** After a read error, reads page by page, so that a bad sector does not hide its neighbours. */
function withZerosForBadPages(file: ReadableFile, path: string): Pick<ReadableFile, "readAt"> {
  const tryRead = (position: number, into: Uint8Array) =>
    unlessCorrupt(() => readOrCorrupt(file, path, position, into));
  return {
    readAt(position, into) {
      const count = tryRead(position, into);
      if (count !== null) return count;
      for (let at = 0; at < into.length;) {
        const page = into.subarray(at, at + PAGE_BYTES - (position + at) % PAGE_BYTES);
        if (tryRead(position + at, page) === null) page.fill(0);
        at += page.length;
      }
      return into.length;
    },
  };
}
