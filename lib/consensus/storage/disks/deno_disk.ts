/**
 * This module implements `Disk` on the real file system. It is the only file of the library that
 * does file I/O. The errors ENOSPC and EDQUOT, and EMFILE and ENFILE when opening a file, become
 * `disk_full`, which means that the call had no effect. So does a file that stays in use on Windows.
 * All other operating system errors become `disk_failed`.
 */

import { existsSync, statfsSync } from "node:fs";
import { dirname, join, resolve } from "@std/path";
import { TrilogError } from "../../../base/errors.ts";
import {
  type FileSystem,
  fileSystem,
  NO_SYNC_REASON,
} from "../../../base/platform/deno_file_system.ts";
import { PROTECTED_PATH_ERROR, PROTECTED_PATH_REASON } from "../../../base/protected_paths.ts";
import { privateFiles } from "../../../base/platform/deno_private_files.ts";
import {
  type Disk,
  type DiskFile,
  type DiskLock,
  FileInUseError,
  NoDescriptorError,
} from "./disk.ts";

/** Only the owner may read stored data. */
const PRIVATE_FILE = 0o600;
const NO_SPACE = ["ENOSPC", "EDQUOT"];
const NO_DESCRIPTOR = ["EMFILE", "ENFILE"];

/**
 * Creates directories and their missing ancestors, and makes the new names durable. Otherwise a power
 * failure could take a whole data directory, with everything that was synced in it.
 */
export function createDataDirectories(
  roots: readonly string[],
  system: FileSystem = fileSystem,
): void {
  const parents = new Set<string>();
  for (const root of roots) {
    attempt("create", root, () => {
      for (let path = resolve(root); path !== dirname(path) && !existsSync(path);) {
        parents.add(path = dirname(path));
      }
      try {
        privateFiles().createDirectory(root);
      } catch (thrown) {
        if (!(thrown instanceof Deno.errors.AlreadyExists)) throw thrown;
        const message = `Cannot use data directory ${root}: it is not a directory`;
        throw new TrilogError("invalid_argument", message, { cause: thrown });
      }
    });
  }
  for (const parent of parents) {
    attempt("sync directory", parent, () => system.syncDirectoryIfSupported(parent), "sync");
  }
}

/** A disk whose paths are relative to the directory `root`, which is created if it is missing. */
export class DenoDisk implements Disk {
  private isWarned = false;
  /** The normalized root, followed by a separator. */
  private readonly prefix: string;

  /**
   * `warn` is called once if the file system cannot sync directories, as with some shared folders.
   * New files may then be missing after a power failure.
   */
  constructor(
    readonly root: string,
    private readonly warn: (reason: string) => void = () => {},
    private readonly system: FileSystem = fileSystem,
  ) {
    this.prefix = join(root, "/");
    createDataDirectories([root], system);
  }

  /** Paths are already normalized, and `join` would take longer than opening the file. */
  private resolve(path: string): string {
    return this.prefix + path;
  }

  makeDirectory(path: string): void {
    attempt("create", path, () => privateFiles().createDirectory(this.resolve(path)));
  }

  list(path: string): string[] {
    return attempt("list", path, () => {
      try {
        return [...Deno.readDirSync(this.resolve(path))].map((item) => item.name).sort();
      } catch (thrown) {
        if (thrown instanceof Deno.errors.NotFound) return [];
        throw thrown;
      }
    });
  }

  exists(path: string): boolean {
    // Missing files are common, and an exception would cost more than this check.
    return existsSync(this.resolve(path));
  }

  remove(path: string): void {
    if (!this.exists(path)) return;
    attempt("remove", path, () => {
      try {
        this.system.remove(this.resolve(path), { recursive: true });
      } catch (thrown) {
        if (this.system.isInUse(thrown)) throw new FileInUseError("remove", path, thrown);
        if (!(thrown instanceof Deno.errors.NotFound)) throw thrown;
      }
    });
  }

  rename(from: string, to: string): void {
    attempt("rename", from, () => {
      try {
        this.system.rename(this.resolve(from), this.resolve(to));
      } catch (thrown) {
        throw this.system.isInUse(thrown) ? new FileInUseError("rename", from, thrown) : thrown;
      }
    });
  }

  syncDirectory(path: string): void {
    attempt("sync directory", path || this.root, () => {
      using directory = this.system.openDirectoryForSync(this.resolve(path));
      try {
        directory.syncSync();
      } catch (thrown) {
        this.ignoreUnsupportedSync(thrown);
      }
    }, "sync");
  }

  async syncDirectories(paths: readonly string[]): Promise<void> {
    await Promise.all(paths.map(async (path) => {
      const open = () => this.system.openDirectoryForSync(this.resolve(path));
      using directory = attempt("open directory", path, open);
      try {
        await directory.sync().catch((thrown) => this.ignoreUnsupportedSync(thrown));
      } catch (thrown) {
        throw failed("sync directory", path || this.root, thrown);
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
    return attempt("open", path, () => {
      const access = { read: true, write: mode !== "read", createNew: mode === "create" };
      try {
        const file = this.system.open(this.resolve(path), { ...access, mode: PRIVATE_FILE });
        return new DenoDiskFile(this, file, path, mode === "create");
      } catch (thrown) {
        throw this.system.isNotShared(thrown) ? new FileInUseError("open", path, thrown) : thrown;
      }
    });
  }

  /** @internal Explains the error of a file's sync if the file system has no syncs at all. */
  explainSync(thrown: unknown): unknown {
    if (!this.system.cannotSync(thrown)) return thrown;
    const advice = "Choose a directory on a local disk with --data";
    const message = `Cannot use data directory ${this.root}: ${NO_SYNC_REASON}. ${advice}`;
    return new TrilogError("disk_failed", message, { cause: thrown });
  }

  /**
   * Takes a kernel lock on a file. Only one process can hold it, and it is released when
   * the process ends for any reason.
   */
  lock(path: string): DiskLock {
    return attempt("lock", path, () => {
      privateFiles().createDirectory(dirname(this.resolve(path)));
      const access = { read: true, write: true, create: true };
      const file = this.system.open(this.resolve(path), { ...access, mode: PRIVATE_FILE });
      const pidPath = holderPidPath(this.resolve(path), this.system);
      if (!this.system.tryLock(file)) {
        const pid = readHolderPid(pidPath);
        file.close();
        const holder = pid === null ? "another process" : `process ${pid}`;
        const message = `Cannot use data directory ${this.root}: ${holder} has locked it`;
        throw new TrilogError("data_directory_locked", message);
      }
      writeHolderPid(pidPath, this.system.enforcesLocks ? null : file);
      // Closing the file releases the lock. The file is not removed, because a third process could
      // then lock a new file of the same name while a second one still has the old file open.
      return { release: () => file.close() };
    });
  }

  freeBytes(): number | null {
    try {
      const stats = statfsSync(this.root);
      // A file system without a fixed size, such as ramfs and some FUSE mounts, reports only zeros.
      return stats.blocks === 0 ? null : stats.bavail * stats.bsize;
    } catch {
      return null;
    }
  }
}

/**
 * Returns the id of the process that holds a lock file, or null if none does or it could not record
 * its id.
 */
export function lockHolder(path: string, system: FileSystem = fileSystem): number | null {
  let file;
  try {
    file = Deno.openSync(path);
  } catch {
    return null;
  }
  try {
    return file.tryLockSync(false) ? null : readHolderPid(holderPidPath(path, system));
  } finally {
    file.close();
  }
}

/** The holder's process id is in the lock file, or beside it where a locked file cannot be read. */
function holderPidPath(lockPath: string, system: FileSystem): string {
  return system.enforcesLocks ? `${lockPath}.pid` : lockPath;
}

/**
 * Records the process id, for use in messages. `lockFile` is the file at `path` if that is the locked
 * one, because some network file systems release a lock when a second handle is closed.
 */
function writeHolderPid(path: string, lockFile: Deno.FsFile | null): void {
  const bytes = new TextEncoder().encode(`${Deno.pid}\n`);
  try {
    if (lockFile === null) return Deno.writeFileSync(path, bytes, { mode: PRIVATE_FILE });
    lockFile.truncateSync(0);
    lockFile.writeSync(bytes);
  } catch {
    // The disk may be full, and the lock works without the process id.
  }
}

/** Returns the recorded process id, or null if there is none or it cannot be read. */
function readHolderPid(path: string): number | null {
  try {
    const pid = /^(\d+)\n/.exec(Deno.readTextFileSync(path))?.[1];
    return pid === undefined ? null : Number(pid);
  } catch {
    return null;
  }
}

class DenoDiskFile implements DiskFile {
  /** The operating system's file position. Tracking it saves a seek before each append. */
  private filePosition = 0;
  private length: number;

  constructor(
    private readonly disk: DenoDisk,
    private readonly file: Deno.FsFile,
    private readonly path: string,
    /**
     * A new file needs one full sync for its metadata. After that, `fdatasync` covers data and
     * length.
     */
    private isNew: boolean,
  ) {
    this.length = isNew ? 0 : this.seekEnd();
  }

  size(): number {
    return attempt("measure", this.path, () => this.seekEnd());
  }

  /**
   * Seeks to the end and returns the size. This is much cheaper than `statSync`, which matters when
   * opening thousands of logs.
   */
  private seekEnd(): number {
    return this.filePosition = this.file.seekSync(0, Deno.SeekMode.End);
  }

  readAt(position: number, into: Uint8Array): number {
    return attempt("read", this.path, () => {
      this.seek(position);
      let filled = 0;
      while (filled < into.length) {
        const count = this.file.readSync(into.subarray(filled));
        if (count === null || count === 0) break;
        filled += count;
        this.filePosition += count;
      }
      return filled;
    });
  }

  writeAt(position: number, bytes: Uint8Array): void {
    attempt("write", this.path, () => {
      try {
        this.seek(position);
        writeFully((part) => this.file.writeSync(part), bytes);
        this.filePosition = position + bytes.length;
        this.length = Math.max(this.length, this.filePosition);
      } catch (thrown) {
        this.filePosition = -1;
        if (hasCode(thrown, NO_SPACE)) this.rollBackWrite();
        throw thrown;
      }
    });
  }

  private rollBackWrite(): void {
    try {
      this.file.truncateSync(this.length);
    } catch (thrown) {
      throw failed("roll back a partial write to", this.path, thrown, " after the disk was full");
    }
  }

  truncate(size: number): void {
    attempt("truncate", this.path, () => this.file.truncateSync(size));
    this.length = size;
  }

  async sync(): Promise<void> {
    try {
      if (this.isNew) await this.file.sync();
      else await this.file.syncData();
      this.isNew = false;
    } catch (thrown) {
      const error = this.disk.explainSync(thrown);
      throw error instanceof TrilogError ? error : failed("sync", this.path, error);
    }
  }

  syncNow(): void {
    attempt("sync", this.path, () => {
      try {
        if (this.isNew) this.file.syncSync();
        else this.file.syncDataSync();
      } catch (thrown) {
        throw this.disk.explainSync(thrown);
      }
      this.isNew = false;
    }, "sync");
  }

  close(): void {
    attempt("close", this.path, () => this.file.close());
  }

  private seek(position: number): void {
    if (this.filePosition === position) return;
    this.file.seekSync(position, Deno.SeekMode.Start);
    this.filePosition = position;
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
    const isBusy = thrown instanceof Deno.errors.Busy;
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

function hasCode(thrown: unknown, codes: readonly unknown[]): boolean {
  return codes.includes((thrown as { code?: unknown } | null)?.code);
}
