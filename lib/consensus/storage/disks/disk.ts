/**
 * This module defines the disk interface. `system_file_disk.ts` implements it on real files, and
 * `lib/verify/sim/disk/disk.ts` simulates lost writes, torn writes and corruption. Most calls are
 * synchronous because that is faster (a 4 KiB write takes 14 us, or 96 us asynchronously). Only
 * syncs can be asynchronous.
 *
 * Paths are relative to the disk's root and use `/` as the separator. Every failure is a
 * `TrilogError`. `disk_full`, which includes {@link NoDescriptorError} and {@link FileInUseError},
 * means that the call had no effect. `disk_failed` is any other failure, after which the caller
 * cannot continue.
 */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";

/** A value that is equal for an open file and for the path that names it. */
export type Inode = number | object;

export interface Disk {
  /** Creates a directory and its parents, unless they exist. Nothing is synced. */
  makeDirectory(path: string): void;
  /** Returns the sorted names in a directory, or an empty list if it does not exist. */
  list(path: string): string[];
  exists(path: string): boolean;
  /** Returns null if there is no such file. */
  inodeOf(path: string): Inode | null;
  /** Removes a file, or a directory with its contents. A missing path is not an error. */
  remove(path: string): void;
  /** Atomically replaces `to`. The rename is durable after `syncDirectory` on both directories. */
  rename(from: string, to: string): void;
  /** Makes creations, renames and removals in a directory durable. */
  syncDirectory(path: string): void;
  /** Syncs several directories concurrently in the background. */
  syncDirectories(paths: readonly string[]): Promise<void>;
  /** Opens a file. The mode `create` creates it and fails if it already exists. */
  open(path: string, mode: "read" | "write" | "create"): DiskFile;
  /** Takes the exclusive lock file `path`, or throws `data_directory_locked`. */
  lock(path: string): DiskLock;
  /** Returns the free space in bytes, or null if the system does not report it. */
  freeBytes(): number | null;
  /** Returns the spare file that all logs on this disk share (spare_disk.ts), if there is one. */
  sharedSpare?(): SharedSpare | null;
}

export interface SharedSpare {
  readonly sizeBytes: number;
  readonly isSpent: boolean;
}

export interface DiskFile {
  size(): number;
  inode(): Inode;
  /**
   * Fills `into` from `position` and returns the number of bytes read, which is lower only at the
   * end of the file.
   */
  readAt(position: number, into: Uint8Array): number;
  /**
   * Writes all of `bytes` at `position`, continuing after short writes. On `disk_full`, the file is
   * truncated to its previous length, so that no partial record remains.
   */
  writeAt(position: number, bytes: Uint8Array): void;
  /**
   * Like `writeAt` at the end of the file, but the bytes may stay in a write buffer of this process
   * (write_buffers.ts). Reads and syncs cover them as usual. Only journaled segments have this
   * method.
   */
  appendBuffered?(position: number, bytes: Uint8Array): void;
  /** Writes the buffered bytes to the file, where other processes can read them. */
  flushBuffer?(): void;
  /** Syncs the bytes that are durable only in the journal. Only journaled segments have this method. */
  releaseJournal?(): Promise<void>;
  /**
   * Rewrites the bytes of this segment's log that differ from their copies in the journal, and returns
   * whether there were any. Only journaled segments have this method.
   */
  restoreFromJournal?(): boolean;
  truncate(size: number): void;
  /** Resolves when all writes made before the call are durable. A failure is `disk_failed`. */
  sync(): Promise<void>;
  /** Blocks the process until all writes are durable, so it suits only rare operations. */
  syncNow(): void;
  close(): void;
}

/** The part of a file that is enough to read it. */
export type ReadableFile = Pick<DiskFile, "size" | "readAt">;

export interface DiskLock {
  release(): void;
}

/**
 * Opens a file for the duration of `use`. The mode `either` opens it for writing and creates it if
 * it is missing.
 */
export function withFile<T>(
  disk: Disk,
  path: string,
  mode: "read" | "write" | "create" | "either",
  use: (file: DiskFile) => T,
): T {
  const file = disk.open(path, mode !== "either" ? mode : disk.exists(path) ? "write" : "create");
  try {
    return use(file);
  } finally {
    file.close();
  }
}

/** Returns whether `path` still names an open file, which another program may have deleted or replaced. */
export function isInPlace(disk: Disk, path: string, file: DiskFile): boolean {
  const inode = disk.inodeOf(path);
  // The file cannot be asked while no descriptor is free.
  return inode !== null && unlessFull(() => file.inode(), () => inode) === inode;
}

export function isDiskFull(thrown: unknown): thrown is TrilogError {
  return thrown instanceof TrilogError && thrown.code === "disk_full";
}

/** Whether freeing space would help, which it does not for the other causes of `disk_full`. */
export function lacksSpace(thrown: unknown): boolean {
  return isDiskFull(thrown) &&
    !(thrown instanceof NoDescriptorError || thrown instanceof FileInUseError);
}

/** Says why a call failed with `disk_full`, in words that can follow "because". */
export function causeOfRefusal(error: TrilogError): string {
  return lacksSpace(error) ? "the disk is full" : `a file is unavailable. ${error.message}`;
}

/** Returns the result of `change`, or of `otherwise` if disk space or file descriptors ran out. */
export function unlessFull<T, U>(change: () => T, otherwise: (error: TrilogError) => U): T | U {
  try {
    return change();
  } catch (thrown) {
    if (!isDiskFull(thrown)) throw thrown;
    return otherwise(thrown);
  }
}

/** Runs `change` and returns false if disk space or file descriptors ran out. */
export function tryWrite(change: () => unknown): boolean {
  return unlessFull(change, refused) !== REFUSED;
}
const REFUSED = Symbol("disk full");
const refused = () => REFUSED;

/**
 * The process cannot open more files. This is treated like a full disk, because the call had no
 * effect and may succeed later.
 */
export class NoDescriptorError extends TrilogError {
  constructor(operation: string, path: string, cause: unknown) {
    const reason = "the process has no file descriptor left (see ulimit -n)";
    super("disk_full", `Cannot ${operation} ${path}: ${reason}`, { cause });
  }
}

/**
 * Windows refuses the call because a file is open, even after a wait. This too is treated like a
 * full disk, although the removal of a directory may have taken some of its files.
 */
export class FileInUseError extends TrilogError {
  constructor(operation: string, path: string, cause: unknown) {
    const reason = "another program has it open, or access is denied. " +
      "Exclude the data directory from virus scanners, indexers and file synchronization";
    super("disk_full", `Cannot ${operation} ${path}: ${reason}`, { cause });
  }
}

/** Returns the result of `change`, or of `otherwise` if a file is in use. */
export function unlessInUse<T, U>(change: () => T, otherwise: (error: FileInUseError) => U): T | U {
  try {
    return change();
  } catch (thrown) {
    if (!(thrown instanceof FileInUseError)) throw thrown;
    return otherwise(thrown);
  }
}

/**
 * A background sync that no caller was waiting for has failed, so written data may be lost. This is
 * not reported as corruption, and the process must not continue to use the file.
 */
export class FailedSyncError extends TrilogError {
  constructor(cause: unknown) {
    super("disk_failed", toTrilogError(cause).message, { cause });
  }
}
