/**
 * The disk as trilog needs it. `deno_disk.ts` is the real one, `lib/tools/sim/disk.ts` loses, tears and
 * rots on purpose. Calls are synchronous where the machine is faster that way (a 4 KiB write takes
 * 14 us, an asynchronous one 96 us); only `sync` may be waited for.
 *
 * Paths are relative to the disk's root, `/` between parts. Every failure is a `TrilogError`:
 * `disk_full` (nothing of that call is kept), of which {@link NoDescriptorError} is one, or
 * `disk_failed` for anything else that cannot be carried on from.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";

export interface Disk {
  /** Creates a directory and its parents; no error where it exists. Syncs nothing. */
  makeDirectory(path: string): void;
  /** Names in a directory, sorted; an empty list where there is none. */
  list(path: string): string[];
  exists(path: string): boolean;
  /** Removes one file, or a directory with all it holds; no error where there is none. */
  remove(path: string): void;
  /** Replaces `to` atomically. Durable after `syncDirectory` of both directories. */
  rename(from: string, to: string): void;
  /** Makes creations, renames and removals in a directory durable. */
  syncDirectory(path: string): void;
  /** The same for several at a time, in the background. */
  syncDirectories(paths: readonly string[]): Promise<void>;
  /** Opens for reading and writing. `create`: make it, and fail where it exists. */
  open(path: string, mode: "read" | "write" | "create"): DiskFile;
  /** Takes the exclusive lock file `path`, or throws `data_directory_locked`. */
  lock(path: string): DiskLock;
  /** Bytes free for writing, or null where the system does not say. */
  freeBytes(): number | null;
}

export interface DiskFile {
  size(): number;
  /** Fills `into` from `position`; returns the bytes read, fewer only at the end of the file. */
  readAt(position: number, into: Uint8Array): number;
  /**
   * Writes all of `bytes` at `position`, looping over short writes. On `disk_full` the file is
   * cut back to the length it had, so that no partial record stays.
   */
  writeAt(position: number, bytes: Uint8Array): void;
  truncate(size: number): void;
  /** Resolves when all writes made before the call are durable. A failure is `disk_failed`. */
  sync(): Promise<void>;
  /** The same while the caller waits: quicker when nothing else is to be done. */
  syncNow(): void;
  close(): void;
}

/** The part of a file that is enough to read it. */
export type ReadableFile = Pick<DiskFile, "size" | "readAt">;

export interface DiskLock {
  release(): void;
}

/** Opens a file for as long as `use` runs. `either`: for writing, made where it is missing. */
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

export function isDiskFull(thrown: unknown): thrown is TrilogError {
  return thrown instanceof TrilogError && thrown.code === "disk_full";
}

/** What `change` returns; where it found no room or no descriptor, what `otherwise` does. */
export function unlessFull<T, U>(change: () => T, otherwise: (error: TrilogError) => U): T | U {
  try {
    return change();
  } catch (thrown) {
    if (!isDiskFull(thrown)) throw thrown;
    return otherwise(thrown);
  }
}

/** Whether a change found room on the disk, or a sync a descriptor. */
export function fits(change: () => unknown): boolean {
  return unlessFull(change, refused) !== REFUSED;
}
const REFUSED = Symbol("no room");
const refused = () => REFUSED;

/**
 * The process may open no more files. It passes as a full disk does: nothing of the call is kept,
 * and the same call may succeed later.
 */
export class NoDescriptorError extends TrilogError {
  constructor(act: string, path: string, cause: unknown) {
    const state = "the process has no file descriptor left (see ulimit -n)";
    super("disk_full", `Cannot ${act} ${path}: ${state}`, { cause });
  }
}

/**
 * A sync of a file has failed that no caller waited for: what was written to it may be lost. That is
 * no rot of the file, and the process must not go on with it.
 */
export class FailedSyncError extends TrilogError {
  constructor(cause: unknown) {
    super("disk_failed", toTrilogError(cause).message, { cause });
  }
}
