/** This module implements the file operations of a disk with Deno's own API. */

import { blockBytesOf } from "./deno_block_size.ts";
import { type FileSystem, fileSystem } from "./deno_file_system.ts";
import { privateFiles } from "./deno_private_files.ts";
import {
  PRIVATE_DIRECTORY,
  PRIVATE_FILE,
  type RuntimeFile,
  type RuntimeFiles,
} from "./runtime_files.ts";

export function denoFiles(system: FileSystem = fileSystem): RuntimeFiles {
  const open = (path: string, access: Deno.OpenOptions) =>
    system.open(path, { read: true, ...access, mode: PRIVATE_FILE });
  return {
    pid: Deno.pid,
    enforcesLocks: system.enforcesLocks,
    createDirectory: (path) => privateFiles().createDirectory(path),
    list: (path) => [...Deno.readDirSync(path)].map(({ name }) => name),
    inodeOf: (path) => Deno.statSync(path).ino ?? 0,
    remove: (path) => system.remove(path, { recursive: true }),
    rename: (from, to) => system.rename(from, to),
    open: (path, mode) =>
      new DenoFile(open(path, { write: mode !== "read", createNew: mode === "create" })),
    openDirectory: (path) => new DenoFile(system.openDirectoryForSync(path)),
    openLocked(path) {
      const file = open(path, { write: true, create: true });
      let isLocked = false;
      try {
        isLocked = system.tryLock(file);
      } finally {
        if (!isLocked) file.close();
      }
      return isLocked ? new DenoFile(file) : null;
    },
    mayMeasureSpace: () => true,
    blockBytesOf,
    isInUse: (thrown) => system.isInUse(thrown),
    isNotShared: (thrown) => system.isNotShared(thrown),
    isDenied: (thrown) =>
      thrown instanceof Deno.errors.PermissionDenied || thrown instanceof Deno.errors.NotCapable,
    cannotSync: (thrown) => system.cannotSync(thrown),
    cannotSyncDirectory: (thrown) => system.cannotSyncDirectory(thrown),
  };
}

/**
 * Returns operations that never ask for a permission other than to read and write. Without `sys`, the
 * free space is unknown. Without `ffi`, a directory on Windows inherits its parent's access list.
 */
export function denoFilesForLibrary(): RuntimeFiles {
  const isGranted = (permission: Deno.PermissionDescriptor) =>
    Deno.permissions.querySync(permission).state === "granted";
  const files = denoFiles();
  return {
    ...files,
    mayMeasureSpace: () => isGranted({ name: "sys", kind: "statfs" }),
    createDirectory(path) {
      if (isGranted({ name: "ffi" })) files.createDirectory(path);
      else Deno.mkdirSync(path, { recursive: true, mode: PRIVATE_DIRECTORY });
    },
  };
}

const UNKNOWN_POSITION = -1;

class DenoFile implements RuntimeFile {
  /** The operating system's file position. Tracking it saves a seek before each append. */
  private position = 0;

  constructor(private readonly file: Deno.FsFile) {}

  /** A seek is much cheaper than `statSync`, which matters when opening thousands of logs. */
  size(): number {
    return this.position = this.file.seekSync(0, Deno.SeekMode.End);
  }

  inode(): number {
    return this.file.statSync().ino ?? 0;
  }

  read(position: number, into: Uint8Array): number {
    this.beginAt(position);
    const count = this.file.readSync(into) ?? 0;
    this.position = position + count;
    return count;
  }

  write(position: number, bytes: Uint8Array): number {
    this.beginAt(position);
    const count = this.file.writeSync(bytes);
    this.position = position + count;
    return count;
  }

  truncate(size: number): void {
    this.file.truncateSync(size);
  }

  sync(withMetadata: boolean): Promise<void> {
    return withMetadata ? this.file.sync() : this.file.syncData();
  }

  syncNow(withMetadata: boolean): void {
    if (withMetadata) this.file.syncSync();
    else this.file.syncDataSync();
  }

  close(): void {
    this.file.close();
  }

  /** The position is unknown until the transfer has succeeded. */
  private beginAt(position: number): void {
    if (this.position !== position) this.file.seekSync(position, Deno.SeekMode.Start);
    this.position = UNKNOWN_POSITION;
  }
}
