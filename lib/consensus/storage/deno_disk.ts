/**
 * The real disk: the only file of the library that does file I/O. Every error of the operating
 * system becomes `disk_full` (ENOSPC, EDQUOT, and EMFILE, ENFILE where a file was to be opened:
 * nothing of the call is kept) or `disk_failed`.
 */

import { existsSync, statfsSync } from "node:fs";
import { dirname, join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { type Disk, type DiskFile, type DiskLock, NoDescriptorError } from "./disk.ts";

/** What is stored may be read by its owner only. */
const OWN_DIRECTORY = { recursive: true, mode: 0o700 } as const;
const OWN_FILE = 0o600;
const NO_SPACE = ["ENOSPC", "EDQUOT"];
const NO_DESCRIPTOR = ["EMFILE", "ENFILE"];
/** What file systems answer that have no sync of a directory. */
const UNSUPPORTED = ["EINVAL", "EBADF"];

/** A disk whose paths are relative to the directory `root`, which is made if it is missing. */
export class DenoDisk implements Disk {
  private isWarned = false;

  /**
   * `warn` is called once where a file system cannot sync directories, as some shared folders: after
   * a power failure new files may lack their names.
   */
  constructor(readonly root: string, private readonly warn: (reason: string) => void = () => {}) {
    attempt("create", root, () => {
      try {
        Deno.mkdirSync(root, OWN_DIRECTORY);
      } catch (thrown) {
        if (!(thrown instanceof Deno.errors.AlreadyExists)) throw thrown;
        const message = `Cannot use data directory ${root}: it is not a directory`;
        throw new TrilogError("invalid_argument", message, { cause: thrown });
      }
    });
  }

  private at(path: string): string {
    return join(this.root, path);
  }

  makeDirectory(path: string): void {
    attempt("create", path, () => Deno.mkdirSync(this.at(path), OWN_DIRECTORY));
  }

  list(path: string): string[] {
    return attempt("list", path, () => {
      try {
        return [...Deno.readDirSync(this.at(path))].map((item) => item.name).sort();
      } catch (thrown) {
        if (thrown instanceof Deno.errors.NotFound) return [];
        throw thrown;
      }
    });
  }

  exists(path: string): boolean {
    // A missing file is ordinary, and an exception of the runtime costs more than the look.
    return existsSync(this.at(path));
  }

  remove(path: string): void {
    if (!this.exists(path)) return;
    attempt("remove", path, () => {
      try {
        Deno.removeSync(this.at(path), { recursive: true });
      } catch (thrown) {
        if (!(thrown instanceof Deno.errors.NotFound)) throw thrown;
      }
    });
  }

  rename(from: string, to: string): void {
    attempt("rename", from, () => Deno.renameSync(this.at(from), this.at(to)));
  }

  syncDirectory(path: string): void {
    attempt("sync directory", path, () => {
      using directory = Deno.openSync(this.at(path));
      try {
        directory.syncSync();
      } catch (thrown) {
        this.tolerate(thrown);
      }
    }, "sync");
  }

  async syncDirectories(paths: readonly string[]): Promise<void> {
    await Promise.all(paths.map(async (path) => {
      using directory = attempt("open directory", path, () => Deno.openSync(this.at(path)));
      try {
        await directory.sync().catch((thrown) => this.tolerate(thrown));
      } catch (thrown) {
        throw failed("sync directory", path, thrown);
      }
    }));
  }

  /** Some file systems cannot sync directories. */
  private tolerate(thrown: unknown): void {
    if (!hasCode(thrown, UNSUPPORTED)) throw thrown;
    if (!this.isWarned) this.warn(messageOf(thrown));
    this.isWarned = true;
  }

  open(path: string, mode: "read" | "write" | "create"): DiskFile {
    return attempt("open", path, () => {
      const access = { read: true, write: mode !== "read", createNew: mode === "create" };
      const file = Deno.openSync(this.at(path), { ...access, mode: OWN_FILE });
      return new DenoDiskFile(file, path, mode === "create");
    });
  }

  /**
   * An advisory lock of the kernel on an open file: two processes never hold it at once, and it
   * is gone with the process, however that ends.
   */
  lock(path: string): DiskLock {
    return attempt("lock", path, () => {
      Deno.mkdirSync(dirname(this.at(path)), OWN_DIRECTORY);
      const access = { read: true, write: true, create: true };
      const file = Deno.openSync(this.at(path), { ...access, mode: OWN_FILE });
      if (!file.tryLockSync(true)) {
        const pid = notedHolder(file);
        file.close();
        const holder = pid === null ? "another process" : `process ${pid}`;
        const message = `Cannot use data directory ${this.root}: ${holder} has locked it`;
        throw new TrilogError("data_directory_locked", message);
      }
      noteHolder(file);
      // Closing releases the lock. The file stays: removing it would let a third process lock a
      // new file of the same name while a second one still waits on the old.
      return { release: () => file.close() };
    });
  }

  freeBytes(): number | null {
    try {
      const stats = statfsSync(this.root);
      return stats.bavail * stats.bsize;
    } catch {
      return null;
    }
  }
}

/** The process that holds a lock file now; null: none, or one that could not note its number. */
export function lockHolder(path: string): number | null {
  let file;
  try {
    file = Deno.openSync(path);
  } catch {
    return null;
  }
  try {
    return file.tryLockSync(false) ? null : notedHolder(file);
  } finally {
    file.close();
  }
}

/** Writes this process's number into a lock file, for messages; a full disk may prevent it. */
function noteHolder(file: Deno.FsFile): void {
  try {
    file.truncateSync(0);
    file.writeSync(new TextEncoder().encode(`${Deno.pid}\n`));
  } catch {
    // The lock holds without it.
  }
}

/** Null also where a locked file cannot be read, as on Windows. */
function notedHolder(file: Deno.FsFile): number | null {
  const bytes = new Uint8Array(16);
  try {
    const count = file.readSync(bytes) ?? 0;
    const pid = /^(\d+)\n/.exec(new TextDecoder().decode(bytes.subarray(0, count)))?.[1];
    return pid === undefined ? null : Number(pid);
  } catch {
    return null;
  }
}

class DenoDiskFile implements DiskFile {
  /** The operating system's position in the file: saves a seek before each append. */
  private cursor = 0;
  private length: number;

  constructor(
    private readonly file: Deno.FsFile,
    private readonly path: string,
    /** A new file needs its metadata synced once; later `fdatasync` covers data and length. */
    private isNew: boolean,
  ) {
    this.length = isNew ? 0 : this.seekEnd();
  }

  size(): number {
    return attempt("measure", this.path, () => this.seekEnd());
  }

  /** Costs a fraction of `statSync`, which counts where thousands of logs are opened. */
  private seekEnd(): number {
    return this.cursor = this.file.seekSync(0, Deno.SeekMode.End);
  }

  readAt(position: number, into: Uint8Array): number {
    return attempt("read", this.path, () => {
      this.seek(position);
      let filled = 0;
      while (filled < into.length) {
        const count = this.file.readSync(into.subarray(filled));
        if (count === null || count === 0) break;
        filled += count;
        this.cursor += count;
      }
      return filled;
    });
  }

  writeAt(position: number, bytes: Uint8Array): void {
    attempt("write", this.path, () => {
      try {
        this.seek(position);
        writeFully((part) => this.file.writeSync(part), bytes);
        this.cursor = position + bytes.length;
        this.length = Math.max(this.length, this.cursor);
      } catch (thrown) {
        this.cursor = -1;
        if (hasCode(thrown, NO_SPACE)) this.cutBack();
        throw thrown;
      }
    });
  }

  private cutBack(): void {
    try {
      this.file.truncateSync(this.length);
    } catch (thrown) {
      throw failed("cut back", this.path, thrown, " after the disk was full");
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
      throw failed("sync", this.path, thrown);
    }
  }

  syncNow(): void {
    attempt("sync", this.path, () => {
      if (this.isNew) this.file.syncSync();
      else this.file.syncDataSync();
      this.isNew = false;
    }, "sync");
  }

  close(): void {
    attempt("close", this.path, () => this.file.close());
  }

  private seek(position: number): void {
    if (this.cursor === position) return;
    this.file.seekSync(position, Deno.SeekMode.Start);
    this.cursor = position;
  }
}

/** Calls `write`, which may take only a part, until all of `bytes` is out. */
export function writeFully(write: (part: Uint8Array) => number, bytes: Uint8Array): void {
  let written = 0;
  while (written < bytes.length) {
    const count = write(written === 0 ? bytes : bytes.subarray(written));
    if (count <= 0) throw new Error("the operating system took no bytes");
    written += count;
  }
}

/**
 * Runs `operate` and translates what it throws. A failed sync is never `disk_full`, even where
 * the system says so: pages that it could not place are already lost.
 */
function attempt<T>(act: string, path: string, operate: () => T, kind?: "sync"): T {
  try {
    return operate();
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    // A file is busy where a sync in the background holds it: Deno gives the sync a descriptor of
    // its own as long as there are any.
    const isBusy = thrown instanceof Deno.errors.Busy;
    if (isBusy || hasCode(thrown, NO_DESCRIPTOR)) throw new NoDescriptorError(act, path, thrown);
    if (kind !== "sync" && hasCode(thrown, NO_SPACE)) {
      throw new TrilogError("disk_full", `Cannot ${act} ${path}: no space left`, { cause: thrown });
    }
    throw failed(act, path, thrown);
  }
}

function failed(act: string, path: string, cause: unknown, when = ""): TrilogError {
  const message = `Cannot ${act} ${path}: ${messageOf(cause)}${when}`;
  return new TrilogError("disk_failed", message, { cause });
}

/** What the operating system says, without its number and the path that the message names. */
function messageOf(thrown: unknown): string {
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  return text.replace(/ \(os error \d+\).*$/s, "");
}

function hasCode(thrown: unknown, codes: readonly unknown[]): boolean {
  return codes.includes((thrown as { code?: unknown } | null)?.code);
}
