/**
 * Finding a log again, and distinguishing bytes that were never synced from bytes that have rotted.
 * This file reads and decides, and changes nothing: rot is shown to people as it was found. An opening
 * carries the plan out (recovery.ts); `inspect` and `verify` print what was found (inspect.ts).
 *
 * Every record says how many bytes of its segment were known to be synced when it was written,
 * and a segment exists under its name only after the one before was synced to its end. So in a
 * closed segment every bad byte is rot. In the newest one, the highest synced position that the
 * group's mark (sync_mark.ts) or any valid record states (also one behind bad bytes: pages may land
 * in any order) draws the line:
 *
 *   bad bytes below it        rot: `corrupt` with file and offset
 *   bad bytes at or after it  never became durable: copied into `set-aside`, then cut
 *   valid records after it    perhaps not durable, perhaps acknowledged: kept, but rewritten
 *                             into a new segment, because after a failed fsync the page cache
 *                             shows bytes that the disk does not have and never will
 */

import type { HardState, Index, SnapshotMeta } from "../raft/types.ts";
import { corrupt, CorruptFileError, type Fault, faultOf, noting } from "./corrupt_file.ts";
import { withFile } from "./disk.ts";
import {
  indexName,
  joinPath,
  NOTES_FILE,
  parseIndexName,
  parseSegmentName,
  parseSnapshotName,
  RESERVE_FILE,
  segmentName,
  snapshotName,
  SYNC_MARK_FILE,
  TEMPORARY_SUFFIX,
} from "./layout.ts";
import { countOf, RecordKind, type StoredRecord } from "./record.ts";
import {
  baseIn,
  hardStateIn,
  type NewSegment,
  readHead,
  recordsIn,
  type SegmentFile,
  type SegmentHead,
} from "./segment.ts";
import {
  type Chain,
  checkBlank,
  checkNewest,
  findChain,
  lengthOfClosed,
  listSegments,
} from "./segment_chain.ts";
import { encodeIndexFile, headerAfter, LogIndex, readIndexFile } from "./segment_index.ts";
import { openSnapshotFile } from "./snapshot_format.ts";
import type { LogHome } from "./store.ts";
import { readSyncMark, type SyncMark } from "./sync_mark.ts";

/** What a log holds, and what must be done before it is written to. */
export interface RecoveryPlan {
  /** All segments, ascending; the last one is `newest`. */
  readonly segments: SegmentFile[];
  readonly newest: SegmentHead & Walk;
  readonly index: LogIndex;
  /** As stored: its commit index may lie beyond the last entry. */
  readonly hardState: HardState;
  /** The segment that the newest one's tail moves to; null where that is nothing but markers. */
  readonly successor: NewSegment | null;
  /** Whether a name in the directory may be in the system's cache only. */
  readonly hasUnsyncedNames: boolean;
  /** Closed segments with bytes behind their end, which never counted. */
  readonly overlong: readonly SegmentFile[];
  /** Index files that are missing, by the number of their segment. */
  readonly indexFiles: ReadonlyMap<number, Uint8Array>;
  /** Names of unfinished files, and of segments and index files that no longer count. */
  readonly unneeded: readonly string[];
}

/** What a walk over a segment has found. */
interface Walk {
  readonly sizeBytes: number;
  /** Highest position that a record or the mark calls synced. */
  readonly syncedBytes: number;
  /** Where its unbroken row of valid records ends. */
  readonly end: number;
  /** Records of that row, the header included. */
  readonly records: number;
  /** The records of that row that are not known to be synced. */
  readonly tail: readonly StoredRecord[];
}

export interface SegmentInspection extends Pick<Walk, "sizeBytes" | "syncedBytes"> {
  /** Path relative to the data directory. */
  readonly file: string;
  readonly number: number;
  readonly first: Index;
  readonly entries: number;
  readonly hardStates: number;
  readonly markers: number;
  /** Closed segments: whether the index file can be used. Null for the newest. */
  readonly indexed: boolean | null;
}

export interface SnapshotInspection {
  readonly file: string;
  readonly meta: SnapshotMeta;
  /** Bytes of the machine's state. */
  readonly stateBytes: number;
}

/**
 * `opening` passes over closed segments that have an index file, and throws the first fault that is
 * not harmless. `records` walks all segments and lists all faults; `states` reads the snapshots'
 * whole content as well.
 */
export type Depth = "opening" | "records" | "states";

/** One look at the files of a group. */
export class RecoveryPlanner {
  /** The segments that were walked. */
  readonly segments: SegmentInspection[] = [];
  /** The snapshots that can be used. */
  readonly snapshots: SnapshotInspection[] = [];
  /** Bytes at the end of a segment that never became durable. */
  unsyncedBytes = 0;
  private readonly files: SegmentFile[] = [];
  private readonly overlong: SegmentFile[] = [];
  private readonly indexFiles = new Map<number, Uint8Array>();
  private readonly mark: SyncMark | null;
  private readonly names: readonly string[];

  /** What is found is added to `faults`. */
  constructor(
    private readonly home: LogHome,
    private readonly depth: Depth,
    readonly faults: Fault[] = [],
  ) {
    this.mark = this.readMark();
    this.names = home.disk.list(home.directory);
  }

  /** Null where there is no log, or faults hide it. */
  plan(): RecoveryPlan | null {
    const chain = this.check(() => findChain(this.home, this.names));
    const plan = chain === null ? this.walkEach() : this.follow(chain);
    this.readSnapshots(plan);
    if (plan !== null) this.checkBase(plan);
    return plan;
  }

  private check<T>(look: () => T, file = this.home.directory): T | null {
    return this.depth === "opening" ? look() : noting(this.faults, file, look);
  }

  private fault(file: string, offset: number, state: string): void {
    this.check(() => {
      throw corrupt(file, offset, state);
    });
  }

  /** Behind a fault the order of the log means nothing. */
  private ifSound<T>(look: () => T): T | null {
    return this.faults.every(({ harmless }) => harmless) ? this.check(look) : null;
  }

  /** A mark that cannot be read costs its evidence: the records must do without. */
  private readMark(): SyncMark | null {
    try {
      return readSyncMark(this.home);
    } catch (thrown) {
      if (this.depth === "opening" && !(thrown instanceof CorruptFileError)) throw thrown;
      this.faults.push(faultOf(thrown, this.home.directory, true));
      return null;
    }
  }

  /** Without a chain each header is judged by itself, so that every bad one is named. */
  private walkEach(): null {
    const { home, mark, names } = this;
    const places = listSegments(home.disk, home.directory, names);
    if (places.length === 0) this.check(() => checkBlank(home.directory, mark, names));
    for (const place of places) this.check(() => this.walk(readHead(home, place), null, () => {}));
    return null;
  }

  private follow(chain: Chain): RecoveryPlan | null {
    const { heads } = chain;
    const { header } = heads.at(-1)!;
    this.check(() => checkNewest(this.home.directory, header.number, this.mark, this.names));
    const index = new LogIndex(heads[0].header.first - 1, header.base, header.baseMembership, 0);
    for (let at = 0; at + 1 < heads.length; at += 1) {
      this.check(() => this.takeClosed(heads[at], lengthOfClosed(heads[at], heads[at + 1]), index));
    }
    index.lastTimeMs = header.lastTimeMs;
    return this.check(() => this.takeNewest(chain, index));
  }

  /** Of a closed segment only the entries count: the header of a later one has the rest. */
  private takeClosed(head: Chain["heads"][number], bytes: number, index: LogIndex): void {
    const { directory, identity } = this.home;
    const { path, sizeBytes, header: { number, first, baseMembership } } = head;
    this.ifSound(() => checkFollows(head, index));
    this.files.push({ number, first, bytes });
    if (sizeBytes > bytes) this.overlong.push({ number, first, bytes });
    const runs = readIndexFile(this.home, number, bytes);
    const closed = { bytes, indexed: runs !== null };
    const walkInto = (target: LogIndex) =>
      this.walk(head, closed, (record) => target.addRecord(number, record, path));
    if (runs === null) {
      const { records } = walkInto(index);
      this.indexFiles.set(number, encodeIndexFile(identity, { number, bytes, records }, index));
      if (!this.names.includes(indexName(number))) return;
      const file = joinPath(directory, indexName(number));
      const state = "the index does not fit its segment, which is scanned instead";
      this.faults.push(faultOf(corrupt(file, 0, state), file, true));
      return;
    }
    if (this.depth === "opening") this.checkLength(path, sizeBytes, bytes);
    else walkInto(new LogIndex(first - 1, null, baseMembership, 0));
    this.ifSound(() => runs.forEach((run) => index.addRun(run, path)));
  }

  private takeNewest({ heads, leftovers }: Chain, index: LogIndex): RecoveryPlan | null {
    const { home: { identity }, names, files: segments, overlong, indexFiles } = this;
    const head = heads.at(-1)!;
    const { path, header: { number, first } } = head;
    let { hardState } = head.header;
    const take = (record: StoredRecord) => {
      index.addRecord(number, record, path);
      if (record.kind === RecordKind.hardState) hardState = hardStateIn(record);
      if (record.kind === RecordKind.base) index.setBase(baseIn(record, path));
    };
    this.ifSound(() => checkFollows(head, index));
    const newest = { ...head, ...this.walk(head, null, take) };
    return this.ifSound(() => {
      const { tail, syncedBytes: bytes } = newest;
      let successor: NewSegment | null = null;
      if (tail.some(({ kind }) => kind !== RecordKind.marker)) {
        const fields = { number: number + 1, previousBytes: bytes, reset: false, hardState };
        successor = headerAfter(index, { ...identity, ...fields });
        const records = newest.records - tail.length;
        indexFiles.set(number, encodeIndexFile(identity, { number, bytes, records }, index));
      }
      tail.forEach(take);
      segments.push({ number, first, bytes: newest.end });
      // The mark names a segment when its name is durable: thousands of idle logs need no sync.
      const hasUnsyncedNames = this.mark?.segment !== number || !names.every(isMarkedWithLog);
      const unneeded = [
        ...leftovers.map((place) => segmentName(place.number, place.first)),
        ...names.filter((name) => name.endsWith(TEMPORARY_SUFFIX)),
        ...names.filter((name) => (parseIndexName(name) ?? Infinity) < segments[0].number),
      ];
      const steps = { successor, hasUnsyncedNames, overlong, indexFiles, unneeded };
      return { segments, newest, index, hardState, ...steps };
    });
  }

  /**
   * Walks a segment once. `take` gets the records before the first bad byte, each as soon as
   * something proves its sync. Bad bytes that were durable are faults.
   */
  private walk(
    head: SegmentHead,
    closed: { readonly bytes: number; readonly indexed: boolean } | null,
    take: (record: StoredRecord) => void,
  ): Walk {
    const { path, initialBytes, header: { number, first } } = head;
    const counts = { entries: 0, hardStates: 0, markers: 0 };
    const bad: number[] = [];
    const tail: StoredRecord[] = [];
    let records = 1;
    let syncedBytes = Math.max(initialBytes, this.mark?.segment === number ? this.mark.bytes : 0);
    const line = () => closed?.bytes ?? syncedBytes;
    const sizeBytes = withFile(this.home.disk, path, "read", (file) => {
      const size = file.size();
      for (const record of recordsIn({ ...head, file }, size, (offset) => bad.push(offset))) {
        counts.entries += countOf(record);
        if (record.kind === RecordKind.hardState) counts.hardStates += 1;
        if (record.kind === RecordKind.marker) counts.markers += 1;
        syncedBytes = Math.max(syncedBytes, record.synced);
        if (bad.length === 0) {
          tail.push(record);
          records += 1;
        }
        let proven = 0;
        while (proven < tail.length && tail[proven].end <= line()) proven += 1;
        for (const synced of tail.splice(0, proven)) this.ifSound(() => take(synced));
      }
      return size;
    });
    for (const offset of bad) {
      if (offset < line()) this.fault(path, offset, `it was synced up to ${line()}`);
      else this.unsyncedBytes = Math.max(this.unsyncedBytes, sizeBytes - offset);
    }
    this.checkLength(path, sizeBytes, line());
    const indexed = closed?.indexed ?? null;
    this.segments.push({ file: path, sizeBytes, syncedBytes, ...counts, number, first, indexed });
    return { sizeBytes, syncedBytes, end: bad[0] ?? sizeBytes, records, tail };
  }

  private checkLength(path: string, size: number, synced: number): void {
    if (size < synced) this.fault(path, size, `${synced - size} bytes are missing`);
  }

  /** Only the snapshot under the log is needed; without another one more of the log is applied. */
  private readSnapshots(plan: RecoveryPlan | null): void {
    const { directory } = this.home;
    const base = plan?.index.base?.last;
    for (const name of this.names) {
      const last = parseSnapshotName(name);
      if (last === null) continue;
      const file = joinPath(directory, name);
      const look = () => {
        using reader = openSnapshotFile(this.home, last);
        if (this.depth === "states") { for (const _ of reader.parts()); }
        this.snapshots.push({ file, meta: reader.meta, stateBytes: reader.size });
      };
      const isNeeded = plan === null || (base !== undefined && name === snapshotName(base));
      if (isNeeded) this.check(look, file);
      else noting(this.faults, directory, look, true);
    }
  }

  /** The entries must reach down to the base, and the base's snapshot must be there. */
  private checkBase({ index: { base, firstIndex }, segments: [oldest] }: RecoveryPlan): void {
    const last = base?.last ?? { index: 0, term: 0 };
    const fault = (name: string, state: string) =>
      this.fault(joinPath(this.home.directory, name), 0, state);
    if (firstIndex > last.index + 1) {
      const state = `entries ${last.index + 1} to ${firstIndex - 1} before it are missing`;
      fault(segmentName(oldest.number, oldest.first), state);
    }
    if (last.index > 0 && !this.names.includes(snapshotName(last))) {
      fault(snapshotName(last), "the snapshot under the log is missing");
    }
  }
}

function checkFollows({ path, header: { first } }: SegmentHead, index: LogIndex): void {
  if (first === index.lastIndex + 1) return;
  throw corrupt(path, 0, `it begins at entry ${first}, the log before ends at ${index.lastIndex}`);
}

/** Whether a file's name counts from the log's first mark on; others may have come later. */
function isMarkedWithLog(name: string): boolean {
  return parseSegmentName(name) !== null || name === SYNC_MARK_FILE || name === RESERVE_FILE ||
    name === NOTES_FILE;
}
