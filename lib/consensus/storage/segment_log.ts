/**
 * The log of one Raft group is stored in segment files. See segment.ts and record.ts for the
 * format, and recovery_plan.ts for recovery. One `append` is one write. Each record states how much
 * of its segment was known to be synced. A segment is synced before its successor gets its final
 * name.
 *
 * On a full disk, entries are refused if there is no space for the `reserve` file, which holds disk
 * space for emergencies, and no spare file can take its place (reserve.ts). The reserve is deleted
 * to make space for the term and vote, a base record, or the new segment after an installed
 * snapshot.
 *
 * Trimming is safe against crashes because the base record is synced before the first file is
 * removed. Files are removed oldest first. Opening the log ignores and removes all segments before
 * a gap in the segment numbers. It first checks that the remaining segments hold every entry after
 * the base.
 *
 * `adoptSnapshot` is also safe against crashes. If the entries after the snapshot are kept, the
 * hard state and the base record are written together, and each is valid without the other.
 * Otherwise, a new segment that is marked as a reset takes effect when it is renamed, and older
 * segments are no longer read.
 *
 * A log is reset when a snapshot from the leader replaces all its entries.
 */

import { assert } from "../../base/assert.ts";
import { TrilogError } from "../../base/errors.ts";
import { type Logger, silentLogger } from "../../base/logging/logger.ts";
import { NO_MEMBERS } from "../raft/membership.ts";
import type { Entry, HardState, Index, Membership, SnapshotMeta, Term } from "../raft/types.ts";
import { type Disk, isDiskFull, isInPlace, tryWrite, unlessInUse } from "./disks/disk.ts";
import { GroupCommit } from "./group_commit.ts";
import { indexName, joinPath, segmentPath } from "./directory/layout.ts";
import { RECORD_HEADER_BYTES, RecordKind, RecordWriter } from "./record.ts";
import { type RecoveredLog, recoverLog } from "./recovery/recovery.ts";
import { Reserve } from "./disks/reserve.ts";
import {
  addBase,
  addHardState,
  createSegment,
  readHead,
  type Segment,
  type SegmentFile,
} from "./segment.ts";
import {
  encodeIndexFile,
  headerAfter,
  LogIndex,
  membershipOf,
  writeIndexFile,
} from "./segment_index.ts";
import { collectFault, corrupt } from "./recovery/corrupt_file.ts";
import { SegmentCheck } from "./recovery/segment_check.ts";
import { SegmentRepair } from "./recovery/segment_repair.ts";
import { SegmentFiles } from "./segment_reader.ts";
import { SegmentSize } from "./segment_size.ts";
import { SnapshotFiles } from "./snapshots/snapshot_files.ts";
import { SyncMarkFile } from "./recovery/sync_mark.ts";
import type {
  AppendWrapper,
  Damage,
  GroupIdentity,
  LogDirectory,
  LogStore,
  OpenOptions,
  RecoveredState,
  RollPacing,
  SegmentLimits,
  SnapshotReader,
  SnapshotWriter,
} from "./store.ts";
import { HistoryFiles } from "./snapshots/history_files.ts";
import { withHistory } from "./snapshots/history_transfer.ts";

export interface SegmentLogOptions extends OpenOptions {
  readonly logger?: Logger;
  /** Whether the directory that holds `directory` is known to be durable, which saves a sync. */
  readonly hasDurableParent?: boolean;
}

/**
 * Opens the log in a directory, or creates one. Throws `corrupt`, `disk_full` or `disk_failed`, or
 * `unsupported_version` for files from a newer trilog.
 */
export function openSegmentLog(disk: Disk, options: SegmentLogOptions): LogStore {
  const { directory, identity, bootstrap, segmentBytes, logger = silentLogger } = options;
  const logDir = { disk, directory, identity };
  const reserve = new Reserve(disk, directory, options.spareBytes);
  const recovered = reserve.use(() =>
    recoverLog(logDir, bootstrap ?? NO_MEMBERS, logger, options.hasDurableParent)
  );
  return new SegmentLog(logDir, segmentBytes, logger, reserve, recovered);
}

/** All logs of the process share this writer, which is safe because each write is synchronous. */
const writer = new RecordWriter();

/**
 * A segment that is too old is normally closed at a convenient time. It is closed at once if a new
 * entry is this much later than both that due time and the last entry, because the entry would
 * delay the deletion of the whole segment.
 */
const MAX_ROLL_DELAY_MS = 60_000;
const UNPACED: RollPacing = { onRollDue: (roll) => roll() };
const UNWRAPPED: AppendWrapper = (_, append) => append();
const UNLIMITED: SegmentLimits = { rollAfterMs: 0, retainedBytes: 0 };

/** The segment that is being written. */
interface Active {
  readonly segment: Segment;
  /** This segment's element in the list of all segments. */
  readonly segmentFile: SegmentFile;
  /** The number of bytes of the file that are known to be synced. */
  synced: number;
  records: number;
  check?: SegmentCheck;
}

class SegmentLog implements LogStore {
  readonly identity: GroupIdentity;
  readonly recovered: RecoveredState;
  readonly history: HistoryFiles;
  private readonly segmentSize: SegmentSize;
  private limits = UNLIMITED;
  private rollPacing = UNPACED;
  private aroundAppend = UNWRAPPED;
  /**
   * The first timestamp in the active segment, or null if there is none. The entries before a
   * group's first command have the timestamp 0, which does not count.
   */
  private firstTimestampMs: number | null | "unread" = "unread";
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
  /** The value of the index's change counter when `starts` was computed. */
  private startsChangeCount = -1;
  private hasWrittenSincePlaceCheck = false;
  private isClosed = false;

  constructor(
    private readonly logDir: LogDirectory,
    segmentBytes: number,
    private readonly logger: Logger,
    private readonly reserve: Reserve,
    recovered: RecoveredLog,
  ) {
    this.identity = logDir.identity;
    this.index = recovered.index;
    this.segments = recovered.segments;
    this.hardState = recovered.hardState;
    const segmentFile = this.segments[this.segments.length - 1];
    const { active: segment, records } = recovered;
    this.active = { segment, segmentFile, synced: segmentFile.bytes, records };
    this.segmentSize = new SegmentSize(logDir.disk, segmentBytes, this.bytes());
    this.syncMark = new SyncMarkFile(logDir);
    this.files = new SegmentFiles(logDir);
    this.snapshotFiles = new SnapshotFiles(logDir, recovered.snapshots);
    this.history = new HistoryFiles(logDir, "write", logger);
    const { index, hardState } = recovered;
    for (const run of index.runs) if (run.segment !== segmentFile.number) run.dropPoints();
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

  get segmentLimits(): SegmentLimits {
    return this.limits;
  }

  limitSegments(limits: SegmentLimits): void {
    this.limits = limits;
  }

  paceRolls(pacing: RollPacing): void {
    assert(this.rollPacing === UNPACED, "the rolls of a log have one pacing");
    this.rollPacing = pacing;
  }

  wrapAppends(wrapper: AppendWrapper): void {
    assert(this.aroundAppend === UNWRAPPED, "the appends of a log have one wrapper");
    this.aroundAppend = wrapper;
  }

  withReserve(write: () => void): void {
    this.reserve.use(write);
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
    const { term, vote } = hardState ?? this.hardState;
    const isElection = entries.length === 0
      ? term !== this.hardState.term || vote !== this.hardState.vote
      : maySpendReserve(entries);
    this.aroundAppend(entries, () => this.appendInParts(hardState, entries), isElection);
  }

  private appendInParts(hardState: HardState | null, entries: readonly Entry[]): void {
    this.commit.check();
    checkEntries(entries, this.index.base?.last.index ?? 0, this.index.lastIndex);
    const memberships = entries.map(membershipOf);
    const mayUseReserve = maySpendReserve(entries);
    let from = 0;
    do {
      if (!mayUseReserve) {
        this.reserve.restore();
        this.rollIfFull();
        this.rollIfOld(entries[from]);
      }
      const to = this.endOfPart(entries, from);
      if (to - from === entries.length) return this.appendPart(hardState, entries, memberships);
      const part = [entries.slice(from, to), memberships.slice(from, to)] as const;
      this.appendPart(from === 0 ? hardState : null, ...part);
      from = to;
    } while (from < entries.length);
  }

  /** Appends the entries that go into one segment. */
  private appendPart(
    hardState: HardState | null,
    entries: readonly Entry[],
    memberships: readonly (Membership | null)[],
  ): void {
    const { segment, segmentFile } = this.active;
    this.startWrite();
    if (hardState !== null) addHardState(writer, hardState);
    const entriesAt = writer.end;
    if (entries.length > 1) writer.reserve(recordBytesOf(entries));
    for (let at = 0; at < entries.length; at += 1) {
      const { index, term, timeMs, kind, data } = entries[at];
      writer.add(RecordKind.entry, kind, index, term, timeMs, data);
    }
    const count = entries.length + (hardState === null ? 0 : 1);
    if (count === 0) return;
    this.write(maySpendReserve(entries), count, "buffered");
    if (hardState !== null) this.hardState = hardState;
    this.firstTimestampMs ??= firstTimestampOf(entries);
    const { number } = segment.header;
    let position = entriesAt;
    for (let at = 0; at < entries.length; at += 1) {
      const end = position + RECORD_HEADER_BYTES + entries[at].data.length;
      this.index.addEntry(number, entries[at], memberships[at], position, end, segment.path);
      position = end;
    }
    assert(
      entries.length === 0 || position === segmentFile.bytes,
      "the indexed positions must end at the segment's length",
    );
  }

  private startWrite(): void {
    const { segment, segmentFile, synced } = this.active;
    writer.start(segment.seed, segmentFile.bytes, synced);
  }

  /**
   * Appends the writer's content to the active segment. A base record is written at once, because
   * tools that read a running server's files must find it when the older segments are gone.
   */
  private write(mayUseReserve: boolean, records: number, mode: "buffered" | "at once"): void {
    const { active } = this;
    const { segment: { file }, segmentFile: { bytes: position } } = active;
    const bytes = writer.finish();
    const write = () => {
      if (mode === "buffered" && file.appendBuffered) file.appendBuffered(position, bytes);
      else file.writeAt(position, bytes);
    };
    this.orPoison(() => this.reserve.use(write, mayUseReserve));
    active.segmentFile.bytes += bytes.length;
    active.records += records;
    this.hasWrittenSincePlaceCheck = true;
    writer.release();
  }

  /** Runs a disk operation. Any error other than a full disk makes the log permanently unusable. */
  private orPoison<T>(change: () => T): T {
    try {
      return change();
    } catch (thrown) {
      if (isDiskFull(thrown)) throw thrown;
      throw this.commit.poison(thrown);
    }
  }

  private rollIfFull(): void {
    const { segment: { headerEnd }, segmentFile: { bytes } } = this.active;
    if (bytes < this.fullSegmentBytes() || bytes <= headerEnd) return;
    this.reserve.use(() => this.startSegment(null), false);
  }

  private rollIfOld({ timeMs }: Entry): void {
    if (!this.isTooOldFor(timeMs)) return;
    const dueMs = this.firstTimestamp()! + this.limits.rollAfterMs;
    const delayMs = timeMs - Math.max(dueMs, this.index.lastTimeMs);
    const mayWait = delayMs < Math.min(this.limits.rollAfterMs, MAX_ROLL_DELAY_MS);
    // Rolling by age is not important enough to refuse entries on a full disk.
    this.rollPacing.onRollDue(() => tryWrite(() => this.roll()), mayWait);
  }

  isTooOldFor(timeMs: number): boolean {
    const { rollAfterMs } = this.limits;
    return rollAfterMs > 0 && timeMs - (this.firstTimestamp() ?? timeMs) >= rollAfterMs;
  }

  prepareRoll(): Promise<void> {
    return this.active.segment.file.releaseJournal?.() ?? Promise.resolve();
  }

  roll(): void {
    this.commit.check();
    this.startSegment(null);
  }

  /**
   * Returns the position in `entries` of the first entry after `from` whose timestamp is too late
   * for the active segment, or the length of `entries` if there is none.
   */
  private endOfPart(entries: readonly Entry[], from: number): number {
    const { rollAfterMs } = this.limits;
    if (rollAfterMs === 0 || entries.length === 0) return entries.length;
    const firstMs = this.firstTimestamp() ?? firstTimestampOf(entries.slice(from)) ?? 0;
    let end = from + 1;
    while (end < entries.length && entries[end].timeMs - firstMs < rollAfterMs) end += 1;
    return end;
  }

  private firstTimestamp(): number | null {
    if (this.firstTimestampMs !== "unread") return this.firstTimestampMs;
    const newest = this.segmentStarts().at(-1);
    let firstMs: number | null = null;
    if (newest?.number === this.active.segmentFile.number) {
      for (let at = newest.first; firstMs === null && at <= this.lastIndex(); at += 1) {
        firstMs = firstTimestampOf(this.read(at, 0));
      }
    }
    return this.firstTimestampMs = firstMs;
  }

  /**
   * Syncs and closes the active segment and starts the next one. The new segment continues the log,
   * or resets it to a snapshot and hard state if `reset` is given.
   */
  private startSegment(
    reset: { readonly base: SnapshotMeta; readonly hardState: HardState } | null,
  ): void {
    const { segment, segmentFile, records } = this.active;
    this.orPoison(() => segment.file.syncNow());
    this.active.synced = segmentFile.bytes;
    const base = reset?.base;
    const from = base
      ? new LogIndex(base.last.index, base, base.membership, base.timeMs)
      : this.index;
    const header = headerAfter(from, {
      ...this.identity,
      number: segmentFile.number + 1,
      previousBytes: segmentFile.bytes,
      reset: reset !== null,
      hardState: reset?.hardState ?? this.hardState,
    });
    const created = this.orPoison(() => createSegment(this.logDir, header));
    segment.file.close();
    if (reset === null) {
      const content = encodeIndexFile(this.identity, { ...segmentFile, records }, this.index);
      writeIndexFile(this.logDir, segmentFile.number, content, this.logger);
      for (const run of this.index.runsOf(segmentFile.number)) run.dropPoints();
    }
    const { header: { number, first }, initialBytes: bytes } = created;
    const next: SegmentFile = { number, first, bytes };
    this.segments.push(next);
    this.segmentSize.measure(this.bytes());
    this.active = { segment: created, segmentFile: next, synced: next.bytes, records: 1 };
    this.firstTimestampMs = null;
    this.mark();
  }

  sync(): Promise<void> {
    return this.commit.sync();
  }

  private async flush(): Promise<void> {
    const { active } = this;
    const written = active.segmentFile.bytes;
    if (written === active.synced) return;
    await active.segment.file.sync();
    active.synced = Math.max(active.synced, written);
    this.markIfFarBehind();
  }

  syncNow(): void {
    this.commit.check();
    const { active } = this;
    if (active.segmentFile.bytes === active.synced) return;
    this.orPoison(() => active.segment.file.syncNow());
    active.synced = active.segmentFile.bytes;
    this.markIfFarBehind();
  }

  read(from: Index, maxBytes: number, isStrict?: boolean): Entry[] {
    this.commit.check();
    return this.files.read(
      this.index,
      this.segments,
      from,
      maxBytes,
      this.active.segment,
      isStrict,
    );
  }

  findDamage(index: Index): Damage | null {
    this.commit.check();
    const run = this.index.runOf(index);
    if (run === null) return null;
    // Rolling copies the state from the active segment's other records into the next segment's
    // header.
    if (run.segment === this.active.segmentFile.number) this.startSegment(null);
    return this.repairOf(run.segment).find();
  }

  *checkNewestSegment(): Generator<number, void, void> {
    const { active } = this;
    active.check ??= new SegmentCheck(active.segment);
    for (const cost of active.check.steps(active.synced)) {
      yield cost;
      if (this.isClosed || this.active !== active) return;
    }
  }

  hasReadableHeaders(): boolean {
    const { logDir } = this;
    return this.segments.every((segment) =>
      collectFault([], logDir.directory, () => readHead(logDir, segment)) !== null
    );
  }

  restoreFromJournal(): boolean {
    this.commit.check();
    const { file } = this.active.segment;
    return this.orPoison(() => file.restoreFromJournal?.() ?? false);
  }

  repairWith(damage: Damage, entries: readonly Entry[]): Damage | null {
    // A repair omits superseded entries, so the entries that superseded them must be durable first.
    this.syncNow();
    const { segment } = damage;
    const oldest = this.segments[0].number;
    if (segment < oldest) return null;
    const next = this.segments[segment - oldest + 1];
    const writeIndex = (bytes: Uint8Array) =>
      writeIndexFile(this.logDir, segment, bytes, this.logger);
    return this.orPoison(() =>
      this.repairOf(segment).repairWith(damage, entries, next, writeIndex)
    );
  }

  private repairOf(number: number): SegmentRepair {
    // An open descriptor would still refer to the old file after the repair replaces it.
    this.files.closeSegment(number);
    if (this.repair?.isValidFor(number)) return this.repair;
    this.repair?.close();
    const segmentFile = this.segments[number - this.segments[0].number];
    return this.repair = new SegmentRepair(this.logDir, this.index, segmentFile);
  }

  /**
   * The result is cached until the log's runs change, because a replica calls this in every
   * event-loop turn and a long log has thousands of segments.
   */
  segmentStarts() {
    const { segments, index, active: { segmentFile } } = this;
    if (this.startsChangeCount !== index.changes) {
      this.startsChangeCount = index.changes;
      this.starts = [];
      for (const { segment: number, first } of index.runs) {
        if (this.starts.at(-1)?.number === number) continue;
        this.starts.push({ number, first, bytes: segments[number - segments[0].number].bytes });
      }
    }
    const newest = this.starts[this.starts.length - 1];
    if (newest?.number === segmentFile.number) newest.bytes = segmentFile.bytes;
    return this.starts;
  }

  bytes(): number {
    return this.segments.reduce((sum, segment) => sum + segment.bytes, 0);
  }

  activeSegmentBytes(): number {
    return this.active.segmentFile.bytes;
  }

  fullSegmentBytes(): number {
    return this.segmentSize.bytesFor(this.limits.retainedBytes);
  }

  recordBase(base: SnapshotMeta): boolean {
    this.commit.check();
    assert(this.snapshotFiles.has(base.last), "a log is trimmed to a stored snapshot");
    assert(
      base.last.index <= this.index.lastIndex,
      "a log is trimmed to an entry that it contains",
    );
    if (base.last.index <= (this.index.base?.last.index ?? 0)) return false;
    this.writeBase(base, null);
    return true;
  }

  dropSegment(): boolean {
    this.commit.check();
    const [{ number }] = this.segments;
    const base = this.index.base?.last.index ?? 0;
    const needed = number === this.active.segmentFile.number ||
      this.index.hasEntriesAbove(number, base);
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
      this.commit.runOrPoison(() => this.syncNow());
      this.dropUnusedSegments();
      return;
    }
    this.reserve.use(() => this.startSegment({ base: meta, hardState }));
    this.hardState = hardState;
    this.index.setBase(meta);
    this.index.reset(meta.last.index, meta.timeMs);
    this.dropUnusedSegments();
  }

  /** Stops at a segment that another program has open. The next trim removes that one. */
  private dropUnusedSegments(): void {
    while (unlessInUse(() => this.dropSegment(), () => false));
  }

  /** Writes a new base record, preceded by a hard state if one is given. */
  private writeBase(base: SnapshotMeta, hardState: HardState | null): void {
    this.startWrite();
    if (hardState !== null) addHardState(writer, hardState);
    addBase(writer, base);
    this.writeBaseOnFullDisk(base, hardState === null ? 1 : 2);
    if (hardState !== null) this.hardState = hardState;
    this.index.setBase(base);
  }

  /**
   * Writes the base record that allows freeing space. If even the reserve is used up, it first
   * removes the index files of the segments that will be dropped. A crash in between only causes
   * those segments to be scanned.
   */
  private writeBaseOnFullDisk(base: SnapshotMeta, records: number): void {
    if (tryWrite(() => this.write(true, records, "at once"))) return;
    this.orPoison(() => {
      for (const { number } of this.segments) {
        if (this.index.hasEntriesAbove(number, base.last.index)) break;
        if (number === this.active.segmentFile.number) break;
        this.logDir.disk.remove(joinPath(this.logDir.directory, indexName(number)));
      }
    });
    this.write(true, records, "at once");
  }

  /**
   * The removal is not synced. A file that reappears after a crash precedes a gap in the segment
   * numbers or holds no entry after the base, so it is removed again.
   */
  private removeSegment({ number, first }: SegmentFile): void {
    const { disk, directory } = this.logDir;
    this.files.closeSegment(number);
    if (this.repair?.segmentFile.number === number) this.repair.close();
    disk.remove(segmentPath(directory, { number, first }));
    // Opening the log removes an index file that is left over.
    unlessInUse(() => disk.remove(joinPath(directory, indexName(number))), () => {});
    this.index.replaceRuns(number, []);
  }

  snapshots(): readonly SnapshotMeta[] {
    return this.snapshotFiles.metas;
  }

  beginSnapshot(meta: SnapshotMeta): SnapshotWriter {
    this.commit.check();
    return this.snapshotFiles.begin(meta);
  }

  exportSnapshot(index: Index): SnapshotReader | null {
    const state = this.openSnapshot(index);
    return state && withHistory(state, this.history);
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

  mark(): boolean {
    this.commit.check();
    const { segment, segmentFile, synced } = this.active;
    return this.orPoison(() => {
      // Write buffered data first, because `verify` would treat a sync mark beyond the end of the
      // file as corruption.
      if (!tryWrite(() => segment.file.flushBuffer?.())) return false;
      return this.syncMark.write(segmentFile.number, synced);
    });
  }

  requireInPlace(): void {
    if (!this.hasWrittenSincePlaceCheck) return;
    const { path, file } = this.active.segment;
    if (!this.orPoison(() => isInPlace(this.logDir.disk, path, file))) {
      throw corrupt(path, 0, "another program has deleted or replaced it while it was in use");
    }
    this.hasWrittenSincePlaceCheck = false;
  }

  /**
   * Updates the sync mark if it is far behind. A log with few writes relies on its owner to call
   * `LogStore.mark` instead.
   */
  private markIfFarBehind(): void {
    const { segmentFile, synced } = this.active;
    if (this.syncMark.isFarBehind(segmentFile.number, synced)) this.mark();
  }

  close(): void {
    this.isClosed = true;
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

/**
 * Checks that the entries are consecutive, leave no gap after `last`, and replace nothing at or
 * below `base`.
 */
function checkEntries(entries: readonly Entry[], base: Index, last: Index): void {
  if (entries.length === 0) return;
  const { index } = entries[0];
  // The messages are built only on failure, because every append passes here.
  if (index > last + 1) assert(false, `entry ${index} leaves a gap after ${last}`);
  if (index <= base) assert(false, `entry ${index} lies below the snapshot at ${base}`);
  for (let at = 1; at < entries.length; at += 1) {
    assert(entries[at].index === index + at, "entries follow each other");
  }
}

function recordBytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { data }) => sum + RECORD_HEADER_BYTES + data.length, 0);
}

function firstTimestampOf(entries: readonly Entry[]): number | null {
  return entries.find(({ timeMs }) => timeMs > 0)?.timeMs ?? null;
}

/**
 * No-ops may use the reserve, because a new leader must commit one before it can serve requests.
 */
function maySpendReserve(entries: readonly Entry[]): boolean {
  return entries.every(({ data }) => data.length === 0);
}
