/**
 * This module provides base classes for wrapping a disk or a file. By default they forward every
 * call.
 */

import type { Disk, DiskFile, DiskLock, Inode, SharedSpare } from "./disk.ts";

export class DiskLayer implements Disk {
  constructor(protected readonly disk: Disk) {}

  makeDirectory(path: string): void {
    this.disk.makeDirectory(path);
  }

  list(path: string): string[] {
    return this.disk.list(path);
  }

  exists(path: string): boolean {
    return this.disk.exists(path);
  }

  inodeOf(path: string): Inode | null {
    return this.disk.inodeOf(path);
  }

  remove(path: string): void {
    this.disk.remove(path);
  }

  rename(from: string, to: string): void {
    this.disk.rename(from, to);
  }

  syncDirectory(path: string): void {
    this.disk.syncDirectory(path);
  }

  syncDirectories(paths: readonly string[]): Promise<void> {
    return this.disk.syncDirectories(paths);
  }

  open(path: string, mode: "read" | "write" | "create"): DiskFile {
    return this.disk.open(path, mode);
  }

  lock(path: string): DiskLock {
    return this.disk.lock(path);
  }

  freeBytes(): number | null {
    return this.disk.freeBytes();
  }

  sharedSpare(): SharedSpare | null {
    return this.disk.sharedSpare?.() ?? null;
  }
}

export class FileLayer implements DiskFile {
  constructor(protected readonly file: DiskFile) {}

  size(): number {
    return this.file.size();
  }

  inode(): Inode {
    return this.file.inode();
  }

  readAt(position: number, into: Uint8Array): number {
    return this.file.readAt(position, into);
  }

  writeAt(position: number, bytes: Uint8Array): void {
    this.file.writeAt(position, bytes);
  }

  truncate(size: number): void {
    this.file.truncate(size);
  }

  sync(): Promise<void> {
    return this.file.sync();
  }

  syncNow(): void {
    this.file.syncNow();
  }

  close(): void {
    this.file.close();
  }
}

/** Whether `path` is `directory` or lies below it. */
export function isUnder(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`);
}
