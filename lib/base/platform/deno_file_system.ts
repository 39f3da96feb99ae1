/**
 * This module performs the file operations whose rules differ between systems. "Windows" in
 * lib/consensus/storage/DESIGN.md gives the rules and their sources. Errors are those of the system.
 */

import { OS, type Os } from "./deno_os.ts";
import { FilesInUse, type InUseRules } from "./files_in_use.ts";
import { blockThread, LOCK_ATTEMPTS, LOCK_RETRY_MS, NO_SYNC_REASON } from "./runtime_files.ts";

const ACCESS_DENIED = 5;
const SHARING_VIOLATION = 32;
const LOCK_VIOLATION = 33;
const DIRECTORY_NOT_EMPTY = 145;
const DELETE_PENDING = 303;
/** Windows denies access also to a directory with an open file, and to a file being deleted. */
const IN_USE = [ACCESS_DENIED, SHARING_VIOLATION, DIRECTORY_NOT_EMPTY, DELETE_PENDING];

/**
 * The errors of a file system that has no sync, by number, because Deno names only some. They are
 * EINVAL, ENOTTY, ENOSYS and ENOTSUP, and on Windows "incorrect function" and "not supported".
 */
const NO_SYNC: Readonly<Partial<Record<Os, readonly number[]>>> = {
  linux: [22, 25, 38, 95],
  darwin: [22, 25, 78, 45, 102],
  windows: [1, 50],
};

export class FileSystem implements InUseRules {
  /** Whether a lock keeps every other handle from reading the file, even in the same process. */
  readonly enforcesLocks: boolean;
  /** Windows syncs only a handle with write access, which others refuse for a directory. */
  private readonly directoryAccess: Deno.OpenOptions;
  private readonly filesInUse = new FilesInUse();

  constructor(private readonly os: Os) {
    this.enforcesLocks = os === "windows";
    this.directoryAccess = { read: true, write: os === "windows" };
  }

  isInUse(thrown: unknown): boolean {
    return this.os === "windows" && IN_USE.includes(errorNumber(thrown));
  }

  /** Whether an open failed because another program does not share the file. */
  isNotShared(thrown: unknown): boolean {
    return this.os === "windows" &&
      [SHARING_VIOLATION, LOCK_VIOLATION].includes(errorNumber(thrown));
  }

  /** Whether a sync failed because the file system has none, as with an SMB share on a Mac. */
  cannotSync(thrown: unknown): boolean {
    return NO_SYNC[this.os]?.includes(errorNumber(thrown)) ?? false;
  }

  /** Some shared folders sync files, but refuse the handle of a directory. */
  cannotSyncDirectory(thrown: unknown): boolean {
    const code = (thrown as { code?: unknown } | null)?.code;
    return code === "EINVAL" || code === "EBADF" || this.cannotSync(thrown);
  }

  block(durationMs: number): void {
    blockThread(durationMs);
  }

  open(path: string, options: Deno.OpenOptions): Deno.FsFile {
    if (this.os !== "windows") return Deno.openSync(path, options);
    const rules = { isInUse: this.isNotShared.bind(this), block: this.block.bind(this) };
    return this.filesInUse.retry(rules, path, () => Deno.openSync(path, options));
  }

  openDirectoryForSync(path: string): Deno.FsFile {
    return Deno.openSync(path, this.directoryAccess);
  }

  rename(from: string, to: string, waitMs?: number): void {
    this.filesInUse.retry(this, from, () => Deno.renameSync(from, to), waitMs);
  }

  /** Removes a file, or with `recursive` a directory, of which a failure may leave a part. */
  remove(path: string, options: Deno.RemoveOptions = {}): void {
    this.filesInUse.retry(this, path, () => Deno.removeSync(path, options));
  }

  /** Syncs a file. If its file system has no sync, the error says so and gives this advice. */
  sync(file: Deno.FsFile, advice: string): void {
    try {
      file.syncSync();
    } catch (thrown) {
      if (!this.cannotSync(thrown)) throw thrown;
      throw new Error(`${NO_SYNC_REASON}. ${advice}`, { cause: thrown });
    }
  }

  /** Makes the names in a directory durable, if its file system can. */
  syncDirectoryIfSupported(path: string): void {
    let directory;
    try {
      directory = this.openDirectoryForSync(path);
      directory.syncSync();
    } catch (thrown) {
      // A user may be allowed to create files in a directory, but not to open it.
      const isDenied = thrown instanceof Deno.errors.PermissionDenied || this.isNotShared(thrown);
      if (!isDenied && !this.cannotSyncDirectory(thrown)) throw thrown;
    } finally {
      directory?.close();
    }
  }

  /**
   * Takes an exclusive lock, or returns false if another process holds one. Windows releases the
   * locks of a killed process only some time after its end, so it gets a moment for that.
   */
  tryLock(file: Deno.FsFile): boolean {
    for (let attempt = 0; this.os === "windows" && attempt < LOCK_ATTEMPTS; attempt += 1) {
      if (file.tryLockSync(true)) return true;
      this.block(LOCK_RETRY_MS);
    }
    return file.tryLockSync(true);
  }
}

export const fileSystem: FileSystem = new FileSystem(OS);

function errorNumber(thrown: unknown): number {
  return Number(thrown instanceof Error ? /\(os error (\d+)\)/.exec(thrown.message)?.[1] : NaN);
}
