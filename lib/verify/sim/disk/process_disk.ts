/**
 * This module wraps a machine's disk for one process. A dead process can no longer access the disk,
 * even while its code is still unwinding. A hook can kill the process right after any disk
 * operation, before the call returns.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Disk, DiskFile } from "../../../consensus/storage/disks/disk.ts";
import type { SimProcess } from "../process.ts";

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

/** An operation that changes the disk. */
export type DiskOperation = typeof DISK_OPERATIONS[number];

/** Called after each completed operation. It may kill the process. */
export type OperationHook = (operation: DiskOperation, path: string) => void;

/**
 * An operation that is about to start. This also includes opening an existing file and starting an
 * asynchronous sync.
 */
export type DiskAttempt = DiskOperation | "open" | "sync_later";

/** Called before each operation. It may kill the process, or throw to make the operation fail. */
export type AttemptHook = (attempt: DiskAttempt, path: string) => void;

/** The error for a disk access by the code of a dead process. */
export class DeadProcess extends TrilogError {
  constructor(path: string) {
    super("disk_failed", `Cannot use ${path}: the process is dead`);
  }
}

export function processDisk(
  disk: Disk,
  process: SimProcess,
  onOperation: OperationHook,
  beforeOperation: AttemptHook = () => {},
): Disk {
  const check = (path: string) => {
    if (!process.alive) throw new DeadProcess(path);
  };
  const attempt: AttemptHook = (operation, path) => {
    check(path);
    beforeOperation(operation, path);
    check(path);
  };
  const finished: OperationHook = (operation, path) => {
    onOperation(operation, path);
    check(path);
  };
  const read = <T>(path: string, action: () => T): T => {
    check(path);
    return action();
  };
  const change = (operation: DiskOperation, path: string, action: () => void) => {
    attempt(operation, path);
    action();
    finished(operation, path);
  };
  const wrapFile = (path: string, file: DiskFile): DiskFile => ({
    size: () => read(path, () => file.size()),
    inode: () => file.inode(),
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
    inodeOf: (path) => disk.inodeOf(path),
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
      const file = wrapFile(path, disk.open(path, mode));
      if (mode === "create") finished("create", path);
      return file;
    },
    lock: (path) => read(path, () => disk.lock(path)),
    freeBytes: () => disk.freeBytes(),
  };
}
