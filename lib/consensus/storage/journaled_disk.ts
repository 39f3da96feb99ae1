/**
 * A disk that makes small writes to many segments durable with one sync, by a copy in the journal.
 * The segments themselves are written as ever, but synced later: see DESIGN.md, "The journal".
 *
 * Each sync that its users ask for is served in one of two ways. The requests of one turn of the
 * event loop are taken together; where their bytes are few for their number, one batch of the
 * journal holds them all. Large writes are not written twice: their files are synced directly.
 *
 * The invariant: a lap of the journal is overwritten only when every segment has been synced by
 * itself since its last bytes went into that lap.
 */

import { TrilogError } from "../../base/errors.ts";
import { type Disk, type DiskFile, isDiskFull } from "./disk.ts";
import { DiskLayer, FileLayer } from "./disk_layer.ts";
import { GroupCommit } from "./group_commit.ts";
import { JOURNAL_FILES, PAGE_BYTES, type Part } from "./journal_batch.ts";
import { JournalRing } from "./journal_ring.ts";
import { groupDirectory, parseSegmentPath, type SegmentPath } from "./layout.ts";
import { OpenPaths } from "./open_paths.ts";
import type { Start } from "./start_count.ts";

/** Bytes of a segment's write up to which the journal takes it. */
const SMALL_BYTES = 256 * 1024;
/** The same where it is the only one: a second copy then costs more than it saves. */
const SMALL_ALONE_BYTES = 16 * 1024;
/** A segment is synced by itself when it has so many bytes that only the journal has made durable. */
const MOST_UNSYNCED_BYTES = 4 * 1024 * 1024;
/** Segments that are synced at the same time to free the journal. */
const SETTLING_AT_ONCE = 2;

/** Writes of a turn that wait for the journal, all together, as long as they fit. */
const STAGING_BYTES = 256 * 1024;

/** An open data directory, as far as its journal is concerned. */
export interface StoredOwner extends Start {
  /** Whether the identity file may lack this start. */
  readonly hasUnstored: boolean;
}

/** The preamble's page and one for a batch. */
const LEAST_FILE_BYTES = 2 * PAGE_BYTES;

export class JournaledDisk extends DiskLayer {
  private owner: StoredOwner | null = null;
  private ring: JournalRing | null = null;
  /** @internal */
  readonly staging = new Staging();
  private readonly held = new OpenPaths<JournaledFile>();
  /** Files with bytes that only the journal has made durable. */
  private readonly dependent = new Set<JournaledFile>();
  private readonly settling: JournaledFile[] = [];
  private settlers = 0;
  /** Files that are to be synced together next, and when they are. */
  private wanted: JournaledFile[] = [];
  private next: Promise<void> | null = null;
  /** A batch is being synced; the next one waits for it. */
  private busy = false;
  private onFree: (() => void) | null = null;
  /** The journal's sync has failed: the system may have forgotten what it holds. */
  private failure: unknown = null;
  private readonly fileBytes: number;

  /** `journalBytes`: largest size of the journal; 0: there is none. */
  constructor(disk: Disk, journalBytes: number) {
    super(disk);
    this.fileBytes = Math.floor(journalBytes / JOURNAL_FILES / PAGE_BYTES) * PAGE_BYTES;
  }

  /**
   * Begins a journal for this start of the data directory. Before that every sync is a direct one.
   * The journal of the start before must have been replayed.
   */
  begin(owner: StoredOwner): void {
    if (this.fileBytes >= LEAST_FILE_BYTES) this.owner = owner;
  }

  /**
   * The journal identifies a segment by its path, and needs only the newest one of a directory: so files
   * are synced by themselves before they move, and before a newer segment gets its name.
   */
  override rename(from: string, to: string): void {
    const newer = parseSegmentPath(to);
    const older = newer === null ? [] : this.held.under(groupDirectory(newer.directory));
    for (const file of older) {
      if (file.segment !== null && file.segment.segment < newer!.segment) file.settleNow();
    }
    const moved = this.held.under(from);
    for (const file of moved) file.settleNow();
    this.disk.rename(from, to);
    for (const file of moved) {
      this.held.move(file, from, to);
      file.segment = parseSegmentPath(file.path);
    }
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    const file = this.disk.open(path, mode);
    if (mode === "read" || !path.includes(".segment")) return file;
    const journaled = new JournaledFile(this, file, path);
    this.held.add(journaled);
    return journaled;
  }

  /**
   * @internal Whether there is a journal. A start that a full disk has counted outside the identity
   * file has none before it is stored there: the next start must find out to which start the batches belong.
   */
  get isJournaling(): boolean {
    if (this.ring !== null) return true;
    if (this.owner === null || this.owner.hasUnstored) return false;
    const { replicaId, startCounter } = this.owner;
    const isFree = (lap: number) => this.isFree(lap);
    this.ring = new JournalRing(this.disk, { replicaId, startCounter }, this.fileBytes, isFree);
    return true;
  }

  /** @internal Resolves when what the file has staged is durable, with others of this turn. */
  syncTogether(file: JournaledFile): Promise<void> {
    this.wanted.push(file);
    this.next ??= this.whenFree().then(() => this.flush());
    return this.next;
  }

  private whenFree(): Promise<void> {
    if (!this.busy) return Promise.resolve();
    return new Promise((resolve) => this.onFree = resolve);
  }

  private async flush(): Promise<void> {
    const files = this.wanted;
    this.wanted = [];
    this.next = null;
    const journal = this.writeBatch(files);
    if (journal === null) {
      await Promise.all(files.map((file) => file.syncItself()));
      return;
    }
    this.busy = true;
    const synced = this.syncJournal(journal);
    for (const file of files) file.underWay = synced;
    try {
      await synced;
    } finally {
      for (const file of files) if (file.underWay === synced) file.underWay = null;
      this.busy = false;
      this.onFree?.();
      this.onFree = null;
    }
  }

  private async syncJournal(journal: DiskFile): Promise<void> {
    try {
      await journal.sync();
    } catch (thrown) {
      throw this.fail(thrown);
    }
  }

  /**
   * After a failed sync the next one would report success for bytes that are gone. One that was not
   * tried for want of a descriptor ends the journal too: its files have nothing staged any more.
   */
  private fail(thrown: unknown): unknown {
    const message = "Cannot use log: the journal could not be synced";
    const isRefused = isDiskFull(thrown);
    this.failure = isRefused ? new TrilogError("disk_failed", message, { cause: thrown }) : thrown;
    return this.failure;
  }

  /** @internal The same at once; false: the journal cannot take it now. */
  syncTogetherNow(file: JournaledFile): boolean {
    if (this.busy) return false;
    const journal = this.writeBatch([file]);
    this.orFail(() => journal?.syncNow());
    return journal !== null;
  }

  private orFail<T>(act: () => T): T {
    try {
      return act();
    } catch (thrown) {
      throw this.fail(thrown);
    }
  }

  /** Puts what the files have staged into the journal; null: they are to be synced directly. */
  private writeBatch(files: readonly JournaledFile[]): DiskFile | null {
    if (this.failure !== null) throw this.failure;
    const parts = files.flatMap((file) => file.staged);
    if (parts.length === 0) return null;
    const size = parts.reduce((sum, { length }) => sum + length, 0);
    const isAlone = files.length === 1;
    if (size > (isAlone ? SMALL_ALONE_BYTES : files.length * SMALL_BYTES)) return null;
    const { ring } = this;
    const lapBefore = ring!.lap;
    const journal = this.orFail(() => ring!.write(parts));
    if (ring!.lap !== lapBefore) this.settleOlder(ring!.lap);
    if (journal === null) return null;
    for (const file of files) {
      // Another sync, or its end, may have come before this one.
      if (file.staged.length === 0) continue;
      file.journaled(ring!.lap);
      this.dependent.add(file);
      if (file.unsyncedBytes > MOST_UNSYNCED_BYTES) this.settleLater(file);
    }
    return journal;
  }

  private isFree(lap: number): boolean {
    if (lap <= this.freeLap) return true;
    for (const file of this.dependent) if (file.lap !== null && file.lap <= lap) return false;
    this.freeLap = lap;
    return true;
  }
  private freeLap = -1;

  /** Syncs in the background what the laps before `lap` hold. */
  private settleOlder(lap: number): void {
    for (const file of this.dependent) {
      if (file.lap !== null && file.lap < lap) this.settleLater(file);
    }
  }

  private settleLater(file: JournaledFile): void {
    if (file.isSettling) return;
    file.isSettling = true;
    this.settling.push(file);
    if (this.settlers < SETTLING_AT_ONCE) void this.settle();
  }

  private async settle(): Promise<void> {
    this.settlers += 1;
    for (let file = this.settling.shift(); file !== undefined; file = this.settling.shift()) {
      file.isSettling = false;
      // A failure is kept by the file: its log hears of it with the next sync.
      await file.settle().catch(() => {});
    }
    this.settlers -= 1;
  }

  /** @internal */
  independent(file: JournaledFile): void {
    this.dependent.delete(file);
  }

  /** @internal A file that could not be synced when it was closed keeps its lap from being used. */
  closed(file: JournaledFile): void {
    this.held.delete(file);
    if (file.lap === null) this.dependent.delete(file);
  }
}

/**
 * Copies of what waits for the journal. They share one buffer, which is used again when none is left:
 * a new buffer for each would cost more than the copy, and have garbage collected all the time.
 */
class Staging {
  private buffer: Uint8Array | null = null;
  private used = 0;
  private copies = 0;

  copy(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    this.copies += 1;
    if (this.used + length > STAGING_BYTES) return bytes.slice();
    this.buffer ??= new Uint8Array(STAGING_BYTES);
    const copy = this.buffer.subarray(this.used, this.used + length);
    copy.set(bytes);
    this.used += length;
    return copy;
  }

  /** So many copies are needed no more. */
  release(copies: number): void {
    this.copies -= copies;
    if (this.copies === 0) this.used = 0;
  }
}

/** A segment that is open for writing. */
class JournaledFile extends FileLayer {
  segment: SegmentPath | null;
  /** What was written and is neither synced nor in the journal. */
  staged: Part[] = [];
  /** Oldest lap of the journal that this file needs; null: none. */
  lap: number | null = null;
  /** Oldest lap that it needs for what was written after the last sync of its own began. */
  private laterLap: number | null = null;
  /** Bytes that only the journal has made durable, about. */
  unsyncedBytes = 0;
  isSettling = false;
  /** The sync of the journal that makes the last bytes durable, while it lasts. */
  underWay: Promise<void> | null = null;
  private writes = 0;
  /** The last write that only a direct sync can make durable. */
  private lastLoose = 0;
  private syncedWrites = 0;
  private readonly own = new GroupCommit(() => this.syncFile());

  constructor(private readonly disk: JournaledDisk, file: DiskFile, public path: string) {
    super(file);
    this.segment = parseSegmentPath(path);
  }

  override writeAt(position: number, bytes: Uint8Array): void {
    this.file.writeAt(position, bytes);
    this.writes += 1;
    const { segment } = this;
    const isSmall = segment !== null && this.disk.isJournaling && bytes.length <= SMALL_BYTES;
    if (!isSmall || this.isLoose) this.lastLoose = this.writes;
    else {
      const { directory, segment: number } = segment;
      const copy = this.disk.staging.copy(bytes);
      this.staged.push({ directory, segment: number, position, length: copy.length, bytes: copy });
    }
  }

  override truncate(size: number): void {
    this.file.truncate(size);
    this.writes += 1;
    this.lastLoose = this.writes;
  }

  override async sync(): Promise<void> {
    this.own.check();
    if (this.isLoose) await this.syncItself();
    else if (this.staged.length > 0) await this.disk.syncTogether(this);
    else await this.underWay;
  }

  override syncNow(): void {
    this.own.check();
    if (!this.isLoose && this.staged.length === 0 && this.underWay === null) return;
    if (this.isLoose || !this.disk.syncTogetherNow(this)) this.settleNow();
  }

  override close(): void {
    try {
      if (this.lap !== null) this.settleNow();
      this.unstage();
    } finally {
      this.disk.closed(this);
      this.file.close();
    }
  }

  /** What is staged is in the journal, or needs it no more. */
  private unstage(): void {
    this.disk.staging.release(this.staged.length);
    this.staged = [];
  }

  /** Whether some bytes can be made durable by a direct sync only. */
  private get isLoose(): boolean {
    return this.lastLoose > this.syncedWrites;
  }

  /** What was staged went into a lap of the journal. */
  journaled(lap: number): void {
    this.lap ??= lap;
    this.laterLap ??= lap;
    for (const { length } of this.staged) this.unsyncedBytes += length;
    this.unstage();
  }

  /** Makes everything durable without the journal. */
  syncItself(): Promise<void> {
    if (this.staged.length > 0) {
      this.unstage();
      this.lastLoose = this.writes;
    }
    return this.own.sync();
  }

  /** Makes durable without the journal what the journal holds. */
  settle(): Promise<void> {
    return this.lap === null ? Promise.resolve() : this.own.sync();
  }

  /** The same for everything, at once. */
  settleNow(): void {
    if (this.lap === null && !this.isLoose && this.staged.length === 0) return;
    this.own.check();
    try {
      this.file.syncNow();
    } catch (thrown) {
      // Without a descriptor for it nothing was tried, and nothing is lost.
      throw isDiskFull(thrown) ? thrown : this.own.poison(thrown);
    }
    this.unstage();
    this.syncedWrites = this.writes;
    this.laterLap = null;
    this.settled();
  }

  private async syncFile(): Promise<void> {
    const { writes } = this;
    this.laterLap = null;
    await this.file.sync();
    this.syncedWrites = Math.max(this.syncedWrites, writes);
    this.settled();
  }

  private settled(): void {
    this.lap = this.laterLap;
    this.unsyncedBytes = 0;
    if (this.lap === null) this.disk.independent(this);
  }
}
