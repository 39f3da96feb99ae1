/**
 * A disk that keeps only so many files open at a time, whatever number its users hold: thousands of
 * partitions have a segment each and few descriptors between them. The least recently used file is
 * closed, without notice to its user, and opened again by its next call.
 *
 * Only a file whose writes are synced is closed, since a system may forget a failed write-back of a
 * file that nothing has open. Where all files have unsynced writes, the least recently used one is synced first. A
 * sync in the background takes a second descriptor while it lasts; a quarter of the number may be
 * used so, and further syncs wait for the disk. A file that was removed, or replaced under its name,
 * stays open: it could not be found again.
 */

import {
  type Disk,
  type DiskFile,
  type DiskLock,
  FailedSyncError,
  NoDescriptorError,
} from "./disk.ts";
import { DiskLayer } from "./disk_layer.ts";
import { OpenPaths } from "./open_paths.ts";

export class PooledDisk extends DiskLayer {
  /** Files that have a descriptor, least recently used first. */
  private readonly inUse = new Set<PooledFile>();
  /** Files that were opened and not closed by their users. */
  private readonly held = new OpenPaths<PooledFile>();
  private newest: PooledFile | null = null;
  /** Syncs in the background. */
  private syncs = 0;
  private isCrowded = false;

  /**
   * `capacity`: files that are open at a time, at least 1. `onCrowded` is called once, when more
   * are in use: from then on some are closed and opened again all the time.
   */
  constructor(
    disk: Disk,
    private readonly capacity: number,
    private readonly onCrowded: () => void = () => {},
  ) {
    super(disk);
  }

  /** Descriptors that are taken just now. */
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
    for (const file of this.held.under(from)) if (!file.isNameless) this.held.move(file, from, to);
  }

  override syncDirectory(path: string): void {
    this.withDescriptor(() => this.disk.syncDirectory(path));
  }

  /** So many at a time as may be synced in the background. */
  override async syncDirectories(paths: readonly string[]): Promise<void> {
    const most = Math.max(1, Math.floor(this.capacity / 4));
    for (let from = 0; from < paths.length; from += most) {
      const part = paths.slice(from, from + most);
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
    this.held.add(file);
    try {
      file.ready();
    } catch (thrown) {
      this.held.delete(file);
      throw thrown;
    }
    if (this.held.size > this.capacity && !this.isCrowded) {
      this.isCrowded = true;
      this.onCrowded();
    }
    return file;
  }

  override lock(path: string): DiskLock {
    return this.withDescriptor(() => this.disk.lock(path));
  }

  /** @internal */
  openInner(path: string, mode: "read" | "write" | "create"): DiskFile {
    while (this.descriptors >= this.capacity && this.closeOne());
    return this.withDescriptor(() => this.disk.open(path, mode));
  }

  /** @internal Notes that `file` is used, now the last one to be closed. */
  used(file: PooledFile): void {
    if (this.newest === file) return;
    this.inUse.delete(file);
    this.inUse.add(file);
    this.newest = file;
  }

  /** @internal Syncs a file in the background, or at once where too many others are. */
  async sync(file: DiskFile): Promise<void> {
    if (this.syncs * 4 >= this.capacity) return file.syncNow();
    this.syncs += 1;
    try {
      while (this.descriptors > this.capacity && this.closeOne());
      await file.sync();
    } finally {
      this.syncs -= 1;
    }
  }

  /** @internal `held`: its user goes on with it. */
  closed(file: PooledFile, held: boolean): void {
    this.inUse.delete(file);
    if (!held) this.held.delete(file);
    if (this.newest === file) this.newest = null;
  }

  /** Makes room where the process has no descriptor left. */
  private withDescriptor<T>(act: () => T): T {
    for (;;) {
      try {
        return act();
      } catch (thrown) {
        if (!(thrown instanceof NoDescriptorError) || !this.closeOne()) throw thrown;
      }
    }
  }

  /** Closes the least recently used file; false where none can be closed. */
  private closeOne(): boolean {
    const idle = () => this.inUse.values().filter((file) => !file.isBusy);
    const file = idle().find((file) => !file.isUnsynced) ?? idle().next().value;
    file?.rest();
    return file !== undefined;
  }

  private keepOpen(path: string): void {
    for (const file of this.held.under(path)) file.keepOpen();
  }
}

class PooledFile implements DiskFile {
  private inner: DiskFile | null = null;
  isUnsynced: boolean;
  private syncing = 0;
  /** Its name is not its own any more. */
  isNameless = false;
  private writes = 0;
  /** A sync failed that no caller waited for: every later call throws its error. */
  private failure: FailedSyncError | null = null;
  private closed = false;

  constructor(
    private readonly pool: PooledDisk,
    public path: string,
    private mode: "read" | "write" | "create",
  ) {
    // An older file may have unsynced writes of its last user.
    this.isUnsynced = mode !== "read";
  }

  get isBusy(): boolean {
    return this.syncing > 0 || this.isNameless;
  }

  /** The open file. Throws what opening throws, or what a sync has failed with. */
  ready(): DiskFile {
    if (this.failure !== null) throw this.failure;
    if (this.inner === null) {
      this.inner = this.pool.openInner(this.path, this.mode);
      if (this.mode === "create") this.mode = "write";
    }
    this.pool.used(this);
    return this.inner;
  }

  /** Gives its descriptor up until it is used again. */
  rest(): void {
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
    if (this.isNameless) return;
    this.ready();
    this.isNameless = true;
  }

  size(): number {
    return this.ready().size();
  }

  readAt(position: number, into: Uint8Array): number {
    return this.ready().readAt(position, into);
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.readyToWrite().writeAt(position, bytes);
  }

  truncate(size: number): void {
    this.readyToWrite().truncate(size);
  }

  private readyToWrite(): DiskFile {
    const inner = this.ready();
    this.isUnsynced = true;
    this.writes += 1;
    return inner;
  }

  async sync(): Promise<void> {
    if (this.failure === null && !this.isUnsynced) return;
    const inner = this.ready();
    const { writes } = this;
    this.syncing += 1;
    try {
      await this.pool.sync(inner);
      if (writes === this.writes) this.isUnsynced = false;
    } finally {
      this.syncing -= 1;
    }
  }

  syncNow(): void {
    if (this.failure === null && !this.isUnsynced) return;
    this.ready().syncNow();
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
