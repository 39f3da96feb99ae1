/**
 * This module simulates a disk that a test can tell to lose power, corrupt data or fail calls. The
 * disk outlives the processes of its machine. `crash` ends the process that uses it, and `attach`
 * passes the disk to the next process.
 */

import { TrilogError } from "../../../base/errors.ts";
import { FilesInUse } from "../../../base/platform/files_in_use.ts";
import type { Prng } from "../../../base/prng.ts";
import {
  type Disk,
  type DiskFile,
  type DiskLock,
  FileInUseError,
} from "../../../consensus/storage/disks/disk.ts";
import { Counts } from "../counts.ts";
import { FileContent, type Misdirection } from "./disk_file.ts";
import { copyDurable, Directory, DirectoryTree, type Node, partsOf } from "./disk_names.ts";
import type { SimProcess } from "../process.ts";
import { type Scanner, WindowsRules } from "./windows_rules.ts";

export interface SimDiskOptions {
  /** The minimum and maximum duration of a sync. */
  readonly syncMs: readonly [number, number];
  /** The capacity for file contents in bytes, or null for no limit. */
  readonly capacityBytes: number | null;
  /**
   * Whether `syncDirectories` lets the process run on, as the real call does. Otherwise it blocks unless
   * the disk is slow, which keeps the timing of stored plans and of the seeds of regression tests.
   */
  readonly syncsDirectoriesInBackground?: boolean | undefined;
}

export const quickDisk: SimDiskOptions = { syncMs: [0.2, 0.8], capacityBytes: null };

/** The durable contents of a disk at one moment. See {@link SimDisk.snapshotState}. */
export interface DiskState {
  readonly root: Directory;
}

/**
 * The ways in which a process ends. After `kill`, the operating system keeps running and keeps the
 * unsynced data. `power` and `lost` are power losses. After `power`, an arbitrary part of the
 * unsynced data survives, and after `lost`, none of it survives.
 */
export type CrashKind = "kill" | "power" | "lost";

export class SimDisk implements Disk {
  /**
   * The number of faults of each kind that took effect, so that a run can show that it tested them.
   */
  readonly faultsFired = new Counts();
  /** Called when a file has been renamed, before the new name is durable. */
  onRename: ((to: string) => void) | null = null;
  /** Called before a file is written to. */
  onWrite: ((path: string, position: number) => void) | null = null;
  /** The paths of files that the operating system writes back before any power loss. */
  readonly writtenBack = new Set<string>();
  private windows: WindowsRules | null = null;
  private filesInUse = new FilesInUse();
  private process: SimProcess;
  private readonly random: Prng;
  private readonly syncMs: readonly [number, number];
  private readonly syncsDirectoriesInBackground: boolean;
  private capacityBytes: number | null;
  /** The capacity to which the disk returns when its faults end. */
  private healthyCapacityBytes: number | null = null;
  private directoryTree = new DirectoryTree();
  private locks = new Set<string>();
  /**
   * A counter that increases when a process ends. File handles that were opened at an earlier value
   * are invalid.
   */
  private generation = 0;
  /** The number of power losses. A sync that is in flight during a power loss never completes. */
  private powerLosses = 0;
  private failingSyncs = 0;
  private failingReads = 0;
  private extraSyncMs = 0;
  /** During a start, this holds the kinds of numbered files for which a sync has blocked the process. */
  private kindsSyncedAtStart: Set<string> | null = null;
  private stallEveryMs = 0;
  private misdirectNext: "lost" | "elsewhere" | null = null;

  constructor(process: SimProcess, random: Prng, options: SimDiskOptions = quickDisk) {
    this.process = process;
    this.random = random;
    this.syncMs = options.syncMs;
    this.syncsDirectoriesInBackground = options.syncsDirectoriesInBackground ?? false;
    this.capacityBytes = options.capacityBytes;
  }

  // The following methods are the interface that a process uses.

  makeDirectory(path: string): void {
    let parent = this.directoryTree.root;
    for (const name of partsOf(path)) {
      const existing = parent.visible.get(name);
      if (existing instanceof FileContent) {
        throw diskError("make directory", path, "a file has that name");
      }
      const directory = existing ?? new Directory();
      if (existing === undefined) {
        this.directoryTree.change([{ directory: parent, name, node: directory }]);
      }
      parent = directory;
    }
  }

  list(path: string): string[] {
    const node = this.directoryTree.find(path);
    return node instanceof Directory ? [...node.visible.keys()].sort() : [];
  }

  exists(path: string): boolean {
    return this.directoryTree.find(path) !== null;
  }

  remove(path: string): void {
    const location = this.directoryTree.locate(path);
    if (location === null || !location.directory.visible.has(location.name)) return;
    this.waitWhileInUse(path, () => this.refuseRemovalInUse(path));
    this.directoryTree.change([{ ...location, node: null }]);
  }

  rename(from: string, to: string): void {
    const source = this.directoryTree.locate(from);
    const target = this.directoryTree.locate(to);
    const node = source?.directory.visible.get(source.name);
    if (source === null || target === null || node === undefined) {
      throw diskError("rename", from, "there is no such file or no such target directory");
    }
    this.waitWhileInUse(from, (windows) => {
      const obstacle = windows.obstacleToRename(
        node,
        this.directoryTree.find(to),
        this.process.nowMs,
      );
      if (obstacle === null) return;
      this.faultsFired.add(obstacle === "own" ? "own_file_in_use" : "file_in_use");
      throw new FileInUseError("rename", from, null);
    });
    this.directoryTree.change([{ ...source, node: null }, { ...target, node }]);
    this.onRename?.(to);
  }

  /** Waits as `DenoDisk` does while `check` throws. Only Windows has files that are in use. */
  private waitWhileInUse(path: string, check: (windows: WindowsRules) => void): void {
    const { windows, process } = this;
    if (windows === null) return;
    this.filesInUse.retry(
      {
        isInUse: (thrown) => thrown instanceof FileInUseError,
        block: (durationMs) => process.block(durationMs),
      },
      path,
      () => check(windows),
    );
  }

  /** Throws if the scanner holds a file at or below `path`, after removing the other files. */
  private refuseRemovalInUse(path: string): void {
    const isScanned = (node: Node) => this.windows!.isScanned(node, this.process.nowMs);
    const removeOthers = (directory: Node) => {
      if (!(directory instanceof Directory)) return;
      for (const [name, node] of [...directory.visible]) {
        if (isScanned(node)) removeOthers(node);
        else this.directoryTree.change([{ directory, name, node: null }]);
      }
    };
    const node = this.directoryTree.find(path)!;
    if (!isScanned(node)) return;
    removeOthers(node);
    this.faultsFired.add("file_in_use");
    throw new FileInUseError("remove", path, null);
  }

  syncDirectory(path: string): void {
    const directory = this.directoryToSync(path);
    this.blockForSync(path);
    this.throwIfSyncFails(path);
    this.directoryTree.makeDurable(directory);
  }

  private directoryToSync(path: string): Directory {
    const directory = this.directoryTree.find(path);
    if (!(directory instanceof Directory)) throw diskError("sync", path, "no such directory");
    return directory;
  }

  /** The real call always runs in the background; see {@link SimDiskOptions}. */
  syncDirectories(paths: readonly string[]): Promise<void> {
    const isInBackground = this.isSlow || (this.syncsDirectoriesInBackground && paths.length > 0);
    if (isInBackground) return this.syncDirectoriesInBackground(paths);
    for (const path of paths) this.syncDirectory(path);
    return Promise.resolve();
  }

  /** Only the changes from before the call become durable. */
  private async syncDirectoriesInBackground(paths: readonly string[]): Promise<void> {
    const mark = this.directoryTree.mark();
    const { process, powerLosses } = this;
    // A real call has opened the directories, so it does not notice their removal.
    const directories = paths.map((path) => this.directoryTree.find(path));
    const delayMs = process.nowMs - process.scheduler.nowMs + this.syncTimeMs();
    const { generation } = this;
    await new Promise<void>((resolve) =>
      process.scheduler.after(delayMs, `disk ${process.name}`, () => {
        const isAlive = powerLosses === this.powerLosses && generation === this.generation;
        if (isAlive) process.deliver("synced", resolve);
      })
    );
    for (const [at, path] of paths.entries()) {
      const isRemoved = directories[at] !== this.directoryTree.find(path);
      if (isRemoved) continue;
      this.throwIfSyncFails(path);
      this.directoryTree.makeDurable(this.directoryToSync(path), mark);
    }
  }

  open(path: string, mode: "read" | "write" | "create"): DiskFile {
    const existing = this.directoryTree.find(path);
    if (mode !== "create") {
      if (!(existing instanceof FileContent)) throw diskError("open", path, "no such file");
      return new SimFile(this, this.generation, path, existing, mode === "write");
    }
    const location = this.directoryTree.locate(path);
    if (location === null) throw diskError("create", path, "no such directory");
    if (existing !== null) throw diskError("create", path, "it exists");
    const file = new FileContent();
    this.directoryTree.change([{ ...location, node: file }]);
    return new SimFile(this, this.generation, path, file, true);
  }

  lock(path: string): DiskLock {
    if (this.locks.has(path)) {
      throw new TrilogError("data_directory_locked", `Cannot lock ${path}: it is locked already`);
    }
    if (!this.exists(path)) this.open(path, "create").close();
    this.locks.add(path);
    const locks = this.locks;
    return { release: () => locks.delete(path) };
  }

  freeBytes(): number | null {
    return this.capacityBytes === null
      ? null
      : Math.max(0, this.capacityBytes - this.directoryTree.sizeBytes());
  }

  // The following methods inject faults and inspect the disk.

  /** Ends the process that uses the disk. `kind` determines what happens to the unsynced data. */
  crash(kind: CrashKind): void {
    this.generation += 1;
    this.locks = new Set();
    this.windows?.endProcess();
    if (kind === "kill") return;
    this.powerLosses += 1;
    for (const path of this.writtenBack) {
      const file = this.directoryTree.find(path);
      if (!(file instanceof FileContent)) continue;
      file.makeDurable(file.mark());
      this.directoryTree.makeDurable(this.directoryTree.locate(path)!.directory);
    }
    this.directoryTree.losePower(kind === "lost" ? null : this.random);
  }

  /** Applies Windows's rules to the files that are opened from now on, or replaces the scanner. */
  followWindows(scanner: Scanner): void {
    this.windows ??= new WindowsRules(this.random.fork(), scanner);
    this.windows.scanner = scanner;
  }

  /** Passes the disk to the next process of its machine. */
  attach(process: SimProcess): void {
    this.process = process;
    this.filesInUse = new FilesInUse();
  }

  setCapacity(capacityBytes: number | null): void {
    this.capacityBytes = capacityBytes;
  }

  /** Reduces the capacity so that only `freeBytes` are free. */
  fill(freeBytes: number): void {
    this.capacityBytes = this.directoryTree.sizeBytes() + freeBytes;
  }

  /** Like {@link fill}, but the disk stays that small when its faults end. */
  shrink(freeBytes: number): void {
    this.fill(freeBytes);
    this.healthyCapacityBytes = this.capacityBytes;
  }

  /**
   * Adds a delay to each sync. The value 0 removes the delay. With `everyMs`, the disk instead stalls
   * for that long at the start of each such period, and is fast for the rest of it.
   */
  setSlow(extraMs: number, everyMs = 0): void {
    this.stallEveryMs = everyMs;
    this.extraSyncMs = extraMs;
  }

  /**
   * Runs the start of a broker. A real one syncs the replayed files of its replicas concurrently
   * (`replayBeforeOpen`), but a simulated start is a single event. A slow disk therefore delays it
   * once for each kind of file, and not once for each replica.
   */
  duringStart<Result>(start: () => Result): Result {
    this.kindsSyncedAtStart = new Set();
    try {
      return start();
    } finally {
      this.kindsSyncedAtStart = null;
    }
  }

  get isSlow(): boolean {
    return this.extraSyncMs > 0;
  }

  /**
   * Makes the next `count` syncs fail with EIO. The data of a failed sync never becomes durable.
   */
  failSyncs(count: number): void {
    this.failingSyncs = count;
  }

  /** Makes the next `count` reads fail with EIO. */
  failReads(count: number): void {
    this.failingReads = count;
  }

  /** Removes the capacity limit, the sync delay, the scanner, and all pending sync and read errors. */
  heal(): void {
    this.capacityBytes = this.healthyCapacityBytes;
    this.extraSyncMs = this.failingSyncs = this.failingReads = 0;
    if (this.windows !== null) this.followWindows({ chance: 0, holdMs: [0, 0] });
  }

  /**
   * Makes the next write go to another position in its file, or be lost. The caller gets no error.
   */
  misdirectWrite(how: "lost" | "elsewhere"): void {
    this.misdirectNext = how;
  }

  /**
   * Corrupts one byte of a file's durable contents. This is counted as the fault `rot` (bit rot).
   */
  corrupt(path: string, position: number, mask: number): void {
    const node = this.directoryTree.find(path);
    if (!(node instanceof FileContent) || position >= node.durableBytes().length) return;
    node.corrupt(position, mask);
    this.faultsFired.add("rot");
  }

  /**
   * Returns all files with the sizes of their durable contents, from which a byte to corrupt is
   * chosen.
   */
  durableFiles(): { path: string; sizeBytes: number }[] {
    return this.directoryTree.files().map(({ path, file }) => ({
      path,
      sizeBytes: file.durableBytes().length,
    }));
  }

  /** Returns views of a file's contents in the page cache and on the storage medium. */
  contentOf(path: string): { readonly cached: Uint8Array; readonly durable: Uint8Array } {
    const node = this.directoryTree.find(path);
    if (!(node instanceof FileContent)) throw diskError("inspect", path, "no such file");
    return { cached: node.bytes(), durable: node.durableBytes() };
  }

  /** Returns an object that stays the same for the life of a file, as its inode does. */
  inodeOf(path: string): object | null {
    return this.directoryTree.find(path);
  }

  /** Makes all unsynced data durable. */
  flush(): void {
    this.directoryTree.makeAllDurable();
  }

  /** Returns a copy of the durable contents, for `restoreState`. */
  snapshotState(): DiskState {
    return { root: copyDurable(this.directoryTree.root) };
  }

  /**
   * Resets the disk to an earlier state, as if a backup were restored. Call it only while no
   * process is running.
   */
  restoreState(state: DiskState): void {
    this.directoryTree = new DirectoryTree();
    this.directoryTree.root = copyDurable(state.root);
    this.faultsFired.add("rollback");
  }

  /** Durably removes a directory and its contents. Call it only while no process is running. */
  removeDurably(path: string): void {
    const location = this.directoryTree.locate(path);
    if (location === null) return;
    this.directoryTree.change([{ ...location, node: null }]);
    this.directoryTree.makeDurable(location.directory);
    this.faultsFired.add("lost_group");
  }

  /** Replaces the disk with an empty one. Call it only while no process is running. */
  wipe(): void {
    this.directoryTree = new DirectoryTree();
    this.failingSyncs = this.failingReads = 0;
    this.misdirectNext = null;
    this.faultsFired.add("wipe");
  }

  // The following methods are used by the disk's open files.

  /** @internal Records an open handle, and returns the function that closes it. */
  hold(file: FileContent): (wasWritten: boolean) => void {
    const release = this.windows?.hold(file);
    return (wasWritten) => {
      release?.();
      if (wasWritten) this.windows?.closedAfterWrite(file, this.process.nowMs);
    };
  }

  /** @internal */
  throwIfLocked(operation: string, path: string): void {
    if (this.windows === null || !this.locks.has(path)) return;
    throw diskError(operation, path, "another handle has locked it");
  }

  /** @internal */
  throwIfReadFails(path: string): void {
    if (this.failingReads === 0) return;
    this.failingReads -= 1;
    this.faultsFired.add("read_error");
    throw diskError("read", path, "input/output error");
  }

  /** @internal Throws `disk_full` if the disk has no space for a file to grow. */
  grow(path: string, byBytes: number): void {
    const free = this.freeBytes();
    if (free !== null && byBytes > free) {
      this.faultsFired.add("disk_full");
      throw new TrilogError("disk_full", `Cannot write ${path}: no space is left on the disk`);
    }
  }

  /** @internal */
  isCurrent(generation: number): boolean {
    return generation === this.generation;
  }

  /**
   * @internal Returns the wrong destination of the current write, or undefined if the write is not
   * misdirected.
   */
  takeMisdirection(file: FileContent): Misdirection | undefined {
    const how = this.misdirectNext;
    if (how === null) return undefined;
    this.misdirectNext = null;
    this.faultsFired.add("misdirected_write");
    const durable = file.durableBytes().length;
    if (how === "lost" || durable === 0) return null;
    return { file, position: this.random.below(durable) };
  }

  /** @internal */
  beforeWrite(path: string, position: number, bytes: number): void {
    this.onWrite?.(path, position);
    const trace = this.process.scheduler.trace;
    trace.number(position);
    trace.number(bytes);
  }

  /** @internal */
  syncFile(path: string, file: FileContent): Promise<void> {
    const mark = file.mark();
    const { process, powerLosses } = this;
    const delayMs = process.nowMs - process.scheduler.nowMs + this.syncTimeMs();
    // Deno syncs through a second handle, which it closes only when the process takes the result.
    const release = this.hold(file);
    return new Promise((resolve, reject) => {
      process.scheduler.after(delayMs, `disk ${process.name}`, () => {
        if (powerLosses !== this.powerLosses) return;
        try {
          this.makeDurable(path, file, mark);
          process.deliver("synced", () => resolve(release(false)));
        } catch (thrown) {
          process.deliver("sync failed", () => {
            release(false);
            reject(thrown);
          });
        }
      });
    });
  }

  /** @internal */
  syncFileNow(path: string, file: FileContent): void {
    this.blockForSync(path);
    this.makeDurable(path, file, file.mark());
  }

  private blockForSync(path: string): void {
    const durationMs = this.syncTimeMs();
    if (this.kindsSyncedAtStart !== null && this.isSlow) {
      const kind = path.replaceAll(/\d+/g, "N");
      if (this.kindsSyncedAtStart.has(kind)) return;
      if (kind !== path) this.kindsSyncedAtStart.add(kind);
    }
    this.process.block(durationMs);
  }

  private makeDurable(path: string, file: FileContent, mark: number): void {
    try {
      this.throwIfSyncFails(path);
    } catch (thrown) {
      file.dropPending(mark);
      throw thrown;
    }
    file.makeDurable(mark);
  }

  private syncTimeMs(): number {
    const [low, high] = this.syncMs;
    if (this.extraSyncMs > 0) this.faultsFired.add("slow_disk");
    const stalledMs = this.stallEveryMs > 0 ? this.process.nowMs % this.stallEveryMs : 0;
    return low + this.random.next() * (high - low) + Math.max(0, this.extraSyncMs - stalledMs);
  }

  private throwIfSyncFails(path: string): void {
    if (this.failingSyncs === 0) return;
    this.failingSyncs -= 1;
    this.faultsFired.add("sync_error");
    throw diskError("sync", path, "input/output error");
  }
}

class SimFile implements DiskFile {
  private open = true;
  private wasWritten = false;
  private readonly release: (wasWritten: boolean) => void;

  constructor(
    private readonly disk: SimDisk,
    private readonly generation: number,
    private readonly path: string,
    private readonly content: FileContent,
    private readonly writable: boolean,
  ) {
    this.release = disk.hold(content);
  }

  size(): number {
    this.check("measure");
    return this.content.size;
  }

  inode(): object {
    return this.content;
  }

  readAt(position: number, into: Uint8Array): number {
    this.check("read");
    this.disk.throwIfLocked("read", this.path);
    this.disk.throwIfReadFails(this.path);
    const part = this.content.bytes().subarray(position, position + into.length);
    into.set(part);
    return part.length;
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.checkWritable();
    this.disk.grow(this.path, Math.max(0, position + bytes.length - this.content.size));
    this.disk.beforeWrite(this.path, position, bytes.length);
    this.content.write(position, bytes, this.disk.takeMisdirection(this.content));
  }

  truncate(size: number): void {
    this.checkWritable();
    this.disk.grow(this.path, size - this.content.size);
    this.content.truncate(size);
  }

  sync(): Promise<void> {
    this.check("sync");
    return this.disk.syncFile(this.path, this.content);
  }

  syncNow(): void {
    this.check("sync");
    this.disk.syncFileNow(this.path, this.content);
  }

  close(): void {
    if (this.open) this.release(this.wasWritten);
    this.open = false;
  }

  private checkWritable(): void {
    this.check("write");
    if (!this.writable) throw diskError("write", this.path, "the file is read-only");
    this.disk.throwIfLocked("write", this.path);
    this.wasWritten = true;
  }

  private check(operation: string): void {
    if (!this.open) throw diskError(operation, this.path, "the file is closed");
    if (!this.disk.isCurrent(this.generation)) {
      throw diskError(operation, this.path, "the process that opened it is dead");
    }
  }
}

function diskError(operation: string, path: string, state: string): TrilogError {
  return new TrilogError("disk_failed", `Cannot ${operation} ${path}: ${state}`);
}
