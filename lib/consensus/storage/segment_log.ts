/**
 * The log of one group in segment files: see segment.ts and record.ts for the format, and
 * recovery_plan.ts for the way back. One `append` is one write; a record says how far its segment was
 * known to be synced; a closed segment was synced before its successor got its name.
 *
 * A full disk: entries are refused while `reserve` cannot be kept. Term and vote, the base and a
 * new segment of an installed snapshot may use its space: the file is given up for them.
 *
 * Crash windows of a trim: the base record is synced before the first file goes. Files go
 * oldest first; an opening ignores and removes whatever lies below a gap, once it has seen that
 * the entries above reach down to the base. Of `adoptSnapshot`: where the tail is kept, term and
 * base go out in one write, and either counts alone; else a new segment that is marked as a fresh
 * start counts from its rename on, and the older ones are no longer read.
 */

import { assert } from "../../base/assert.ts";
import { TrilogError } from "../../base/errors.ts";
import { type Logger, silentLogger } from "../../base/logger.ts";
import { NO_MEMBERS } from "../raft/membership.ts";
import type { Entry, HardState, Index, Membership, SnapshotMeta, Term } from "../raft/types.ts";
import { type Disk, fits, isDiskFull } from "./disk.ts";
import { GroupCommit } from "./group_commit.ts";
import { indexName, joinPath, segmentPath } from "./layout.ts";
import { RECORD_HEADER_BYTES, RecordKind, RecordWriter } from "./record.ts";
import { type RecoveredLog, recoverLog } from "./recovery.ts";
import { Reserve } from "./reserve.ts";
import { addBase, addHardState, createSegment, type Segment, type SegmentFile } from "./segment.ts";
import {
  encodeIndexFile,
  headerAfter,
  LogIndex,
  membershipOf,
  writeIndexFile,
} from "./segment_index.ts";
import { SegmentRepair } from "./segment_repair.ts";
import { SegmentFiles } from "./segment_reader.ts";
import { SegmentSize } from "./segment_size.ts";
import { SnapshotFiles } from "./snapshot_files.ts";
import { SyncMarkFile } from "./sync_mark.ts";
import type {
  Damage,
  GroupIdentity,
  LogHome,
  LogStore,
  OpenOptions,
  RecoveredState,
  SnapshotReader,
  SnapshotWriter,
} from "./store.ts";

export interface SegmentLogOptions extends OpenOptions {
  readonly logger?: Logger;
}

/**
 * Opens the log in a directory, or makes a new one. Throws `corrupt` on rot, `unsupported_version`
 * on files of a newer trilog, `disk_full` or `disk_failed`.
 */
export function openSegmentLog(disk: Disk, options: SegmentLogOptions): LogStore {
  const { directory, identity, bootstrap, segmentBytes, logger = silentLogger } = options;
  const home = { disk, directory, identity };
  const reserve = new Reserve(disk, directory, options.spareBytes);
  const recovered = reserve.use(() => recoverLog(home, bootstrap ?? NO_MEMBERS, logger));
  return new SegmentLog(home, segmentBytes, logger, reserve, recovered);
}

/** Shared by all logs of the process: a write begins and ends within one call. */
const writer = new RecordWriter();

/** The segment that is being written. */
interface Active {
  readonly segment: Segment;
  /** Entry of this segment in the list of all. */
  readonly listed: SegmentFile;
  /** Bytes of the file that are known to be synced. */
  synced: number;
  records: number;
}

class SegmentLog implements LogStore {
  readonly identity: GroupIdentity;
  readonly recovered: RecoveredState;
  readonly segmentSize: SegmentSize;
  rollAfterMs = 0;
  /** Stamp of the first entry of the active segment; null where it has none. */
  private firstStampMs: number | null | "unread" = "unread";
  private readonly snapshotFiles: SnapshotFiles;
  private readonly commit = new GroupCommit(() => this.flush());
  private readonly index: LogIndex;
  private readonly files: SegmentFiles;
  private readonly syncMark: SyncMarkFile;
  private repair: SegmentRepair | null = null;
  private segments: SegmentFile[];
  private hardState: HardState;
  private active: Active;
  private starts: { readonly number: number; readonly first: Index; bytes: number }[] = [];
  /** State of the index that `starts` was listed from. */
  private startsAsOf = -1;

  constructor(
    private readonly home: LogHome,
    segmentBytes: number,
    private readonly logger: Logger,
    private readonly reserve: Reserve,
    recovered: RecoveredLog,
  ) {
    this.identity = home.identity;
    this.index = recovered.index;
    this.segments = recovered.segments;
    this.hardState = recovered.hardState;
    const listed = this.segments[this.segments.length - 1];
    const { active: segment, records } = recovered;
    this.active = { segment, listed, synced: listed.bytes, records };
    this.segmentSize = new SegmentSize(home.disk, segmentBytes, this.bytes());
    this.syncMark = new SyncMarkFile(home);
    this.files = new SegmentFiles(home);
    this.snapshotFiles = new SnapshotFiles(home, recovered.snapshots);
    const { index, hardState } = recovered;
    this.recovered = {
      hardState,
      snapshot: index.base,
      last: index.lastId(),
      termRuns: index.termRuns(),
      lastTimeMs: index.lastTimeMs,
      memberships: index.memberships(),
      baseMembership: index.baseMembership,
    };
    this.reserve.tryRestore();
    this.mark();
  }

  firstIndex(): Index {
    return this.index.firstIndex;
  }

  lastIndex(): Index {
    return this.index.lastIndex;
  }

  termAt(index: Index): Term | null {
    return this.index.termAt(index);
  }

  append(hardState: HardState | null, entries: readonly Entry[]): void {
    this.commit.check();
    checkEntries(entries, this.index.base?.last.index ?? 0, this.index.lastIndex);
    const memberships = entries.map(membershipOf);
    const isSmall = maySpendReserve(entries);
    let from = 0;
    do {
      if (!isSmall) {
        this.reserve.restore();
        this.rollIfFull();
        this.rollIfOld(entries[from]);
      }
      const to = this.endOfPart(entries, from);
      const part = [entries.slice(from, to), memberships.slice(from, to)] as const;
      this.appendPart(from === 0 ? hardState : null, ...part);
      from = to;
    } while (from < entries.length);
  }

  /** Appends what goes into one segment. */
  private appendPart(
    hardState: HardState | null,
    entries: readonly Entry[],
    memberships: readonly (Membership | null)[],
  ): void {
    const { segment, listed } = this.active;
    this.startWrite();
    if (hardState !== null) addHardState(writer, hardState);
    const entriesAt = writer.end;
    for (const entry of entries) {
      const { index, term, timeMs, kind, data } = entry;
      writer.add(RecordKind.entry, kind, index, term, timeMs, data);
    }
    const count = entries.length + (hardState === null ? 0 : 1);
    if (count === 0) return;
    this.write(maySpendReserve(entries), count);
    if (hardState !== null) this.hardState = hardState;
    if (entries.length > 0) this.firstStampMs ??= entries[0].timeMs;
    const { number } = segment.header;
    let position = entriesAt;
    for (let at = 0; at < entries.length; at += 1) {
      const end = position + RECORD_HEADER_BYTES + entries[at].data.length;
      this.index.addEntry(number, entries[at], memberships[at], position, end, segment.path);
      position = end;
    }
    assert(entries.length === 0 || position === listed.bytes, "positions add up");
  }

  private startWrite(): void {
    const { segment, listed, synced } = this.active;
    writer.start(segment.seed, listed.bytes, synced);
  }

  /** Writes what the writer holds at the end of the active segment. */
  private write(mayUseReserve: boolean, records: number): void {
    const { active } = this;
    const bytes = writer.finish();
    const write = () => active.segment.file.writeAt(active.listed.bytes, bytes);
    this.orPoison(() => this.reserve.use(write, mayUseReserve));
    active.listed.bytes += bytes.length;
    active.records += records;
    writer.release();
  }

  /** Runs a change of the disk; only a full disk leaves the log usable. */
  private orPoison<T>(change: () => T): T {
    try {
      return change();
    } catch (thrown) {
      if (isDiskFull(thrown)) throw thrown;
      throw this.commit.poison(thrown);
    }
  }

  private rollIfFull(): void {
    const { segment: { headerEnd }, listed: { bytes } } = this.active;
    if (bytes < this.segmentSize.bytes || bytes <= headerEnd) return;
    this.reserve.use(() => this.startSegment(null), false);
  }

  private rollIfOld({ timeMs }: Entry): void {
    if (this.rollAfterMs === 0 || timeMs - (this.firstStamp() ?? timeMs) < this.rollAfterMs) return;
    // Dropping by age is worth no refusal of entries.
    fits(() => this.startSegment(null));
  }

  /** End of the entries from `from` on whose stamps let them share the active segment. */
  private endOfPart(entries: readonly Entry[], from: number): number {
    if (this.rollAfterMs === 0 || entries.length === 0) return entries.length;
    const firstMs = this.firstStamp() ?? entries[from].timeMs;
    let end = from + 1;
    while (end < entries.length && entries[end].timeMs - firstMs < this.rollAfterMs) end += 1;
    return end;
  }

  private firstStamp(): number | null {
    if (this.firstStampMs !== "unread") return this.firstStampMs;
    const newest = this.segmentStarts().at(-1);
    const holdsEntries = newest?.number === this.active.listed.number;
    return this.firstStampMs = holdsEntries ? this.read(newest.first, 0)[0].timeMs : null;
  }

  /**
   * Syncs and closes the active segment and starts the next one: it continues the log,
   * or begins it again on a snapshot with a hard state.
   */
  private startSegment(
    reset: { readonly base: SnapshotMeta; readonly hardState: HardState } | null,
  ): void {
    const { segment, listed, records } = this.active;
    this.orPoison(() => segment.file.syncNow());
    this.active.synced = listed.bytes;
    const base = reset?.base;
    const from = base
      ? new LogIndex(base.last.index, base, base.membership, base.timeMs)
      : this.index;
    const header = headerAfter(from, {
      ...this.identity,
      number: listed.number + 1,
      previousBytes: listed.bytes,
      reset: reset !== null,
      hardState: reset?.hardState ?? this.hardState,
    });
    const created = this.orPoison(() => createSegment(this.home, header));
    segment.file.close();
    if (reset === null) {
      const content = encodeIndexFile(this.identity, { ...listed, records }, this.index);
      writeIndexFile(this.home, listed.number, content, this.logger);
    }
    const { header: { number, first }, initialBytes: bytes } = created;
    const next: SegmentFile = { number, first, bytes };
    this.segments.push(next);
    this.segmentSize.measure(this.bytes());
    this.active = { segment: created, listed: next, synced: next.bytes, records: 1 };
    this.firstStampMs = null;
    this.mark();
  }

  sync(): Promise<void> {
    return this.commit.sync();
  }

  private async flush(): Promise<void> {
    const { active } = this;
    const written = active.listed.bytes;
    if (written === active.synced) return;
    await active.segment.file.sync();
    active.synced = Math.max(active.synced, written);
    this.markIfFar();
  }

  syncNow(): void {
    this.commit.check();
    const { active } = this;
    if (active.listed.bytes === active.synced) return;
    this.orPoison(() => active.segment.file.syncNow());
    active.synced = active.listed.bytes;
    this.markIfFar();
  }

  read(from: Index, maxBytes: number): Entry[] {
    this.commit.check();
    return this.files.read(this.index, this.segments, from, maxBytes, this.active.segment);
  }

  findDamage(index: Index): Damage | null {
    this.commit.check();
    const run = this.index.runOf(index);
    if (run === null) return null;
    // What other records of the newest segment say is in the header of the next one.
    if (run.segment === this.active.listed.number) this.startSegment(null);
    return this.repairOf(run.segment).find();
  }

  mend(damage: Damage, entries: readonly Entry[]): Damage | null {
    // A repair leaves superseded entries out: a crash must not bring them back to life.
    this.syncNow();
    const { segment } = damage;
    const oldest = this.segments[0].number;
    if (segment < oldest) return null;
    const next = this.segments[segment - oldest + 1];
    const writeIndex = (bytes: Uint8Array) =>
      writeIndexFile(this.home, segment, bytes, this.logger);
    return this.orPoison(() => this.repairOf(segment).mend(damage, entries, next, writeIndex));
  }

  private repairOf(number: number): SegmentRepair {
    // A file that is open stays the one that it was when another takes its name.
    this.files.forget(number);
    if (this.repair?.isOf(number)) return this.repair;
    this.repair?.close();
    const listed = this.segments[number - this.segments[0].number];
    return this.repair = new SegmentRepair(this.home, this.index, listed);
  }

  /**
   * A replica asks at every turn, and a long log has thousands of segments: the list is kept while
   * the log's runs stay as they are.
   */
  segmentStarts() {
    const { segments, index, active: { listed } } = this;
    if (this.startsAsOf !== index.changes) {
      this.startsAsOf = index.changes;
      this.starts = [];
      for (const { segment: number, first } of index.runs) {
        if (this.starts.at(-1)?.number === number) continue;
        this.starts.push({ number, first, bytes: segments[number - segments[0].number].bytes });
      }
    }
    const newest = this.starts[this.starts.length - 1];
    if (newest?.number === listed.number) newest.bytes = listed.bytes;
    return this.starts;
  }

  bytes(): number {
    return this.segments.reduce((sum, segment) => sum + segment.bytes, 0);
  }

  noteBase(base: SnapshotMeta): boolean {
    this.commit.check();
    assert(this.snapshotFiles.has(base.last), "a log is trimmed to a stored snapshot");
    assert(base.last.index <= this.index.lastIndex, "a log is trimmed to what it holds");
    if (base.last.index <= (this.index.base?.last.index ?? 0)) return false;
    this.writeBase(base, null);
    return true;
  }

  dropSegment(): boolean {
    this.commit.check();
    const [{ number }] = this.segments;
    const base = this.index.base?.last.index ?? 0;
    const needed = number === this.active.listed.number || this.index.holdsAbove(number, base);
    if (needed) {
      this.reserve.tryRestore();
      return false;
    }
    this.orPoison(() => this.removeSegment(this.segments[0]));
    this.segments = this.segments.slice(1);
    return true;
  }

  adoptSnapshot(meta: SnapshotMeta, hardState: HardState): void {
    this.commit.check();
    assert(this.snapshotFiles.has(meta.last), "a log adopts a stored snapshot");
    if (this.index.termAt(meta.last.index) === meta.last.term) {
      this.writeBase(meta, hardState);
      this.commit.orEnd(() => this.syncNow());
      while (this.dropSegment());
      return;
    }
    this.reserve.use(() => this.startSegment({ base: meta, hardState }));
    this.hardState = hardState;
    this.index.setBase(meta);
    this.index.reset(meta.last.index, meta.timeMs);
    while (this.dropSegment());
  }

  /** Writes a new base, and a hard state before it. */
  private writeBase(base: SnapshotMeta, hardState: HardState | null): void {
    this.startWrite();
    if (hardState !== null) addHardState(writer, hardState);
    addBase(writer, base);
    this.writeMakingRoom(base, hardState === null ? 1 : 2);
    if (hardState !== null) this.hardState = hardState;
    this.index.setBase(base);
  }

  /**
   * Writes a record that makes room. Where not even the reserve is left, the index files of the
   * segments that go have what it needs: a crash in between costs scans.
   */
  private writeMakingRoom(base: SnapshotMeta, records: number): void {
    if (fits(() => this.write(true, records))) return;
    this.orPoison(() => {
      for (const { number } of this.segments) {
        if (this.index.holdsAbove(number, base.last.index)) break;
        if (number === this.active.listed.number) break;
        this.home.disk.remove(joinPath(this.home.directory, indexName(number)));
      }
    });
    this.write(true, records);
  }

  /** Not synced: a file that returns lies below a gap or below the base, and goes again. */
  private removeSegment({ number, first }: SegmentFile): void {
    const { disk, directory } = this.home;
    this.files.forget(number);
    if (this.repair?.listed.number === number) this.repair.close();
    disk.remove(segmentPath(directory, { number, first }));
    disk.remove(joinPath(directory, indexName(number)));
    this.index.replaceRuns(number, []);
  }

  snapshots(): readonly SnapshotMeta[] {
    return this.snapshotFiles.metas;
  }

  beginSnapshot(meta: SnapshotMeta): SnapshotWriter {
    this.commit.check();
    return this.snapshotFiles.begin(meta);
  }

  openSnapshot(index: Index): SnapshotReader | null {
    return this.snapshotFiles.open(index);
  }

  removeSnapshot(index: Index): void {
    const free = this.retireSnapshot(index);
    while (free());
  }

  retireSnapshot(index: Index): () => boolean {
    assert(index !== this.index.base?.last.index, "the snapshot is the base of the log");
    return this.snapshotFiles.retire(index);
  }

  mark(): void {
    this.commit.check();
    const { listed, synced } = this.active;
    this.orPoison(() => this.syncMark.write(listed.number, synced));
  }

  /** See `LogStore.mark` for logs that are not under load. */
  private markIfFar(): void {
    const { listed, synced } = this.active;
    if (this.syncMark.isFarBehind(listed.number, synced)) this.mark();
  }

  close(): void {
    try {
      this.repair?.close();
      this.syncNow();
      this.mark();
    } finally {
      this.files.close();
      this.active.segment.file.close();
      this.orPoison(() => this.syncMark.sync());
      this.commit.poison(new TrilogError("disk_failed", "Cannot use log: it is closed"));
    }
  }
}

/** Entries follow each other, leave no gap after `last`, and replace nothing at or below `base`. */
function checkEntries(entries: readonly Entry[], base: Index, last: Index): void {
  if (entries.length === 0) return;
  const { index } = entries[0];
  assert(index <= last + 1, `entry ${index} leaves a gap after ${last}`);
  assert(index > base, `entry ${index} lies below the snapshot at ${base}`);
  for (let at = 1; at < entries.length; at += 1) {
    assert(entries[at].index === index + at, "entries follow each other");
  }
}

/** No-ops are what a new leader must commit before it serves: they come with its election. */
function maySpendReserve(entries: readonly Entry[]): boolean {
  return entries.every(({ data }) => data.length === 0);
}
