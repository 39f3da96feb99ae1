/** A directory of a disk as a disk of its own: one process may have several data directories. */

import type { Disk, DiskFile, DiskLock } from "../../consensus/storage/disk.ts";
import { joinPath } from "../../consensus/storage/layout.ts";

export class SubDisk implements Disk {
  /** `root`: "" for the whole disk. */
  constructor(private readonly disk: Disk, private readonly root: string) {}

  /** A path of this disk as the whole one names it. */
  at(path: string): string {
    return path === "" ? this.root : joinPath(this.root, path);
  }

  makeDirectory(path: string): void {
    this.disk.makeDirectory(this.at(path));
  }

  list(path: string): string[] {
    return this.disk.list(this.at(path));
  }

  exists(path: string): boolean {
    return this.disk.exists(this.at(path));
  }

  remove(path: string): void {
    this.disk.remove(this.at(path));
  }

  rename(from: string, to: string): void {
    this.disk.rename(this.at(from), this.at(to));
  }

  syncDirectory(path: string): void {
    this.disk.syncDirectory(this.at(path));
  }

  syncDirectories(paths: readonly string[]): Promise<void> {
    return this.disk.syncDirectories(paths.map((path) => this.at(path)));
  }

  open(path: string, mode: "read" | "write" | "create"): DiskFile {
    return this.disk.open(this.at(path), mode);
  }

  lock(path: string): DiskLock {
    return this.disk.lock(this.at(path));
  }

  freeBytes(): number | null {
    return this.disk.freeBytes();
  }
}
