/**
 * This module limits the number of open file descriptors, regardless of how many files its callers
 * hold. Thousands of partitions, each with an open segment, can thus share few descriptors. The
 * least recently used file is closed transparently and is reopened on its next use.
 *
 * A file is closed only when its writes are synced, because the operating system may not report a
 * failed write-back for a file that nobody has open. If all files have unsynced writes, the least
 * recently used one is synced first. A background sync needs a second descriptor while it runs. At
 * most a quarter of the capacity is used for this, and further syncs are synchronous. A file that
 * was removed or replaced stays open, because it could not be reopened.
 */

import {
  type Disk,
  type DiskFile,
  type DiskLock,
  FailedSyncError,
  type Inode,
  NoDescriptorError,
} from "./disk.ts";
import { DiskLayer } from "./disk_layer.ts";
import { OpenPaths } from "./open_paths.ts";

export class PooledDisk extends DiskLayer {
  /** The files that have a descriptor, least recently used first. */
  private readonly inUse = new Set<PooledFile>();
  /** The files that callers have opened and not yet closed. */
  private readonly callerFiles = new OpenPaths<PooledFile>();
  private newest: PooledFile | null = null;
  /** The number of background syncs in flight. */
  private syncs = 0;
  private isOverCapacity = false;

  /**
   * `capacity` is the maximum number of open descriptors, at least 1. `onOverCapacity` is called once,
   * when callers first hold more files than that. From then on, files are frequently closed and
   * reopened.
   */
  constructor(
    disk: Disk,
    private readonly capacity: number,
    private readonly onOverCapacity: () => void = () => {},
  ) {
    super(disk);
  }

  /** The number of descriptors in use. */
  get descriptors(): number {
    return this.inUse.size + this.syncs;
  }

  override list(path: string): string[] {
    return this.withDescriptor(() => this.disk.list(path));
  }

  override remove(path: string): void {
    this.keepOpen(path);
    this.withDescriptor(() => this.disk.remove(path));
  }

  override rename(from: string, to: string): void {
    this.keepOpen(to);
    this.disk.rename(from, to);
    for (const file of this.callerFiles.under(from)) {
      if (!file.isUnlinked) this.callerFiles.move(file, from, to);
    }
  }

  override syncDirectory(path: string): void {
    this.withDescriptor(() => this.disk.syncDirectory(path));
  }

  /** Syncs the directories in groups of at most a quarter of the capacity. */
  override async syncDirectories(paths: readonly string[]): Promise<void> {
    const groupSize = Math.max(1, Math.floor(this.capacity / 4));
    for (let from = 0; from < paths.length; from += groupSize) {
      const part = paths.slice(from, from + groupSize);
      try {
        await this.disk.syncDirectories(part);
      } catch (thrown) {
        if (!(thrown instanceof NoDescriptorError)) throw thrown;
        for (const path of part) this.syncDirectory(path);
      }
    }
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    const file = new PooledFile(this, path, mode);
    this.callerFiles.add(file);
    try {
      file.ensureOpen();
    } catch (thrown) {
      this.callerFiles.delete(file);
      throw thrown;
    }
    if (this.callerFiles.size > this.capacity && !this.isOverCapacity) {
      this.isOverCapacity = true;
      this.onOverCapacity();
    }
    return file;
  }

  override lock(path: string): DiskLock {
    return this.withDescriptor(() => this.disk.lock(path));
  }

  /** @internal */
  openInner(path: string, mode: "read" | "write" | "create"): DiskFile {
    while (this.descriptors >= this.capacity && this.closeLeastRecentlyUsed());
    return this.withDescriptor(() => this.disk.open(path, mode));
  }

  /** @internal Marks `file` as the most recently used. */
  touch(file: PooledFile): void {
    if (this.newest === file) return;
    this.inUse.delete(file);
    this.inUse.add(file);
    this.newest = file;
  }

  /** @internal Returns false if too many background syncs are running. */
  tryBeginSync(): boolean {
    if (this.syncs * 4 >= this.capacity) return false;
    this.syncs += 1;
    return true;
  }

  /** @internal */
  closeExcessFiles(): void {
    while (this.descriptors > this.capacity && this.closeLeastRecentlyUsed());
  }

  /** @internal */
  endSync(): void {
    this.syncs -= 1;
  }

  /**
   * @internal Records that the file's descriptor was closed. `isStillOpen` is true if only the pool
   * closed the descriptor and the caller still uses the file.
   */
  closed(file: PooledFile, isStillOpen: boolean): void {
    this.inUse.delete(file);
    if (!isStillOpen) this.callerFiles.delete(file);
    if (this.newest === file) this.newest = null;
  }

  /** Runs an operation, closing other files and retrying if the process runs out of descriptors. */
  private withDescriptor<T>(operation: () => T): T {
    for (;;) {
      try {
        return operation();
      } catch (thrown) {
        if (!(thrown instanceof NoDescriptorError) || !this.closeLeastRecentlyUsed()) throw thrown;
      }
    }
  }

  /** Closes the least recently used file. Returns false if no file can be closed. */
  private closeLeastRecentlyUsed(): boolean {
    const file = this.inUse.values().find((file) => !file.isBusy && !file.isUnsynced) ??
      this.inUse.values().find((file) => !file.isBusy);
    file?.releaseDescriptor();
    return file !== undefined;
  }

  private keepOpen(path: string): void {
    for (const file of this.callerFiles.under(path)) file.keepOpen();
  }
}

class PooledFile implements DiskFile {
  private inner: DiskFile | null = null;
  isUnsynced: boolean;
  private syncing = 0;
  /** Whether the file was removed or replaced, so that its path no longer refers to it. */
  isUnlinked = false;
  private writes = 0;
  /** The error of a sync that no caller waited for. Every later call throws it. */
  private failure: FailedSyncError | null = null;
  private closed = false;

  constructor(
    private readonly pool: PooledDisk,
    public path: string,
    private mode: "read" | "write" | "create",
  ) {
    // An existing file may have unsynced writes from its previous user.
    this.isUnsynced = mode !== "read";
  }

  get isBusy(): boolean {
    return this.syncing > 0 || this.isUnlinked;
  }

  /**
   * Returns the open file, reopening it if necessary. Throws if opening fails or an earlier sync
   * has failed.
   */
  ensureOpen(): DiskFile {
    if (this.failure !== null) throw this.failure;
    if (this.inner === null) {
      this.inner = this.pool.openInner(this.path, this.mode);
      if (this.mode === "create") this.mode = "write";
    }
    this.pool.touch(this);
    return this.inner;
  }

  /** Closes the descriptor until the file is used again. */
  releaseDescriptor(): void {
    const { inner } = this;
    this.inner = null;
    this.pool.closed(this, true);
    try {
      if (this.isUnsynced) inner?.syncNow();
      this.isUnsynced = false;
    } catch (thrown) {
      this.failure = new FailedSyncError(thrown);
    } finally {
      inner?.close();
    }
  }

  keepOpen(): void {
    if (this.isUnlinked) return;
    this.ensureOpen();
    this.isUnlinked = true;
  }

  size(): number {
    return this.ensureOpen().size();
  }

  inode(): Inode {
    return this.ensureOpen().inode();
  }

  readAt(position: number, into: Uint8Array): number {
    return this.ensureOpen().readAt(position, into);
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.ensureOpenForWrite().writeAt(position, bytes);
  }

  truncate(size: number): void {
    this.ensureOpenForWrite().truncate(size);
  }

  private ensureOpenForWrite(): DiskFile {
    const inner = this.ensureOpen();
    this.isUnsynced = true;
    this.writes += 1;
    return inner;
  }

  async sync(): Promise<void> {
    if (this.failure === null && !this.isUnsynced) return;
    const inner = this.ensureOpen();
    const { writes } = this;
    if (!this.pool.tryBeginSync()) return this.syncNow();
    this.syncing += 1;
    try {
      this.pool.closeExcessFiles();
      await inner.sync();
      if (writes === this.writes) this.isUnsynced = false;
    } finally {
      this.pool.endSync();
      this.syncing -= 1;
    }
  }

  syncNow(): void {
    if (this.failure === null && !this.isUnsynced) return;
    this.ensureOpen().syncNow();
    this.isUnsynced = false;
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    const { inner } = this;
    this.inner = null;
    this.pool.closed(this, false);
    inner?.close();
  }
}
