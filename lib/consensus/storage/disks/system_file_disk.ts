/**
 * This module implements `Disk` on the real file system. Its rules are the same for Deno and for
 * Node.js. The errors ENOSPC and EDQUOT, and EMFILE and ENFILE when opening a file, become
 * `disk_full`, which means that the call had no effect. So does a file that stays in use on Windows.
 * All other operating system errors become `disk_failed`.
 */

import { existsSync, readFileSync, statfsSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { TrilogError } from "../../../base/errors.ts";
import {
  hasCode,
  NO_SYNC_REASON,
  PRIVATE_FILE,
  type RuntimeFile,
  type RuntimeFiles,
} from "../../../base/platform/runtime_files.ts";
import { PROTECTED_PATH_ERROR, PROTECTED_PATH_REASON } from "../../../base/protected_paths.ts";
import {
  type Disk,
  type DiskFile,
  type DiskLock,
  FileInUseError,
  NoDescriptorError,
} from "./disk.ts";

const NO_SPACE = ["ENOSPC", "EDQUOT"];
const NO_DESCRIPTOR = ["EMFILE", "ENFILE"];

/**
 * Creates directories and their missing ancestors, and makes the new names durable. Otherwise a power
 * failure could take a whole data directory, with everything that was synced in it.
 */
export function createDurableDirectories(roots: readonly string[], system: RuntimeFiles): void {
  const parents = new Set<string>();
  for (const root of roots) {
    attempt("create", root, () => {
      for (let path = resolve(root); path !== dirname(path) && !existsSync(path);) {
        parents.add(path = dirname(path));
      }
      try {
        system.createDirectory(root);
      } catch (thrown) {
        if (!hasCode(thrown, ["EEXIST"])) throw thrown;
        const message = `Cannot use data directory ${root}: it is not a directory`;
        throw new TrilogError("invalid_argument", message, { cause: thrown });
      }
    });
  }
  for (const parent of parents) {
    attempt("sync directory", parent, () => syncParent(parent, system), "sync");
  }
}

function syncParent(path: string, system: RuntimeFiles): void {
  let directory;
  try {
    directory = system.openDirectory(path);
    directory.syncNow(true);
  } catch (thrown) {
    // A user may be allowed to create files in a directory, but not to open it.
    const isDenied = system.isDenied(thrown) || system.isNotShared(thrown);
    if (!isDenied && !system.cannotSyncDirectory(thrown)) throw thrown;
  } finally {
    directory?.close();
  }
}

/** A disk whose paths are relative to the directory `root`, which is created if it is missing. */
export class FileDisk implements Disk {
  private isWarned = false;
  /** The normalized root, followed by a separator. */
  private readonly prefix: string;
  private blockBytes: number | null = null;

  /**
   * `warn` is called once if the file system cannot sync directories, as with some shared folders.
   * New files may then be missing after a power failure.
   */
  constructor(
    readonly root: string,
    private readonly warn: (reason: string) => void,
    private readonly system: RuntimeFiles,
    /** The flag or option with which the user has chosen `root`. */
    private readonly rootOption: string,
  ) {
    this.prefix = join(root, "/");
    createDurableDirectories([root], system);
  }

  /** Paths are already normalized, and `join` would take longer than opening the file. */
  private resolve(path: string): string {
    return this.prefix + path;
  }

  /** Like {@link attempt}, but blames a missing root instead of the file that was needed first. */
  private attempt<T>(operation: string, path: string, operate: () => T, kind?: "sync"): T {
    try {
      return attempt(operation, path, operate, kind);
    } catch (thrown) {
      if (thrown instanceof TrilogError && isMissing(thrown.cause)) this.requireRoot();
      throw thrown;
    }
  }

  private requireRoot(): void {
    try {
      this.system.inodeOf(this.root);
    } catch (cause) {
      if (!isMissing(cause)) return;
      const message = `Cannot use data directory ${this.root}: it was renamed, moved or deleted ` +
        `while it was in use. Move it back, or give its new location with ${this.rootOption}, and ` +
        "start again";
      throw new TrilogError("disk_failed", message, { cause });
    }
  }

  makeDirectory(path: string): void {
    // A moved directory must not come back at its old path, with only the files that are written next.
    this.requireRoot();
    this.attempt("create", path, () => this.system.createDirectory(this.resolve(path)));
  }

  list(path: string): string[] {
    return this.attempt("list", path, () => {
      try {
        return this.system.list(this.resolve(path)).sort();
      } catch (thrown) {
        if (!isMissing(thrown)) throw thrown;
        this.requireRoot();
        return [];
      }
    });
  }

  exists(path: string): boolean {
    // Missing files are common, and an exception would cost more than this check.
    return existsSync(this.resolve(path));
  }

  inodeOf(path: string): number | null {
    return this.attempt("examine", path, () => {
      try {
        return this.system.inodeOf(this.resolve(path));
      } catch (thrown) {
        if (!isMissing(thrown)) throw thrown;
        this.requireRoot();
        return null;
      }
    });
  }

  remove(path: string): void {
    if (!this.exists(path)) return;
    this.attempt("remove", path, () => {
      try {
        this.system.remove(this.resolve(path));
      } catch (thrown) {
        if (this.system.isInUse(thrown)) throw new FileInUseError("remove", path, thrown);
        if (!isMissing(thrown)) throw thrown;
      }
    });
  }

  rename(from: string, to: string): void {
    this.attempt("rename", from, () => {
      try {
        this.system.rename(this.resolve(from), this.resolve(to));
      } catch (thrown) {
        throw this.system.isInUse(thrown) ? new FileInUseError("rename", from, thrown) : thrown;
      }
    });
  }

  syncDirectory(path: string): void {
    this.attempt("sync directory", path || this.root, () => {
      const directory = this.system.openDirectory(this.resolve(path));
      try {
        directory.syncNow(true);
      } catch (thrown) {
        this.ignoreUnsupportedSync(thrown);
      } finally {
        directory.close();
      }
    }, "sync");
  }

  async syncDirectories(paths: readonly string[]): Promise<void> {
    await Promise.all(paths.map(async (path) => {
      const open = () => this.system.openDirectory(this.resolve(path));
      const directory = this.attempt("open directory", path, open);
      try {
        await directory.sync(true).catch((thrown) => this.ignoreUnsupportedSync(thrown));
      } catch (thrown) {
        throw failed("sync directory", path || this.root, thrown);
      } finally {
        directory.close();
      }
    }));
  }

  /** Some file systems cannot sync directories. */
  private ignoreUnsupportedSync(thrown: unknown): void {
    if (!this.system.cannotSyncDirectory(thrown)) throw thrown;
    if (!this.isWarned) this.warn(messageOf(thrown));
    this.isWarned = true;
  }

  open(path: string, mode: "read" | "write" | "create"): DiskFile {
    return this.attempt("open", path, () => {
      try {
        const file = this.system.open(this.resolve(path), mode);
        return new OpenFile(this, file, path, mode === "create");
      } catch (thrown) {
        throw this.system.isNotShared(thrown) ? new FileInUseError("open", path, thrown) : thrown;
      }
    });
  }

  /** @internal Explains the error of a file's sync if the file system has no syncs at all. */
  explainSync(thrown: unknown): unknown {
    if (!this.system.cannotSync(thrown)) return thrown;
    const advice = `Choose a directory on a local disk with ${this.rootOption}`;
    const message = `Cannot use data directory ${this.root}: ${NO_SYNC_REASON}. ${advice}`;
    return new TrilogError("disk_failed", message, { cause: thrown });
  }

  /**
   * Takes a kernel lock on a file. Only one process can hold it, and it is released when
   * the process ends for any reason.
   */
  lock(path: string): DiskLock {
    return attempt("lock", path, () => {
      this.system.createDirectory(dirname(this.resolve(path)));
      const file = this.system.openLocked(this.resolve(path));
      const pidPath = holderPidPath(this.resolve(path), this.system);
      if (file === null) {
        const pid = readHolderPid(pidPath);
        const holder = pid === null ? "another process" : `process ${pid}`;
        const message = `Cannot use data directory ${this.root}: ${holder} has locked it`;
        throw new TrilogError("data_directory_locked", message);
      }
      writeHolderPid(pidPath, this.system.pid, this.system.enforcesLocks ? null : file);
      // Closing the file releases the lock. The file is not removed, because a third process could
      // then lock a new file of the same name while a second one still has the old file open.
      return { release: () => file.close() };
    });
  }

  freeBytes(): number | null {
    if (!this.system.mayMeasureSpace()) return null;
    try {
      const stats = statfsSync(this.root);
      // A file system without a fixed size, such as ramfs and some FUSE mounts, reports only zeros.
      if (stats.blocks === 0) return null;
      this.blockBytes ??= this.system.blockBytesOf(this.root) ?? stats.bsize;
      return stats.bavail * this.blockBytes;
    } catch {
      return null;
    }
  }
}

/** The holder's process id is in the lock file, or beside it where a locked file cannot be read. */
export function holderPidPath(
  lockPath: string,
  system: Pick<RuntimeFiles, "enforcesLocks">,
): string {
  return system.enforcesLocks ? `${lockPath}.pid` : lockPath;
}

/**
 * Records the process id, for use in messages. `lockFile` is the file at `path` if that is the locked
 * one, because some network file systems release a lock when a second handle is closed.
 */
function writeHolderPid(path: string, pid: number, lockFile: RuntimeFile | null): void {
  const bytes = new TextEncoder().encode(`${pid}\n`);
  try {
    if (lockFile === null) return writeFileSync(path, bytes, { mode: PRIVATE_FILE });
    lockFile.truncate(0);
    lockFile.write(0, bytes);
  } catch {
    // The disk may be full, and the lock works without the process id.
  }
}

/** Returns the recorded process id, or null if there is none or it cannot be read. */
export function readHolderPid(path: string): number | null {
  try {
    const pid = /^(\d+)\n/.exec(readFileSync(path, "utf8"))?.[1];
    return pid === undefined ? null : Number(pid);
  } catch {
    return null;
  }
}

class OpenFile implements DiskFile {
  private length: number;

  constructor(
    private readonly disk: FileDisk,
    private readonly file: RuntimeFile,
    private readonly path: string,
    /**
     * A new file needs one full sync for its metadata. After that, `fdatasync` covers data and
     * length.
     */
    private isNew: boolean,
  ) {
    this.length = isNew ? 0 : this.file.size();
  }

  size(): number {
    return attempt("measure", this.path, () => this.file.size());
  }

  inode(): number {
    return attempt("examine", this.path, () => this.file.inode());
  }

  readAt(position: number, into: Uint8Array): number {
    return attempt("read", this.path, () => {
      let filled = 0;
      while (filled < into.length) {
        const count = this.file.read(position + filled, into.subarray(filled));
        if (count === 0) break;
        filled += count;
      }
      return filled;
    });
  }

  writeAt(position: number, bytes: Uint8Array): void {
    attempt("write", this.path, () => {
      try {
        writeFully((part) => this.file.write(position + bytes.length - part.length, part), bytes);
        this.length = Math.max(this.length, position + bytes.length);
      } catch (thrown) {
        if (hasCode(thrown, NO_SPACE)) this.rollBackWrite();
        throw thrown;
      }
    });
  }

  private rollBackWrite(): void {
    try {
      this.file.truncate(this.length);
    } catch (thrown) {
      throw failed("roll back a partial write to", this.path, thrown, " after the disk was full");
    }
  }

  truncate(size: number): void {
    attempt("truncate", this.path, () => this.file.truncate(size));
    this.length = size;
  }

  async sync(): Promise<void> {
    try {
      await this.file.sync(this.isNew);
      this.isNew = false;
    } catch (thrown) {
      const error = this.disk.explainSync(thrown);
      throw error instanceof TrilogError ? error : failed("sync", this.path, error);
    }
  }

  syncNow(): void {
    attempt("sync", this.path, () => {
      try {
        this.file.syncNow(this.isNew);
      } catch (thrown) {
        throw this.disk.explainSync(thrown);
      }
      this.isNew = false;
    }, "sync");
  }

  close(): void {
    attempt("close", this.path, () => this.file.close());
  }
}

/** Calls `write` until all of `bytes` is written, because one call may write only a part. */
export function writeFully(write: (part: Uint8Array) => number, bytes: Uint8Array): void {
  let written = 0;
  while (written < bytes.length) {
    const count = write(written === 0 ? bytes : bytes.subarray(written));
    if (count <= 0) throw new Error("the operating system wrote no bytes");
    written += count;
  }
}

/**
 * Runs `operate` and translates its errors. A failed sync is never `disk_full`, even if the system
 * reports that, because the pages that could not be written are already lost.
 */
function attempt<T>(operation: string, path: string, operate: () => T, kind?: "sync"): T {
  try {
    return operate();
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    // Deno gives a background sync its own file descriptor. If none is available, the sync holds
    // the file itself, which then reports that it is busy.
    const isBusy = thrown instanceof Error && thrown.name === "Busy";
    if (isBusy || hasCode(thrown, NO_DESCRIPTOR)) {
      throw new NoDescriptorError(operation, path, thrown);
    }
    if (kind !== "sync" && hasCode(thrown, NO_SPACE)) {
      throw new TrilogError("disk_full", `Cannot ${operation} ${path}: no space left`, {
        cause: thrown,
      });
    }
    throw failed(operation, path, thrown);
  }
}

function failed(operation: string, path: string, cause: unknown, when = ""): TrilogError {
  const message = `Cannot ${operation} ${path}: ${messageOf(cause)}${when}`;
  return new TrilogError("disk_failed", message, { cause });
}

/** Returns the operating system's error text without the error number and the path. */
function messageOf(thrown: unknown): string {
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  if (PROTECTED_PATH_ERROR.test(text)) return PROTECTED_PATH_REASON;
  return text.replace(/ \(os error \d+\).*$/s, "");
}

/** Deno gives no code to some of the errors with which Windows reports a missing path. */
function isMissing(thrown: unknown): boolean {
  return hasCode(thrown, ["ENOENT"]) || thrown instanceof Error && thrown.name === "NotFound";
}
