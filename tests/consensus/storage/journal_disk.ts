/**
 * This helper provides an in-memory disk that records all changes, so that a test can compute its
 * possible content after a crash at any point. It can also fail on demand.
 */

import { TrilogError } from "../../../lib/base/errors.ts";
import type { Prng } from "../../../lib/base/prng.ts";
import type { Disk, DiskFile, DiskLock } from "../../../lib/consensus/storage/disks/disk.ts";

/** The content of a disk, by path. */
export type Image = ReadonlyMap<string, Uint8Array>;

interface FileNode {
  bytes: Uint8Array;
}

type Change =
  /** The change is durable once `directory` is synced. */
  | { kind: "name"; directory: string; path: string; node: FileNode | null }
  | { kind: "write"; node: FileNode; position: number; bytes: Uint8Array }
  | { kind: "truncate"; node: FileNode; size: number }
  | { kind: "sync"; node: FileNode }
  | { kind: "sync_directory"; path: string };

/** What a crash does to unsynced changes. */
export type CrashMode =
  /** All of them survive, as when only the process dies. */
  | { readonly kind: "kept" }
  | { readonly kind: "lost" }
  /** The last write is truncated after `bytes` bytes, and everything else survives. */
  | { readonly kind: "torn"; readonly bytes: number }
  /** Each 64-byte sector of a write, and each name, survives or is lost at random. */
  | { readonly kind: "shuffled"; readonly random: Prng };

const SECTOR_BYTES = 64;

export class JournalDisk implements Disk {
  private readonly initial: { readonly path: string; readonly node: FileNode; bytes: Uint8Array }[];
  private readonly changes: Change[] = [];
  private readonly names = new Map<string, FileNode>();
  private readonly locks = new Set<string>();
  /** The maximum total size of all files. */
  capacityBytes = Infinity;
  /** Syncs fail while this is set. */
  failSyncs = false;
  /** Reads fail while this is set. */
  failReads = false;
  /** The paths of the files that were synced, in order. */
  readonly syncedPaths: string[] = [];
  /** The number of bytes read since the disk was created. */
  bytesRead = 0;

  constructor(image: Image = new Map()) {
    this.initial = [...image].map(([path, bytes]) => {
      const node = { bytes: bytes.slice() };
      this.names.set(path, node);
      return { path, node, bytes };
    });
  }

  /** The number of changes so far. */
  get count(): number {
    return this.changes.length;
  }

  /** Returns the size of change number `count`, or 0 if it was not a write. */
  bytesOfWrite(count: number): number {
    const change = this.changes[count - 1];
    return change?.kind === "write" ? change.bytes.length : 0;
  }

  /** Returns the current content. */
  image(): Image {
    return new Map([...this.names].map(([path, node]) => [path, node.bytes.slice()]));
  }

  /** Returns a possible content after a power failure that follows `count` changes. */
  imageAfter(count: number, mode: CrashMode): Image {
    const journal = this.changes.slice(0, count);
    const content = new Map<FileNode, Uint8Array>();
    const names = new Map<string, FileNode>();
    for (const { path, node, bytes } of this.initial) {
      names.set(path, node);
      content.set(node, bytes);
    }
    const durabilityOf = durabilities(journal);
    journal.forEach((change, at) => {
      const durable = durabilityOf[at];
      if (change.kind === "name") {
        if (!durable && !survives(mode)) return;
        if (change.node === null) names.delete(change.path);
        else names.set(change.path, change.node);
      } else if (change.kind === "write" || change.kind === "truncate") {
        const before = content.get(change.node) ?? new Uint8Array(0);
        const last = at === journal.length - 1;
        const after = durable ? applied(before, change) : damaged(before, change, mode, last);
        content.set(change.node, after);
      }
    });
    return new Map(
      [...names].map(([path, node]) => [path, content.get(node) ?? new Uint8Array(0)]),
    );
  }

  /** Returns a disk with the content after a power failure now, with all unsynced changes lost. */
  afterPowerLoss(): JournalDisk {
    return new JournalDisk(this.imageAfter(this.count, { kind: "lost" }));
  }

  /**
   * Yields the disks after a crash at each change from `from` on, once with unsynced changes lost
   * and once with them kept.
   */
  *crashes(from = 0): Generator<{ after: JournalDisk; count: number; description: string }> {
    for (let count = from; count <= this.count; count += 1) {
      for (const kind of ["lost", "kept"] as const) {
        const after = new JournalDisk(this.imageAfter(count, { kind }));
        yield { after, count, description: `${kind} after ${count} of ${this.count}` };
      }
    }
  }

  /** Limits the capacity so that `bytes` remain free. */
  fill(bytes: number): this {
    this.capacityBytes = this.usedBytes + bytes;
    return this;
  }

  /** @internal */
  change(change: Change): void {
    this.changes.push(change);
    if (change.kind === "name") {
      if (change.node === null) this.names.delete(change.path);
      else this.names.set(change.path, change.node);
    } else if (change.kind === "write" || change.kind === "truncate") {
      change.node.bytes = applied(change.node.bytes, change);
    }
  }

  /** A directory exists implicitly as soon as it contains a file. */
  makeDirectory(_path: string): void {}

  list(path: string): string[] {
    const prefix = path === "" ? "" : `${path}/`;
    const names = [...this.names.keys()].filter((name) => name.startsWith(prefix));
    return [...new Set(names.map((name) => name.slice(prefix.length).split("/")[0]))].sort();
  }

  inodeOf(path: string): object | null {
    return this.names.get(path) ?? null;
  }

  exists(path: string): boolean {
    return this.under(path).length > 0;
  }

  private under(path: string): string[] {
    return [...this.names.keys()].filter((name) => name === path || name.startsWith(`${path}/`));
  }

  remove(path: string): void {
    const directory = directoryOf(path);
    for (const name of this.under(path)) {
      this.change({ kind: "name", directory, path: name, node: null });
    }
  }

  rename(from: string, to: string): void {
    for (const name of this.under(from)) {
      const node = this.names.get(name)!;
      // After a crash, the file always has at least one of the two names.
      const path = to + name.slice(from.length);
      this.change({ kind: "name", directory: directoryOf(to), path, node });
      this.change({ kind: "name", directory: directoryOf(from), path: name, node: null });
    }
  }

  syncDirectories(paths: readonly string[]): Promise<void> {
    for (const path of paths) this.syncDirectory(path);
    return Promise.resolve();
  }

  syncDirectory(path: string): void {
    this.failIf(this.failSyncs, "sync", path);
    this.change({ kind: "sync_directory", path });
  }

  open(path: string, mode: "read" | "write" | "create"): DiskFile {
    let node = this.names.get(path);
    if (mode === "create") {
      this.failIf(node !== undefined, "create", path);
      node = { bytes: new Uint8Array(0) };
      this.change({ kind: "name", directory: directoryOf(path), path, node });
    }
    if (node === undefined) throw failure("open", path);
    return new JournalFile(this, path, node);
  }

  lock(path: string): DiskLock {
    if (this.locks.has(path)) {
      throw new TrilogError("data_directory_locked", `Cannot lock ${path}: it is locked`);
    }
    this.locks.add(path);
    return { release: () => this.locks.delete(path) };
  }

  get usedBytes(): number {
    let used = 0;
    for (const node of this.names.values()) used += node.bytes.length;
    return used;
  }

  freeBytes(): number {
    return this.capacityBytes - this.usedBytes;
  }

  /** @internal */
  failIf(condition: boolean, operation: string, path: string): void {
    if (condition) throw failure(operation, path);
  }
}

class JournalFile implements DiskFile {
  constructor(
    private readonly disk: JournalDisk,
    private readonly path: string,
    private readonly node: FileNode,
  ) {}

  size(): number {
    return this.node.bytes.length;
  }

  inode(): object {
    return this.node;
  }

  readAt(position: number, into: Uint8Array): number {
    this.disk.failIf(this.disk.failReads, "read", this.path);
    const part = this.node.bytes.subarray(position, position + into.length);
    into.set(part);
    this.disk.bytesRead += part.length;
    return part.length;
  }

  writeAt(position: number, bytes: Uint8Array): void {
    const grows = Math.max(0, position + bytes.length - this.node.bytes.length);
    if (grows > Math.max(0, this.disk.freeBytes())) {
      throw new TrilogError("disk_full", `Cannot write ${this.path}: no space left`);
    }
    this.disk.change({ kind: "write", node: this.node, position, bytes: bytes.slice() });
  }

  truncate(size: number): void {
    this.disk.change({ kind: "truncate", node: this.node, size });
  }

  sync(): Promise<void> {
    return Promise.resolve().then(() => this.syncNow());
  }

  syncNow(): void {
    this.disk.failIf(this.disk.failSyncs, "sync", this.path);
    this.disk.syncedPaths.push(this.path);
    this.disk.change({ kind: "sync", node: this.node });
  }

  close(): void {}
}

function failure(operation: string, path: string): TrilogError {
  return new TrilogError("disk_failed", `Cannot ${operation} ${path}: it fails on purpose`);
}

/** Returns whether each change was synced by a later change in the list. */
function durabilities(journal: readonly Change[]): boolean[] {
  const synced = new Set<FileNode | string>();
  const result: boolean[] = new Array(journal.length);
  for (let at = journal.length - 1; at >= 0; at -= 1) {
    const change = journal[at];
    if (change.kind === "sync") synced.add(change.node);
    else if (change.kind === "sync_directory") synced.add(change.path);
    else if (change.kind === "name") result[at] = synced.has(change.directory);
    else result[at] = synced.has(change.node);
  }
  return result;
}

function directoryOf(path: string): string {
  return path.includes("/") ? path.slice(0, path.lastIndexOf("/")) : "";
}

function applied(before: Uint8Array, change: Change): Uint8Array {
  if (change.kind === "truncate") {
    const cut = new Uint8Array(change.size);
    cut.set(before.subarray(0, change.size));
    return cut;
  }
  if (change.kind !== "write") return before;
  const { position, bytes } = change;
  const after = new Uint8Array(Math.max(before.length, position + bytes.length));
  after.set(before);
  after.set(bytes, position);
  return after;
}

function survives(mode: CrashMode): boolean {
  return mode.kind === "shuffled" ? mode.random.chance(0.5) : mode.kind !== "lost";
}

/** Returns a file's content after a crash has affected an unsynced change. */
function damaged(before: Uint8Array, change: Change, mode: CrashMode, last: boolean): Uint8Array {
  if (mode.kind === "lost") return before;
  if (change.kind !== "write" || mode.kind === "kept") {
    return survives(mode) ? applied(before, change) : before;
  }
  const { node, position, bytes } = change;
  if (mode.kind === "torn") {
    const part = last ? bytes.subarray(0, mode.bytes) : bytes;
    return applied(before, { kind: "write", node, position, bytes: part });
  }
  let after = before;
  for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
    if (!mode.random.chance(0.6)) continue;
    const sector = bytes.subarray(at, at + SECTOR_BYTES);
    after = applied(after, { kind: "write", node, position: position + at, bytes: sector });
  }
  return after;
}
