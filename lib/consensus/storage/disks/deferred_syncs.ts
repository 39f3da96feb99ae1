/**
 * This module defers syncs and performs them together. A start or a stop may have to sync files of
 * thousands of replicas. Syncing them together in the background takes a fraction of the time.
 */

import type { Disk, DiskFile } from "./disk.ts";
import { DiskLayer, FileLayer, isUnder } from "./disk_layer.ts";

export class DeferredSyncs extends DiskLayer {
  private isDeferring = false;
  /** The name of the only files whose syncs are deferred, or null for all files and directories. */
  private onlyName: string | null = null;
  private files = new Set<DeferredFile>();
  private directories = new Set<string>();

  constructor(disk: Disk) {
    super(disk);
  }

  /** Runs `operation` and defers the syncs that it requests until {@link flush}. */
  defer<T>(operation: () => T, onlyName: string | null = null): T {
    this.onlyName = onlyName;
    this.isDeferring = true;
    try {
      return operation();
    } finally {
      this.isDeferring = false;
    }
  }

  /**
   * Resolves when everything that was deferred before the call is durable. Files are synced before
   * directories.
   */
  async flush(): Promise<void> {
    const { files, directories } = this;
    this.files = new Set();
    this.directories = new Set();
    try {
      await Promise.all([...files].map((file) => file.flush()));
    } finally {
      for (const file of files) file.afterFlush();
    }
    await this.disk.syncDirectories([...directories]);
  }

  override remove(path: string): void {
    for (const directory of this.directories) {
      if (isUnder(directory, path)) this.directories.delete(directory);
    }
    for (const file of this.files) {
      if (!isUnder(file.path, path)) continue;
      this.files.delete(file);
      file.afterFlush();
    }
    this.disk.remove(path);
  }

  override rename(from: string, to: string): void {
    this.disk.rename(from, to);
    for (const file of this.files) if (file.path === from) file.path = to;
  }

  override syncDirectory(path: string): void {
    if (this.defers(path)) this.directories.add(path);
    else this.disk.syncDirectory(path);
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    const file = this.disk.open(path, mode);
    return this.defers(path) ? new DeferredFile(this, path, file) : file;
  }

  /** @internal Defers the file's sync. Returns false if it must be synced now. */
  tryDefer(file: DeferredFile): boolean {
    if (!this.defers(file.path)) return false;
    this.files.add(file);
    return true;
  }

  private defers(path: string): boolean {
    return this.isDeferring && (this.onlyName === null || path.endsWith(`/${this.onlyName}`));
  }

  /** @internal */
  isPending(file: DeferredFile): boolean {
    return this.files.has(file);
  }
}

/** A file that was opened while syncs were deferred. */
class DeferredFile extends FileLayer {
  private isClosed = false;

  constructor(private readonly syncs: DeferredSyncs, public path: string, file: DiskFile) {
    super(file);
  }

  override syncNow(): void {
    if (!this.syncs.tryDefer(this)) this.file.syncNow();
  }

  /** The underlying file stays open until it is synced. */
  override close(): void {
    this.isClosed = true;
    if (!this.syncs.isPending(this)) this.file.close();
  }

  flush(): Promise<void> {
    return this.file.sync();
  }

  afterFlush(): void {
    if (this.isClosed) this.file.close();
  }
}
