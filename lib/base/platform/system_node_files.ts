/** This module implements the file operations of a disk under Node.js. */

import fs from "node:fs";
import process from "node:process";
import { FilesInUse } from "./files_in_use.ts";
import {
  blockThread,
  hasCode,
  PRIVATE_DIRECTORY,
  PRIVATE_FILE,
  type RuntimeFile,
  type RuntimeFiles,
} from "./runtime_files.ts";
import { openLocked } from "./system_node_locks.ts";
import type { SyncThread } from "./system_sync_thread.ts";

const OPEN_FLAGS = { read: "r", write: "r+", create: "wx+" } as const;
/** These are libuv's names for the errors that deno_file_system.ts lists by number. */
const IN_USE = ["EPERM", "EBUSY", "ENOTEMPTY"];
const NO_SYNC = ["EINVAL", "ENOTTY", "ENOSYS", "ENOTSUP", "EISDIR"];

export function nodeFiles(thread: SyncThread): RuntimeFiles {
  const isWindows = process.platform === "win32";
  const isInUse = (thrown: unknown) => isWindows && hasCode(thrown, IN_USE);
  const isNotShared = (thrown: unknown) => isWindows && hasCode(thrown, ["EBUSY"]);
  const filesInUse = new FilesInUse();
  const retry = <T>(isInUse: (thrown: unknown) => boolean, path: string, operation: () => T) =>
    filesInUse.retry({ isInUse, block: blockThread }, path, operation);
  const open = (path: string, flags: string) =>
    new NodeFile(fs.openSync(path, flags, PRIVATE_FILE), thread);
  return {
    pid: process.pid,
    enforcesLocks: isWindows,
    createDirectory: (path) => fs.mkdirSync(path, { recursive: true, mode: PRIVATE_DIRECTORY }),
    list: (path) => fs.readdirSync(path),
    inodeOf: (path) => fs.statSync(path).ino,
    remove: (path) => retry(isInUse, path, () => fs.rmSync(path, { recursive: true, force: true })),
    rename: (from, to) => retry(isInUse, from, () => fs.renameSync(from, to)),
    open: (path, mode) => retry(isNotShared, path, () => open(path, OPEN_FLAGS[mode])),
    // Windows syncs only a handle with write access, which others refuse for a directory.
    openDirectory: (path) => open(path, isWindows ? "r+" : "r"),
    openLocked(path) {
      const descriptor = openLocked(path);
      return descriptor === null ? null : new NodeFile(descriptor, thread);
    },
    mayMeasureSpace: () => true,
    blockBytesOf: (directory) => (fs.statfsSync(directory) as { frsize?: number }).frsize || null,
    isInUse,
    isNotShared,
    isDenied: (thrown) => hasCode(thrown, ["EACCES", "EPERM"]),
    cannotSync: (thrown) => hasCode(thrown, NO_SYNC),
    cannotSyncDirectory: (thrown) => hasCode(thrown, [...NO_SYNC, "EBADF"]),
  };
}

/** Descriptor numbers are reused, so none may be used after `close` or be closed during a sync. */
class NodeFile implements RuntimeFile {
  private syncs = 0;
  private isClosed = false;

  constructor(private readonly number: number, private readonly thread: SyncThread) {}

  private get descriptor(): number {
    if (this.isClosed) throw new Error("the file is closed");
    return this.number;
  }

  size(): number {
    return fs.fstatSync(this.descriptor).size;
  }

  inode(): number {
    return fs.fstatSync(this.descriptor).ino;
  }

  read(position: number, into: Uint8Array): number {
    return fs.readSync(this.descriptor, into, 0, into.length, position);
  }

  write(position: number, bytes: Uint8Array): number {
    return fs.writeSync(this.descriptor, bytes, 0, bytes.length, position);
  }

  truncate(size: number): void {
    fs.ftruncateSync(this.descriptor, size);
  }

  async sync(withMetadata: boolean): Promise<void> {
    const { descriptor } = this;
    this.syncs += 1;
    try {
      await this.thread.sync(descriptor, withMetadata);
    } finally {
      this.syncs -= 1;
      if (this.isClosed && this.syncs === 0) fs.closeSync(descriptor);
    }
  }

  syncNow(withMetadata: boolean): void {
    if (withMetadata) fs.fsyncSync(this.descriptor);
    else fs.fdatasyncSync(this.descriptor);
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    if (this.syncs === 0) fs.closeSync(this.number);
  }
}
