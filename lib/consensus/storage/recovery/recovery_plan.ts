/**
 * This module plans the recovery of a log, and distinguishes bytes that were never synced from
 * bytes that are corrupt. It only reads and decides, so corrupt files stay exactly as they were
 * found. Opening a log executes the plan (recovery.ts), and `inspect` and `verify` print the
 * findings (inspect.ts).
 *
 * Every record states how many bytes of its segment were known to be synced when it was written. A
 * segment gets its final name only after the previous segment has been synced to its end. In a
 * closed segment, every invalid byte is therefore corruption.
 *
 * In the newest segment, the boundary is the highest synced position that the group's sync mark
 * (sync_mark.ts) or any valid record states. This includes records that follow invalid bytes,
 * because pages may reach the disk in any order. There are three cases:
 *
 * - Invalid bytes below the boundary are corruption. They are reported as `corrupt`, with file and
 *   offset.
 * - Invalid bytes at or after the boundary never became durable. They are copied into `set-aside`
 *   and then truncated.
 * - Valid records after the boundary may not be durable, but may have been acknowledged. They are
 *   kept and rewritten into a new segment, because after a failed fsync the page cache shows bytes
 *   that are not on the disk and never will be.
 */

import type { HardState, Index, SnapshotMeta } from "../../raft/types.ts";
import { collectFault, corrupt, CorruptFileError, type Fault, toFault } from "./corrupt_file.ts";
import { withFile } from "../disks/disk.ts";
import {
  HOSTING_FILE,
  indexName,
  joinPath,
  parseIndexName,
  parseSegmentName,
  parseSnapshotName,
  RESERVE_FILE,
  segmentName,
  snapshotName,
  SYNC_MARK_FILE,
  TEMPORARY_SUFFIX,
} from "../directory/layout.ts";
import { countOf, RecordKind, type StoredRecord } from "../record.ts";
import {
  baseIn,
  hardStateIn,
  type NewSegment,
  readHead,
  recordsIn,
  type SegmentFile,
  type SegmentHead,
} from "../segment.ts";
import {
  type Chain,
  checkEmpty,
  checkNewest,
  findChain,
  lengthOfClosed,
  listSegments,
} from "./segment_chain.ts";
import { encodeIndexFile, headerAfter, LogIndex, readIndexFile } from "../segment_index.ts";
import { openSnapshotFile } from "../snapshots/snapshot_format.ts";
import type { LogDirectory } from "../store.ts";
import { readSyncMark, type SyncMark } from "./sync_mark.ts";
import { historyFaults } from "./history_faults.ts";

/** The content of a log, and the steps that are needed before it can be written. */
export interface RecoveryPlan {
  /** All segments in ascending order. The last one is `newest`. */
  readonly segments: SegmentFile[];
  readonly newest: SegmentHead & ScanResult;
  readonly index: LogIndex;
  /** The hard state as stored. Its commit index may be beyond the last entry. */
  readonly hardState: HardState;
  /**
   * The new segment that receives the newest segment's unsynced tail, or null if the tail has only
   * markers.
   */
  readonly successor: NewSegment | null;
  /** Whether a directory entry may exist only in the operating system's cache. */
  readonly hasUnsyncedNames: boolean;
  /**
   * The closed segments that have extra bytes after their end, which were never part of the log.
   */
  readonly overlong: readonly SegmentFile[];
  /** The content of the index files that must be written, by segment number. */
  readonly indexFiles: ReadonlyMap<number, Uint8Array>;
  /** The names of unfinished files, and of obsolete segments and index files. */
  readonly unneeded: readonly string[];
}

/** The result of scanning a segment. */
interface ScanResult {
  readonly sizeBytes: number;
  /** The highest position that a record or the sync mark states to be synced. */
  readonly syncedBytes: number;
  /** The end of the unbroken sequence of valid records. */
  readonly end: number;
  /** The number of records in that sequence, including the header. */
  readonly records: number;
  /** The records in that sequence that are not known to be synced. */
  readonly tail: readonly StoredRecord[];
}

export interface SegmentInspection extends Pick<ScanResult, "sizeBytes" | "syncedBytes"> {
  /** The path relative to the data directory. */
  readonly file: string;
  readonly number: number;
  readonly first: Index;
  readonly entries: number;
  readonly hardStates: number;
  readonly markers: number;
  /** Whether the index file of a closed segment is usable. It is null for the newest segment. */
  readonly indexed: boolean | null;
}

export interface SnapshotInspection {
  readonly file: string;
  readonly meta: SnapshotMeta;
  /** The size of the state machine's state. */
  readonly stateBytes: number;
}

/**
 * How thoroughly the files are read. `opening` skips closed segments that have an index file, and
 * throws the first fault that is not harmless. `records` scans all segments and lists all faults.
 * `states` also reads the full content of the snapshots.
 */
export type Depth = "opening" | "records" | "states";

/** Examines the files of one group once. */
export class RecoveryPlanner {
  /** The segments that were scanned. */
  readonly segments: SegmentInspection[] = [];
  /** The usable snapshots. */
  readonly snapshots: SnapshotInspection[] = [];
  /** The number of bytes at the end of a segment that never became durable. */
  unsyncedBytes = 0;
  private readonly files: SegmentFile[] = [];
  private readonly overlong: SegmentFile[] = [];
  private readonly indexFiles = new Map<number, Uint8Array>();
  private readonly mark: SyncMark | null;
  private readonly names: readonly string[];

  /** The faults that are found are added to `faults`. */
  constructor(
    private readonly logDir: LogDirectory,
    private readonly depth: Depth,
    readonly faults: Fault[] = [],
  ) {
    this.mark = this.readMark();
    this.names = logDir.disk.list(logDir.directory);
  }

  /** Returns the plan, or null if there is no log or faults prevent reading it. */
  plan(): RecoveryPlan | null {
    const chain = this.check(() => findChain(this.logDir, this.names));
    const plan = chain === null ? this.scanEach() : this.planFromChain(chain);
    this.readSnapshots(plan);
    if (plan !== null) this.checkBase(plan);
    return plan;
  }

  private check<T>(operation: () => T, file = this.logDir.directory): T | null {
    return this.depth === "opening" ? operation() : collectFault(this.faults, file, operation);
  }

  private fault(file: string, offset: number, reason: string): void {
    this.check(() => {
      throw corrupt(file, offset, reason);
    });
  }

  /**
   * Runs a check only if no fault has been found, because the order of the log is meaningless after
   * one.
   */
  private ifNoFaults<T>(operation: () => T): T | null {
    return this.faults.every(({ harmless }) => harmless) ? this.check(operation) : null;
  }

  /**
   * Reads the sync mark. If the mark is unreadable, only the records show how many bytes were
   * synced.
   */
  private readMark(): SyncMark | null {
    try {
      return readSyncMark(this.logDir);
    } catch (thrown) {
      if (this.depth === "opening" && !(thrown instanceof CorruptFileError)) throw thrown;
      this.faults.push(toFault(thrown, this.logDir.directory, true));
      return null;
    }
  }

  /**
   * Checks each segment separately when no chain could be built, so that every bad header is
   * reported.
   */
  private scanEach(): null {
    const { logDir, mark, names } = this;
    const segmentIds = listSegments(logDir.disk, logDir.directory, names);
    if (segmentIds.length === 0) this.check(() => checkEmpty(logDir.directory, mark, names));
    for (const segmentId of segmentIds) {
      this.check(() => this.scan(readHead(logDir, segmentId), null, () => {}));
    }
    return null;
  }

  private planFromChain(chain: Chain): RecoveryPlan | null {
    const { heads } = chain;
    const { header } = heads.at(-1)!;
    this.check(() => checkNewest(this.logDir.directory, header.number, this.mark, this.names));
    const index = new LogIndex(heads[0].header.first - 1, header.base, header.baseMembership, 0);
    for (let at = 0; at + 1 < heads.length; at += 1) {
      this.check(() => this.addClosed(heads[at], lengthOfClosed(heads[at], heads[at + 1]), index));
    }
    index.lastTimeMs = header.lastTimeMs;
    return this.check(() => this.addNewest(chain, index));
  }

  /**
   * Adds a closed segment. Only its entries are needed, because a later segment's header has all
   * other state.
   */
  private addClosed(head: Chain["heads"][number], bytes: number, index: LogIndex): void {
    const { directory, identity } = this.logDir;
    const { path, sizeBytes, header: { number, first, baseMembership } } = head;
    this.ifNoFaults(() => checkFollows(head, index));
    this.files.push({ number, first, bytes });
    if (sizeBytes > bytes) this.overlong.push({ number, first, bytes });
    const runs = readIndexFile(this.logDir, number, bytes);
    const closed = { bytes, indexed: runs !== null };
    const scanInto = (target: LogIndex) =>
      this.scan(head, closed, (record) => target.addRecord(number, record, path));
    if (runs === null) {
      const { records } = scanInto(index);
      this.indexFiles.set(number, encodeIndexFile(identity, { number, bytes, records }, index));
      if (!this.names.includes(indexName(number))) return;
      const file = joinPath(directory, indexName(number));
      const reason = "the index file does not match its segment, which is scanned instead";
      this.faults.push(toFault(corrupt(file, 0, reason), file, true));
      return;
    }
    if (this.depth === "opening") this.checkLength(path, sizeBytes, bytes);
    else scanInto(new LogIndex(first - 1, null, baseMembership, 0));
    this.ifNoFaults(() => runs.forEach((run) => index.addRun(run, path)));
  }

  private addNewest({ heads, leftovers }: Chain, index: LogIndex): RecoveryPlan | null {
    const { logDir: { identity }, names, files: segments, overlong, indexFiles } = this;
    const head = heads.at(-1)!;
    const { path, header: { number, first } } = head;
    let { hardState } = head.header;
    const accept = (record: StoredRecord) => {
      index.addRecord(number, record, path);
      if (record.kind === RecordKind.hardState) hardState = hardStateIn(record);
      if (record.kind === RecordKind.base) index.setBase(baseIn(record, path));
    };
    this.ifNoFaults(() => checkFollows(head, index));
    const newest = { ...head, ...this.scan(head, null, accept) };
    return this.ifNoFaults(() => {
      const { tail, syncedBytes: bytes } = newest;
      let successor: NewSegment | null = null;
      if (tail.some(({ kind }) => kind !== RecordKind.marker)) {
        const fields = { number: number + 1, previousBytes: bytes, reset: false, hardState };
        successor = headerAfter(index, { ...identity, ...fields });
        const records = newest.records - tail.length;
        indexFiles.set(number, encodeIndexFile(identity, { number, bytes, records }, index));
      }
      tail.forEach(accept);
      segments.push({ number, first, bytes: newest.end });
      // The sync mark refers to a segment only after the segment's directory entry is durable. A
      // log whose mark refers to its newest segment therefore needs no directory sync, which
      // matters with thousands of idle logs.
      const hasUnsyncedNames = this.mark?.segment !== number || !names.every(isCoveredByMark);
      const unneeded = [
        ...leftovers.map((segmentId) => segmentName(segmentId.number, segmentId.first)),
        ...names.filter((name) => name.endsWith(TEMPORARY_SUFFIX)),
        ...names.filter((name) => (parseIndexName(name) ?? Infinity) < segments[0].number),
      ];
      const steps = { successor, hasUnsyncedNames, overlong, indexFiles, unneeded };
      return { segments, newest, index, hardState, ...steps };
    });
  }

  /**
   * Scans a segment once. `accept` receives the records before the first invalid byte, each as soon
   * as it is proven to be synced. Invalid bytes that had been synced are reported as faults.
   */
  private scan(
    head: SegmentHead,
    closed: { readonly bytes: number; readonly indexed: boolean } | null,
    accept: (record: StoredRecord) => void,
  ): ScanResult {
    const { path, initialBytes, header: { number, first } } = head;
    const counts = { entries: 0, hardStates: 0, markers: 0 };
    const invalidOffsets: number[] = [];
    const tail: StoredRecord[] = [];
    let records = 1;
    let syncedBytes = Math.max(initialBytes, this.mark?.segment === number ? this.mark.bytes : 0);
    const syncedBoundary = () => closed?.bytes ?? syncedBytes;
    const sizeBytes = withFile(this.logDir.disk, path, "read", (file) => {
      const size = file.size();
      for (
        const record of recordsIn({ ...head, file }, size, (offset) => invalidOffsets.push(offset))
      ) {
        counts.entries += countOf(record);
        if (record.kind === RecordKind.hardState) counts.hardStates += 1;
        if (record.kind === RecordKind.marker) counts.markers += 1;
        syncedBytes = Math.max(syncedBytes, record.synced);
        if (invalidOffsets.length === 0) {
          tail.push(record);
          records += 1;
        }
        let proven = 0;
        while (proven < tail.length && tail[proven].end <= syncedBoundary()) proven += 1;
        for (const synced of tail.splice(0, proven)) this.ifNoFaults(() => accept(synced));
      }
      return size;
    });
    for (const offset of invalidOffsets) {
      if (offset < syncedBoundary()) {
        const reason =
          "the bytes at this offset are invalid, although the file was synced up to offset " +
          `${syncedBoundary()}`;
        this.fault(path, offset, reason);
      } else this.unsyncedBytes = Math.max(this.unsyncedBytes, sizeBytes - offset);
    }
    this.checkLength(path, sizeBytes, syncedBoundary());
    const indexed = closed?.indexed ?? null;
    this.segments.push({ file: path, sizeBytes, syncedBytes, ...counts, number, first, indexed });
    return { sizeBytes, syncedBytes, end: invalidOffsets[0] ?? sizeBytes, records, tail };
  }

  private checkLength(path: string, size: number, synced: number): void {
    if (size < synced) this.fault(path, size, `${synced - size} bytes are missing`);
  }

  /**
   * Only the snapshot at the log's base is required. If a newer one is unusable, more of the log is
   * replayed.
   */
  private readSnapshots(plan: RecoveryPlan | null): void {
    const { directory } = this.logDir;
    const base = plan?.index.base?.last;
    for (const name of this.names) {
      const last = parseSnapshotName(name);
      if (last === null) continue;
      const file = joinPath(directory, name);
      const operation = () => {
        const reader = openSnapshotFile(this.logDir, last);
        try {
          if (this.depth === "states") { for (const _ of reader.parts()); }
          this.snapshots.push({ file, meta: reader.meta, stateBytes: reader.size });
        } finally {
          reader.close();
        }
      };
      const isNeeded = plan === null || (base !== undefined && name === snapshotName(base));
      if (isNeeded) this.check(operation, file);
      else collectFault(this.faults, directory, operation, true);
    }
    if (this.depth === "opening") return;
    const intact = this.snapshots.map(({ meta }) => meta.last);
    this.faults.push(...historyFaults(this.logDir, intact, base?.index ?? 0));
  }

  /** Checks that the entries reach back to the base, and that the base's snapshot exists. */
  private checkBase({ index: { base, firstIndex }, segments: [oldest] }: RecoveryPlan): void {
    const last = base?.last ?? { index: 0, term: 0 };
    const fault = (name: string, reason: string) =>
      this.fault(joinPath(this.logDir.directory, name), 0, reason);
    if (firstIndex > last.index + 1) {
      const reason =
        `entries ${last.index + 1} to ${firstIndex - 1}, which precede this segment, are ` +
        "missing";
      fault(segmentName(oldest.number, oldest.first), reason);
    }
    if (last.index > 0 && !this.names.includes(snapshotName(last))) {
      fault(snapshotName(last), "the snapshot at the start of the log is missing");
    }
  }
}

function checkFollows({ path, header: { first } }: SegmentHead, index: LogIndex): void {
  if (first === index.lastIndex + 1) return;
  const reason = `it begins at entry ${first}, ` +
    `but the preceding segments end at entry ${index.lastIndex}`;
  throw corrupt(path, 0, reason);
}

/**
 * Whether a file's name is known to be durable once the log has a sync mark. Other files may have
 * been created later.
 */
function isCoveredByMark(name: string): boolean {
  return parseSegmentName(name) !== null || name === SYNC_MARK_FILE || name === RESERVE_FILE ||
    name === HOSTING_FILE;
}
