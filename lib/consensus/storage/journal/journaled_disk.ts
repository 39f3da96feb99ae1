/**
 * This module makes small writes to many segments durable with one sync, by copying them to a
 * journal. The segments themselves are written in larger parts (write_buffers.ts) and are synced
 * later. See "The journal" in ../DESIGN.md.
 *
 * The sync requests of one event-loop turn are handled together. If they cover little data per
 * file, one journal batch holds them all. Large writes are not written twice, and their files are
 * synced directly.
 *
 * The invariant is that a lap of the journal (one pass over a journal file) is overwritten only
 * after every segment write that was copied into that lap has been made durable by a direct sync.
 *
 * A write is staged while a copy of it waits in memory for the next journal batch. A direct sync is
 * a sync of the segment file itself.
 */

import { appended, NO_ITEMS } from "../../../base/collections/short_lists.ts";
import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { type Clock, sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { type Disk, type DiskFile, type Inode, isDiskFull, tryWrite } from "../disks/disk.ts";
import { DiskLayer, FileLayer } from "../disks/disk_layer.ts";
import { GroupCommit } from "../group_commit.ts";
import { dataBytesOf, JOURNAL_FILES, type JournaledWrite, PAGE_BYTES } from "./journal_batch.ts";
import { restoreSegments } from "./journal_copies.ts";
import { removeJournal } from "./journal_replay.ts";
import { JournalRing } from "./journal_ring.ts";
import { groupDirectory, parseSegmentPath, type SegmentPath } from "../directory/layout.ts";
import { OpenPaths } from "../disks/open_paths.ts";
import type { Start } from "../directory/start_count.ts";
import { BufferedFile, WriteBufferPool } from "./write_buffers.ts";

/** The largest segment write that goes through the journal. */
const MAX_JOURNALED_BYTES = 256 * 1024;
/**
 * The largest write that goes through the journal if only one file is being synced. For a larger
 * write, the second copy costs more than it saves.
 */
const MAX_SINGLE_FILE_JOURNALED_BYTES = 16 * 1024;
/** A segment is synced directly once this many of its bytes are durable only in the journal. */
const MAX_UNSYNCED_BYTES = 4 * 1024 * 1024;
/** The number of segments that are synced concurrently to free the journal. */
const CONCURRENT_DIRECT_SYNCS = 2;
/** The same number before a stop, when no writes have to be kept fast. */
const CONCURRENT_FINAL_SYNCS = 32;
/** The interval at which a direct sync retries a write buffer that the disk has refused. */
const FLUSH_RETRY_MS = 200;
/** The shortest time between two comparisons of the journal's files with their paths. */
const PLACE_CHECK_MS = 1_000;

/** The size of the shared buffer for writes that are waiting for the journal. */
const STAGING_BYTES = 256 * 1024;

/** The properties of an open data directory that the journal needs. */
export interface StoredOwner extends Start {
  /** Whether the identity file may not record the current start yet. */
  readonly hasUnstored: boolean;
}

/** The minimum file size, which is one page for the preamble and one for a batch. */
const MIN_FILE_BYTES = 2 * PAGE_BYTES;

export class JournaledDisk extends DiskLayer {
  private owner: StoredOwner | null = null;
  private ring: JournalRing | null = null;
  /** @internal */
  readonly staging = new Staging();
  private readonly openFiles = new OpenPaths<JournaledFile>();
  /** The files with data that is durable only in the journal. */
  private readonly dependentFiles = new Set<JournaledFile>();
  private readonly directSyncQueue: JournaledFile[] = [];
  private directSyncWorkers = 0;
  /** The files for the next batch, and the promise for its sync. */
  private nextBatchFiles: readonly JournaledFile[] = NO_ITEMS;
  private next: Promise<void> | null = null;
  /** Whether a batch is being synced. The next batch waits for it. */
  private busy = false;
  private onFree: (() => void) | null = null;
  /** The error of a failed journal sync, after which the journal's data may be lost. */
  private failure: unknown = null;
  private readonly fileBytes: number;
  private readonly buffers: WriteBufferPool;
  private placeCheckedAtMs = -Infinity;
  private isClosed = false;

  /** `journalBytes` is the maximum size of the journal, or 0 to disable it. */
  constructor(disk: Disk, journalBytes: number, private readonly clock: Clock) {
    super(disk);
    this.buffers = new WriteBufferPool(disk, journalBytes);
    this.fileBytes = Math.floor(journalBytes / JOURNAL_FILES / PAGE_BYTES) * PAGE_BYTES;
  }

  /**
   * Starts a journal for this start of the data directory. Until then, every sync is direct. The
   * previous journal must have been replayed.
   */
  begin(owner: StoredOwner): void {
    if (this.fileBytes >= MIN_FILE_BYTES) this.owner = owner;
  }

  /** Syncs the segments that depend on the journal, which closing them would do one at a time. */
  async syncSegments(): Promise<void> {
    for (const file of this.dependentFiles) this.queueDirectSync(file);
    await Promise.all(Array.from({ length: CONCURRENT_FINAL_SYNCS }, () => this.releaseJournal()));
  }

  /** Ends the background work, because another process may now use the directory. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.ring?.close();
  }

  /**
   * Closes the journal and removes it if no segment needs it, so that corruption in it cannot
   * prevent the next start. Returns the paths of the segments that were damaged, and that it has
   * restored first. Call it after the logs are closed, while the directory is still locked.
   */
  closeAndRemove(): string[] {
    this.close();
    if (this.ring === null || this.dependentFiles.size > 0 || this.failure !== null) return [];
    let restored: string[] = [];
    try {
      restored = restoreSegments(this.disk, this.owner!);
      removeJournal(this.disk);
    } catch (thrown) {
      // The next start replays a journal that is still there.
      if (!(thrown instanceof TrilogError)) throw thrown;
    }
    return restored;
  }

  /** @internal See `DiskFile.restoreFromJournal`. */
  restoreLog(directory: number): boolean {
    return this.ring !== null && restoreSegments(this.disk, this.owner!, directory).length > 0;
  }

  /**
   * @internal Starts a new journal if another program has deleted a file of this one. No data is lost,
   * because the segments are synced first. Throws like a sync.
   */
  replaceDeletedJournal(): void {
    const { ring } = this;
    const nowMs = this.clock.monotonicMs();
    if (ring === null || this.isClosed || nowMs - this.placeCheckedAtMs < PLACE_CHECK_MS) return;
    this.placeCheckedAtMs = nowMs;
    if (ring.isInPlace) return;
    for (const file of this.dependentFiles) file.syncDirectlyNow();
    ring.close();
    this.orFail(() => removeJournal(this.disk));
    this.freeLap = -1;
    this.ring = this.newRing(this.owner!);
  }

  /**
   * The journal identifies a segment by its path and covers only the newest segment of a directory.
   * Files are therefore synced directly before they are renamed, and before a newer segment gets
   * its final name.
   */
  override rename(from: string, to: string): void {
    const newer = parseSegmentPath(to);
    const older = newer === null ? [] : this.openFiles.under(groupDirectory(newer.directory));
    for (const file of older) {
      if (file.segment !== null && file.segment.segment < newer!.segment) file.syncDirectlyNow();
    }
    const moved = this.openFiles.under(from);
    for (const file of moved) file.syncDirectlyNow();
    this.disk.rename(from, to);
    for (const file of moved) {
      this.openFiles.move(file, from, to);
      file.segment = parseSegmentPath(file.path);
    }
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    if (!path.includes(".segment")) return this.disk.open(path, mode);
    // The new handle must see everything that was written through an earlier one.
    for (const earlier of this.openFiles.under(path)) earlier.flushBuffer();
    const file = this.disk.open(path, mode);
    if (mode === "read") return file;
    const journaledFile = new JournaledFile(this, new BufferedFile(file, this.buffers), path);
    this.openFiles.add(journaledFile);
    return journaledFile;
  }

  /**
   * @internal Whether the journal is in use. If the disk was too full to store this start's counter
   * in the identity file, the journal stays off until the counter is stored. The next start needs
   * that counter to recognize the batches.
   */
  get isJournaling(): boolean {
    if (this.ring !== null) return true;
    if (this.owner === null || this.owner.hasUnstored) return false;
    this.ring = this.newRing(this.owner);
    return true;
  }

  private newRing({ replicaId, startCounter }: Start): JournalRing {
    return new JournalRing(this.disk, { replicaId, startCounter }, this.fileBytes, this.clock, {
      isFree: (lap) => this.isFree(lap),
      countDependents: () => this.dependentFiles.size,
      onFailed: (error) => this.fail(error),
    });
  }

  /**
   * @internal Resolves when the file's staged writes are durable. They share a batch with other
   * files of this turn.
   */
  syncViaJournal(file: JournaledFile): Promise<void> {
    this.nextBatchFiles = appended(this.nextBatchFiles, file);
    this.next ??= this.whenFree().then(() => this.flush());
    return this.next;
  }

  private whenFree(): Promise<void> {
    if (!this.busy) return Promise.resolve();
    return new Promise((resolve) => this.onFree = resolve);
  }

  private async flush(): Promise<void> {
    const files = this.nextBatchFiles;
    this.nextBatchFiles = NO_ITEMS;
    this.next = null;
    const journal = this.writeBatch(files);
    if (journal === null) {
      await Promise.all(files.map((file) => file.syncDirectly()));
      return;
    }
    this.busy = true;
    const synced = this.syncJournal(journal);
    for (let at = 0; at < files.length; at += 1) files[at].journalSyncInFlight = synced;
    try {
      await synced;
    } finally {
      for (let at = 0; at < files.length; at += 1) {
        const file = files[at];
        if (file.journalSyncInFlight === synced) file.journalSyncInFlight = null;
      }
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
   * Marks the journal as permanently failed, because the next sync would report success for lost
   * data. This also applies if the sync was skipped for lack of a file descriptor, because the
   * files have already released their staged writes.
   */
  private fail(thrown: unknown): unknown {
    const message = "Cannot use log: the journal could not be synced";
    const isRefused = isDiskFull(thrown);
    this.failure = isRefused ? new TrilogError("disk_failed", message, { cause: thrown }) : thrown;
    return this.failure;
  }

  /**
   * @internal Syncs through the journal synchronously. Returns false if the journal cannot take the
   * writes now.
   */
  syncViaJournalNow(file: JournaledFile): boolean {
    if (this.busy) return false;
    const journal = this.writeBatch([file]);
    this.orFail(() => journal?.syncNow());
    return journal !== null;
  }

  private orFail<T>(operation: () => T): T {
    try {
      return operation();
    } catch (thrown) {
      throw this.fail(thrown);
    }
  }

  /**
   * Writes the files' staged data to the journal. Returns null if the files must be synced
   * directly.
   */
  private writeBatch(files: readonly JournaledFile[]): DiskFile | null {
    if (this.failure !== null) throw this.failure;
    const isAlone = files.length === 1;
    const parts = isAlone ? files[0].staged : files.flatMap(({ staged }) => staged);
    if (parts.length === 0 || this.isClosed) return null;
    const size = dataBytesOf(parts);
    if (size > (isAlone ? MAX_SINGLE_FILE_JOURNALED_BYTES : files.length * MAX_JOURNALED_BYTES)) {
      return null;
    }
    const { ring } = this;
    const lapBefore = ring!.lap;
    const journal = this.orFail(() => ring!.write(parts));
    if (ring!.lap !== lapBefore) this.syncOlderLaps(ring!.lap);
    if (journal === null) return null;
    for (let at = 0; at < files.length; at += 1) {
      const file = files[at];
      // The file may have been synced or closed in the meantime.
      if (file.staged.length === 0) continue;
      file.markJournaled(ring!.lap);
      this.dependentFiles.add(file);
      if (file.unsyncedBytes > MAX_UNSYNCED_BYTES) this.queueDirectSync(file);
    }
    return journal;
  }

  private isFree(lap: number): boolean {
    if (lap <= this.freeLap) return true;
    for (const file of this.dependentFiles) if (file.lap !== null && file.lap <= lap) return false;
    this.freeLap = lap;
    return true;
  }
  private freeLap = -1;

  /** Syncs, in the background, the segments that depend on laps before `lap`. */
  private syncOlderLaps(lap: number): void {
    for (const file of this.dependentFiles) {
      if (file.lap !== null && file.lap < lap) this.queueDirectSync(file);
    }
  }

  private queueDirectSync(file: JournaledFile): void {
    if (file.isQueuedForSync) return;
    file.isQueuedForSync = true;
    this.directSyncQueue.push(file);
    if (this.directSyncWorkers < CONCURRENT_DIRECT_SYNCS) void this.releaseJournal();
  }

  private async releaseJournal(): Promise<void> {
    this.directSyncWorkers += 1;
    for (
      let file = this.directSyncQueue.shift();
      file !== undefined;
      file = this.directSyncQueue.shift()
    ) {
      file.isQueuedForSync = false;
      await file.releaseJournal().catch(
        ignoreBecause("the file reports it to its log at the next sync"),
      );
    }
    this.directSyncWorkers -= 1;
  }

  /** @internal Waits before a flush is retried. Throws if this disk was closed in the meantime. */
  async waitForSpace(): Promise<void> {
    await sleep(this.clock, FLUSH_RETRY_MS);
    if (this.isClosed) throw new TrilogError("disk_failed", "Cannot use log: it is closed");
  }

  /** @internal */
  removeDependent(file: JournaledFile): void {
    this.dependentFiles.delete(file);
  }

  /** @internal A file that could not be synced when it was closed prevents the reuse of its lap. */
  closed(file: JournaledFile): void {
    this.openFiles.delete(file);
    if (file.lap === null) this.dependentFiles.delete(file);
  }
}

/**
 * Holds copies of the writes that are waiting for the journal. They share one buffer, which is
 * reused once all copies are released. A new buffer per write would cost more than the copying and
 * cause constant garbage collection.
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

  /** Releases this many copies. */
  release(copies: number): void {
    this.copies -= copies;
    if (this.copies === 0) this.used = 0;
  }
}

/** A segment that is open for writing. */
class JournaledFile extends FileLayer {
  segment: SegmentPath | null;
  /** The writes that are neither synced nor in the journal. */
  staged: readonly JournaledWrite[] = NO_ITEMS;
  /** The oldest journal lap that this file needs, or null if it needs none. */
  lap: number | null = null;
  /** The oldest lap that the file needs for writes made after its last direct sync started. */
  private lapSinceDirectSync: number | null = null;
  /** The approximate number of bytes that are durable only in the journal. */
  unsyncedBytes = 0;
  isQueuedForSync = false;
  /** The journal sync in flight that covers the file's latest writes. */
  journalSyncInFlight: Promise<void> | null = null;
  private isClosed = false;
  private writes = 0;
  /** The number of the last write that only a direct sync can make durable. */
  private lastUnjournaledWrite = 0;
  private syncedWrites = 0;
  private readonly directSyncs = new GroupCommit(() => this.syncFile());

  constructor(
    private readonly disk: JournaledDisk,
    private readonly buffered: BufferedFile,
    public path: string,
  ) {
    super(buffered);
    this.segment = parseSegmentPath(path);
  }

  override writeAt(position: number, bytes: Uint8Array): void {
    this.file.writeAt(position, bytes);
    if (this.mayJournal(bytes)) return this.stage(position, bytes);
    this.writes += 1;
    this.lastUnjournaledWrite = this.writes;
  }

  appendBuffered(position: number, bytes: Uint8Array): void {
    if (!this.mayJournal(bytes)) return this.writeAt(position, bytes);
    this.buffered.appendBuffered(position, bytes);
    this.stage(position, bytes);
  }

  flushBuffer(): void {
    this.buffered.flushBuffer();
  }

  restoreFromJournal(): boolean {
    this.flushBuffer();
    return this.segment !== null && this.disk.restoreLog(this.segment.directory);
  }

  /** The file's latest writes are in place only if the journal is too. */
  override inode(): Inode {
    this.disk.replaceDeletedJournal();
    return this.file.inode();
  }

  private mayJournal(bytes: Uint8Array): boolean {
    return this.segment !== null && this.disk.isJournaling && !this.needsDirectSync &&
      bytes.length <= MAX_JOURNALED_BYTES;
  }

  private stage(position: number, bytes: Uint8Array): void {
    const { directory, segment } = this.segment!;
    const copy = this.disk.staging.copy(bytes);
    this.writes += 1;
    const write = { directory, segment, position, length: copy.length, bytes: copy };
    this.staged = appended(this.staged, write);
  }

  override truncate(size: number): void {
    this.file.truncate(size);
    this.writes += 1;
    this.lastUnjournaledWrite = this.writes;
  }

  /** The files of one batch share one promise. */
  override sync(): Promise<void> {
    if (this.needsDirectSync || this.directSyncs.hasFailed) return this.syncDirectly();
    if (this.staged.length > 0) return this.disk.syncViaJournal(this);
    return this.journalSyncInFlight ?? Promise.resolve();
  }

  override syncNow(): void {
    this.directSyncs.check();
    if (!this.needsDirectSync && this.staged.length === 0 && this.journalSyncInFlight === null) {
      return;
    }
    if (this.needsDirectSync || !this.disk.syncViaJournalNow(this)) this.syncDirectlyNow();
  }

  override close(): void {
    let isWaiting = false;
    try {
      isWaiting = !tryWrite(() => this.flushBuffer());
      if (!isWaiting && this.lap !== null) this.syncDirectlyNow();
    } finally {
      if (isWaiting) void this.closeWhenFlushed();
      else this.closeNow();
    }
  }

  /**
   * Keeps the file open until the disk accepts its buffer. Until then, the journal keeps the data,
   * and the segment cannot be opened again.
   */
  private async closeWhenFlushed(): Promise<void> {
    await this.syncDirectly().finally(() => this.closeNow()).catch(
      ignoreBecause("the file keeps its lap, which the next start replays"),
    );
  }

  private closeNow(): void {
    this.isClosed = true;
    this.unstage();
    this.disk.closed(this);
    this.file.close();
  }

  /** Releases the staged writes, which are in the journal or no longer need it. */
  private unstage(): void {
    this.disk.staging.release(this.staged.length);
    this.staged = NO_ITEMS;
  }

  /** Whether some writes can be made durable only by a direct sync. */
  private get needsDirectSync(): boolean {
    return this.lastUnjournaledWrite > this.syncedWrites;
  }

  /** Records that the staged writes went into a lap of the journal. */
  markJournaled(lap: number): void {
    this.lap ??= lap;
    this.lapSinceDirectSync ??= lap;
    this.unsyncedBytes += dataBytesOf(this.staged);
    this.unstage();
  }

  /** Syncs the file directly, without the journal. */
  syncDirectly(): Promise<void> {
    if (this.staged.length > 0) {
      this.unstage();
      this.lastUnjournaledWrite = this.writes;
    }
    return this.directSyncs.sync();
  }

  /** Syncs the file directly if it depends on the journal. */
  releaseJournal(): Promise<void> {
    return this.lap === null ? Promise.resolve() : this.directSyncs.sync();
  }

  /** Syncs all writes directly and synchronously. */
  syncDirectlyNow(): void {
    if (this.lap === null && !this.needsDirectSync && this.staged.length === 0) return;
    this.directSyncs.check();
    try {
      this.file.syncNow();
    } catch (thrown) {
      // Without a file descriptor or space for the buffer, the sync was not attempted.
      throw isDiskFull(thrown) ? thrown : this.directSyncs.poison(thrown);
    }
    this.unstage();
    this.syncedWrites = this.writes;
    this.lapSinceDirectSync = null;
    this.afterDirectSync();
  }

  /** A full disk delays this sync instead of failing it, because a failed sync is permanent. */
  private async syncFile(): Promise<void> {
    while (!tryWrite(() => this.flushBuffer())) await this.disk.waitForSpace();
    if (this.isClosed && this.syncedWrites === this.writes) return;
    const { writes } = this;
    this.lapSinceDirectSync = null;
    await this.file.sync();
    this.syncedWrites = Math.max(this.syncedWrites, writes);
    this.afterDirectSync();
  }

  private afterDirectSync(): void {
    this.lap = this.lapSinceDirectSync;
    this.unsyncedBytes = 0;
    if (this.lap === null) this.disk.removeDependent(this);
  }
}
