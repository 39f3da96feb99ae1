/**
 * A machine's disk as one process sees it. A process that is dead does nothing to it any more,
 * whatever of its code still unwinds; and a process may be made to die right after any of its disk
 * operations, before it learns that the operation was done.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Disk, DiskFile } from "../../consensus/storage/disk.ts";
import type { SimProcess } from "./process.ts";

export const DISK_OPERATIONS = [
  "create",
  "make_directory",
  "remove",
  "rename",
  "sync",
  "sync_directory",
  "truncate",
  "write",
] as const;

/** What a process does to its disk. */
export type DiskOperation = typeof DISK_OPERATIONS[number];

/** Called after each operation that was carried out; it may end the process. */
export type OperationHook = (operation: DiskOperation, path: string) => void;

/** What a process is about to do: also open a file that is there, or sync one in the background. */
export type DiskAttempt = DiskOperation | "open" | "sync_later";

/** Called before each attempt; it may end the process, or throw what the operation fails with. */
export type AttemptHook = (attempt: DiskAttempt, path: string) => void;

/** The code of a dead process still wanted something from the disk. */
export class DeadProcess extends TrilogError {
  constructor(path: string) {
    super("disk_failed", `Cannot use ${path}: the process is dead`);
  }
}

export function processDisk(
  disk: Disk,
  process: SimProcess,
  done: OperationHook,
  begins: AttemptHook = () => {},
): Disk {
  const check = (path: string) => {
    if (!process.alive) throw new DeadProcess(path);
  };
  const attempt: AttemptHook = (operation, path) => {
    check(path);
    begins(operation, path);
    check(path);
  };
  const finished: OperationHook = (operation, path) => {
    done(operation, path);
    check(path);
  };
  const read = <T>(path: string, act: () => T): T => {
    check(path);
    return act();
  };
  const change = (operation: DiskOperation, path: string, act: () => void) => {
    attempt(operation, path);
    act();
    finished(operation, path);
  };
  const watched = (path: string, file: DiskFile): DiskFile => ({
    size: () => read(path, () => file.size()),
    readAt: (position, into) => read(path, () => file.readAt(position, into)),
    writeAt: (position, bytes) => change("write", path, () => file.writeAt(position, bytes)),
    truncate: (size) => change("truncate", path, () => file.truncate(size)),
    async sync() {
      attempt("sync_later", path);
      await file.sync();
      finished("sync", path);
    },
    syncNow: () => change("sync", path, () => file.syncNow()),
    close: () => file.close(),
  });
  return {
    makeDirectory: (path) => change("make_directory", path, () => disk.makeDirectory(path)),
    list: (path) => read(path, () => disk.list(path)),
    exists: (path) => read(path, () => disk.exists(path)),
    remove: (path) => change("remove", path, () => disk.remove(path)),
    rename: (from, to) => change("rename", to, () => disk.rename(from, to)),
    syncDirectory: (path) => change("sync_directory", path, () => disk.syncDirectory(path)),
    async syncDirectories(paths) {
      for (const path of paths) attempt("sync_later", path);
      await disk.syncDirectories(paths);
      for (const path of paths) finished("sync_directory", path);
    },
    open(path, mode) {
      attempt(mode === "create" ? "create" : "open", path);
      const file = watched(path, disk.open(path, mode));
      if (mode === "create") finished("create", path);
      return file;
    },
    lock: (path) => read(path, () => disk.lock(path)),
    freeBytes: () => disk.freeBytes(),
  };
}
