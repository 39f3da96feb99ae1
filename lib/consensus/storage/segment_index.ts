/**
 * This module maps log indexes to file positions. A run is a range of consecutive entries of one
 * term that are stored in order in one segment, and the log is an ascending list of runs. An entry
 * at or below the last index shortens or drops the runs from that index on. A later record thus
 * supersedes earlier entries without any file being truncated.
 *
 * A run stores the position of about one entry per 16 KiB, and a read scans forward from there.
 * When a segment is closed, its runs are written to an index file, so that opening a long log scans
 * only its last segment. The index file is only a cache. If it is missing or corrupt, the segment
 * is scanned. The positions of a closed segment are in memory only while it is being read
 * (position_cache.ts).
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import {
  binary,
  type Decoded,
  list,
  record as fields,
  text,
  whole,
} from "../../base/encoding/codec.ts";
import { viewOf } from "../../base/encoding/bytes.ts";
import { isUnsupportedVersion } from "../../base/levels.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { pack, unpack } from "../../base/encoding/msgpack.ts";
import { decodeMembership } from "../raft/membership.ts";
import {
  type Entry,
  EntryKind,
  type Index,
  type LogId,
  type Membership,
  type SnapshotMeta,
  type Term,
  type TermRun,
} from "../raft/types.ts";
import { isDiskFull, tryWrite, withFile } from "./disks/disk.ts";
import { encodeChecked, Magic, readChecked } from "./file_format.ts";
import { indexName, joinPath } from "./directory/layout.ts";
import { corrupt } from "./recovery/corrupt_file.ts";
import { checksumSeed, countOf, type StoredRecord } from "./record.ts";
import { membership, type NewSegment } from "./segment.ts";
import type { GroupIdentity, LogDirectory } from "./store.ts";

export const POINT_SPACING_BYTES = 16 * 1024;

export interface IndexedMembership {
  readonly index: Index;
  readonly membership: Membership;
}

interface Point {
  readonly index: Index;
  readonly position: number;
}

export class Run {
  last: Index;
  /** The position after the record of `last`, or after records that have since been superseded. */
  end = 0;
  /** The sparse index, as ascending pairs of a log index and the position of its record. */
  pointIndexes: Index[] = [];
  pointPositions: number[] = [];
  /** If this is false, only the first point is in memory. */
  hasAllPoints = true;
  memberships: IndexedMembership[] = [];
  /**
   * The record that was read last. It saves a consumer at the end of the log a scan for each
   * message.
   */
  lastRead: Point | null = null;

  constructor(readonly segment: number, readonly term: Term, readonly first: Index) {
    this.last = first - 1;
  }

  /** Adds a record that holds `count` entries from `index` on. */
  add(index: Index, count: number, position: number, end: number): void {
    this.addPoint(index, position);
    this.last = index + count - 1;
    this.end = end;
  }

  /** Adds a point, unless it is too near to the previous one. */
  addPoint(index: Index, position: number): void {
    const newest = this.pointPositions.length - 1;
    if (newest < 0 || position - this.pointPositions[newest] >= POINT_SPACING_BYTES) {
      this.pointIndexes.push(index);
      this.pointPositions.push(position);
    }
  }

  dropPoints(): void {
    if (this.pointIndexes.length <= 1) return;
    this.pointIndexes = [this.pointIndexes[0]];
    this.pointPositions = [this.pointPositions[0]];
    this.hasAllPoints = false;
  }

  /** Returns the position of the last point at or before a position of this run. */
  pointAtMost(position: number): number {
    return this.pointPositions[lastAtMost(this.pointPositions, position)];
  }

  /** Returns the nearest known record at or before the record of `index`. */
  pointBefore(index: Index): Point {
    const pointNumber = lastAtMost(this.pointIndexes, index);
    const { lastRead } = this;
    const isNearer = lastRead !== null && lastRead.index <= index &&
      lastRead.index > this.pointIndexes[pointNumber];
    if (isNearer) return lastRead;
    return { index: this.pointIndexes[pointNumber], position: this.pointPositions[pointNumber] };
  }

  /** Returns a position at or after the end of the record of `index`. */
  positionAfter(index: Index): number {
    return this.pointPositions[lastAtMost(this.pointIndexes, index) + 1] ?? this.end;
  }

  endAt(last: Index): void {
    this.last = last;
    this.memberships = this.memberships.filter((item) => item.index <= last);
  }
}

/**
 * Returns the array index of the last value at or below `bound` in an ascending list, or -1 if
 * there is none.
 */
function lastAtMost(values: readonly number[], bound: number): number {
  return binarySearch(0, values.length, (at) => values[at] > bound) - 1;
}

export class LogIndex {
  readonly runs: Run[] = [];
  /** The number of changes to `runs`, which is used to invalidate derived caches. */
  changes = 0;

  constructor(
    /** The index before the first entry. It is used only if there are no runs. */
    private floor: Index,
    public base: SnapshotMeta | null,
    public baseMembership: Membership,
    public lastTimeMs: number,
  ) {}

  get firstIndex(): Index {
    return this.runs.length === 0 ? this.floor + 1 : this.runs[0].first;
  }

  get lastIndex(): Index {
    return this.runs.length === 0 ? this.floor : this.runs[this.runs.length - 1].last;
  }

  /** Returns the run that contains `index`, or null. */
  runOf(index: Index): Run | null {
    const run = this.runs[binarySearch(0, this.runs.length, (at) => this.runs[at].last >= index)];
    return run !== undefined && run.first <= index ? run : null;
  }

  runsOf(segment: number): Run[] {
    const { runs } = this;
    const firstFrom = (number: number) =>
      binarySearch(0, runs.length, (at) => runs[at].segment >= number);
    return runs.slice(firstFrom(segment), firstFrom(segment + 1));
  }

  /** Whether a segment's record holds current entries of the log, as opposed to superseded ones. */
  isLive(record: StoredRecord, segment: number): boolean {
    if (countOf(record) === 0) return false;
    const run = this.runOf(record.index);
    return run?.segment === segment && run.term === record.term &&
      record.position >= run.pointPositions[0];
  }

  termAt(index: Index): Term | null {
    const run = this.runOf(index);
    if (run !== null) return run.term;
    return this.base !== null && this.base.last.index === index ? this.base.last.term : null;
  }

  lastId(): LogId {
    const index = this.lastIndex;
    return { index, term: this.termAt(index) ?? 0 };
  }

  /** Adds the record of `count` entries to the index. `name` is its file, for error messages. */
  addEntry(
    segment: number,
    entry: Pick<Entry, "index" | "term" | "timeMs">,
    membership: Membership | null,
    position: number,
    end: number,
    name: string,
    count = 1,
  ): void {
    const { index, term } = entry;
    this.truncateFrom(index, name, position);
    let run = this.runs[this.runs.length - 1];
    // A run may contain records of other kinds between its entries, but no superseded entries.
    const follows = run !== undefined && run.segment === segment && run.term === term &&
      run.last === index - 1 && !this.superseded;
    if (!follows) {
      run = new Run(segment, term, index);
      this.runs.push(run);
      this.changes += 1;
    }
    this.superseded = false;
    run.add(index, count, position, end);
    if (membership !== null) run.memberships.push({ index, membership });
    this.lastTimeMs = entry.timeMs;
  }
  private superseded = false;

  /** Adds any record of a segment. Records without entries are ignored. */
  addRecord(segment: number, record: StoredRecord, name: string): void {
    const count = countOf(record);
    if (count === 0) return;
    const { position, end } = record;
    this.addEntry(segment, record, membershipIn(record, name), position, end, name, count);
  }

  /** Adds a run of a closed segment. */
  addRun(run: Run, name: string): void {
    this.truncateFrom(run.first, name, run.pointPositions[0]);
    this.superseded = false;
    this.runs.push(run);
    this.changes += 1;
  }

  private truncateFrom(index: Index, name: string, position: number): void {
    const last = this.lastIndex;
    if (index === last + 1) return;
    if (index > last) throw corrupt(name, position, `entry ${index} does not follow entry ${last}`);
    while (this.runs.length > 0 && this.runs[this.runs.length - 1].first >= index) this.runs.pop();
    if (this.runs.length > 0) this.runs[this.runs.length - 1].endAt(index - 1);
    else this.floor = index - 1;
    this.superseded = true;
    this.changes += 1;
  }

  /** Records that the log now starts after a snapshot. */
  setBase(base: SnapshotMeta): void {
    this.base = base;
    this.baseMembership = base.membership;
  }

  /** Discards all entries, so that the log continues after `index`. */
  reset(index: Index, timeMs: number): void {
    this.runs.length = 0;
    this.changes += 1;
    this.floor = index;
    this.lastTimeMs = timeMs;
  }

  /** Whether the segment contains an entry above `index`. */
  hasEntriesAbove(segment: number, index: Index): boolean {
    return this.runsOf(segment).some((run) => run.last > index);
  }

  /**
   * Replaces a segment's runs with the same entries at new positions, or with none if it is
   * removed.
   */
  replaceRuns(segment: number, runs: readonly Run[]): void {
    const last = this.lastIndex;
    const at = this.runs.findIndex((run) => run.segment === segment);
    this.runs.splice(at, this.runsOf(segment).length, ...runs);
    this.changes += 1;
    if (this.runs.length === 0) this.floor = last;
  }

  /** Returns the memberships of the entries after the base, in ascending order. */
  memberships(): IndexedMembership[] {
    const floor = this.base?.last.index ?? 0;
    return this.runs.flatMap((run) => run.memberships).filter((item) => item.index > floor);
  }

  currentMembership(): Membership {
    return this.memberships().at(-1)?.membership ?? this.baseMembership;
  }

  /** Returns the term runs from the base's last entry on. */
  termRuns(): TermRun[] {
    const base = this.base?.last ?? null;
    const result: TermRun[] = base === null ? [] : [[base.term, base.index]];
    for (const run of this.runs) {
      if (base !== null && run.last <= base.index) continue;
      const previous = result.at(-1);
      if (previous !== undefined && previous[0] === run.term) continue;
      result.push([run.term, Math.max(run.first, (base?.index ?? 0) + 1)]);
    }
    return result;
  }
}

/** Returns the header for a new segment that continues the log described by `index`. */
export function headerAfter(
  index: LogIndex,
  fields: GroupIdentity & Pick<NewSegment, "number" | "previousBytes" | "reset" | "hardState">,
): NewSegment {
  const { base, baseMembership, lastTimeMs } = index;
  const membership = index.currentMembership();
  return { ...fields, first: index.lastIndex + 1, base, baseMembership, membership, lastTimeMs };
}

/** Returns the membership in an entry's record, or null. `name` is its file, for error messages. */
function membershipIn(entry: StoredRecord, name: string): Membership | null {
  if (entry.entryKind !== EntryKind.membership) return null;
  try {
    return decodeMembership(entry.payload);
  } catch (thrown) {
    if (isUnsupportedVersion(thrown)) throw thrown;
    throw corrupt(name, entry.position, `entry ${entry.index} is not a valid membership`, thrown);
  }
}

/** Returns the membership in an entry, or null. Throws `malformed`. */
export function membershipOf(entry: Entry): Membership | null {
  return entry.kind === EntryKind.membership ? decodeMembership(entry.data) : null;
}

/** A run as it is stored in an index file. */
const runCodec = fields({
  term: whole,
  first: whole,
  last: whole,
  end: whole,
  points: binary,
  memberships: list(fields({ index: whole, membership })),
});

/** The content of an index file, which saves scanning a closed segment. */
const indexFileCodec = fields({
  cluster: text,
  group: text,
  number: whole,
  bytes: whole,
  records: whole,
  runs: list(runCodec),
});

function indexSeed(identity: GroupIdentity, number: number): number {
  return checksumSeed(identity, `index ${number}`);
}

/**
 * Encodes the index file of a segment that is being closed. `index` must not contain a later
 * segment.
 */
export function encodeIndexFile(
  identity: GroupIdentity,
  segment: { readonly number: number; readonly bytes: number; readonly records: number },
  index: LogIndex,
): Uint8Array {
  const { cluster, group } = identity;
  const runs = index.runsOf(segment.number).map((run) => ({ ...run, points: packPoints(run) }));
  const payload = pack(indexFileCodec.encode({ cluster, group, ...segment, runs }));
  return encodeChecked(Magic.index, indexSeed(identity, segment.number), payload);
}

/**
 * Writes an index file without syncing it. If the write fails or the file is later found corrupt,
 * the segment is scanned instead.
 */
export function writeIndexFile(
  { disk, directory }: LogDirectory,
  segment: number,
  bytes: Uint8Array,
  logger: Logger,
): void {
  const path = joinPath(directory, indexName(segment));
  try {
    disk.remove(path);
    withFile(disk, path, "create", (file) => file.writeAt(0, bytes));
  } catch (thrown) {
    logger.warn("cannot write the index file of a segment", { segment, error: String(thrown) });
    // An empty file would be reported by `verify`, whereas a missing one is normal.
    if (isDiskFull(thrown)) tryWrite(() => disk.remove(path));
  }
}

/**
 * Reads the runs of a closed segment from its index file. Returns null if the file is missing or
 * invalid. Opening a log needs only the first point of each run.
 */
export function readIndexFile(
  logDir: LogDirectory,
  number: number,
  bytes: number,
  points: "first" | "all" = "first",
): Run[] | null {
  const { disk, directory, identity } = logDir;
  const path = joinPath(directory, indexName(number));
  if (!disk.exists(path)) return null;
  try {
    const payload = readChecked(disk, path, Magic.index, indexSeed(identity, number));
    const content = indexFileCodec.decode(unpack(payload), path);
    if (content.number !== number || content.bytes !== bytes) return null;
    return content.runs.map((item) => unpackRun(number, item, points === "all"));
  } catch {
    return null;
  }
}

function packPoints(run: Run): Uint8Array {
  const bytes = new Uint8Array(run.pointIndexes.length * 8);
  const view = viewOf(bytes);
  run.pointIndexes.forEach((index, pointNumber) => {
    view.setUint32(pointNumber * 8, index - run.first, true);
    view.setUint32(pointNumber * 8 + 4, run.pointPositions[pointNumber], true);
  });
  return bytes;
}

function unpackRun(segment: number, item: Decoded<typeof runCodec>, withAllPoints: boolean): Run {
  const run = new Run(segment, item.term, item.first);
  run.last = item.last;
  run.end = item.end;
  run.memberships = [...item.memberships];
  const view = viewOf(item.points);
  run.hasAllPoints = withAllPoints || item.points.length <= 8;
  const endByte = run.hasAllPoints ? item.points.length : 8;
  for (let at = 0; at + 8 <= endByte; at += 8) {
    run.pointIndexes.push(item.first + view.getUint32(at, true));
    run.pointPositions.push(view.getUint32(at + 4, true));
  }
  return run;
}
