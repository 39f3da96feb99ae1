/**
 * This module maintains a broker's spare file, which holds disk space for the writes that free
 * space. A write that finds the disk full shortens the file and is repeated. Its {@link Purpose}
 * decides how much of the file it must leave for more important writes.
 *
 * The file begins with its target size, so that a restart can tell a spent file from a small one.
 * It is never synced, and any content is valid.
 */

import {
  type Disk,
  type DiskFile,
  lacksSpace,
  type SharedSpare,
  tryWrite,
  withFile,
} from "./disk.ts";
import { DiskLayer, FileLayer, isUnder } from "./disk_layer.ts";
import { JOURNAL_DIRECTORY, RESERVE_FILE, SPARE_FILE } from "../directory/layout.ts";
import { filler, RELEASE_ATTEMPTS } from "./reserve.ts";

const HEADER_BYTES = 8;
/** The space that a write needs beyond its length, for a partial block and for metadata. */
const SLACK_BYTES = 8 * 1024;
/** The growth in one event-loop turn, which takes a few milliseconds. */
const GROWTH_BYTES = 1024 * 1024;

/**
 * - `data`: messages, and the replicas of topics.
 * - `progress`: job outcomes, offsets and all other writes. Cleanup may depend on them.
 * - `cleanup`: trims, the copies of compaction, and checkpoints.
 */
export type Purpose = "data" | "progress" | "cleanup";

/** The share of the file's target size that a write must leave. */
const KEPT_SHARE: Readonly<Record<Purpose, number>> = { data: 1 / 2, progress: 1 / 4, cleanup: 0 };

export interface SpareListener {
  /** Called after each write with its length. */
  onWritten(bytes: number): void;
  onRemoved(): void;
  /** Called when a write of this length has found the disk full, even if the file makes room. */
  onFull(bytes: number): void;
}

export class SpareDisk extends DiskLayer {
  sizeBytes = 0;
  targetBytes = 0;
  /** Whether the file is below its target for lack of space, and not merely still growing. */
  isSpent = false;
  private purpose: Purpose = "progress";

  constructor(disk: Disk, private readonly listener: SpareListener) {
    super(disk);
    if (!disk.exists(SPARE_FILE)) return;
    const header = new Uint8Array(HEADER_BYTES);
    withFile(disk, SPARE_FILE, "read", (file) => {
      this.sizeBytes = file.size();
      file.readAt(0, header);
    });
    const stored = new DataView(header.buffer).getFloat64(0, true);
    this.targetBytes = Number.isSafeInteger(stored) && stored > 0 ? stored : this.sizeBytes;
  }

  /** Runs synchronous writes that have this purpose. */
  writeFor(purpose: Purpose, write: () => void): void {
    const outer = this.purpose;
    this.purpose = purpose;
    try {
      write();
    } finally {
      this.purpose = outer;
    }
  }

  /**
   * Moves the file one step towards `wantedBytes`, and returns whether another step should follow.
   * The target never rises above half of the available space, so that a disk that has no spare file
   * yet does not become full because of it.
   */
  resize(wantedBytes: number): boolean {
    if (wantedBytes === 0 && this.targetBytes === 0) return false;
    // An operator who looks for space may delete the file.
    if (!this.disk.exists(SPARE_FILE)) this.sizeBytes = 0;
    const freeBytes = this.disk.freeBytes() ?? Infinity;
    const affordable = Math.max(this.targetBytes, Math.floor((this.sizeBytes + freeBytes) / 2));
    const previousTarget = this.targetBytes;
    this.targetBytes = Math.min(wantedBytes, affordable);
    if (this.targetBytes !== previousTarget || this.sizeBytes !== this.targetBytes) {
      const before = this.sizeBytes;
      tryWrite(() =>
        withFile(this.disk, SPARE_FILE, "either", (file) => this.step(file, freeBytes))
      );
      if (this.sizeBytes > before && this.sizeBytes < this.targetBytes) return true;
    }
    this.isSpent = this.sizeBytes < this.targetBytes;
    return false;
  }

  private step(file: DiskFile, freeBytes: number): void {
    this.sizeBytes = file.size();
    if (this.sizeBytes > this.targetBytes) {
      file.truncate(this.targetBytes);
      this.sizeBytes = this.targetBytes;
    }
    const bytes = Math.min(GROWTH_BYTES, this.targetBytes - this.sizeBytes, freeBytes);
    if (bytes <= 0 && this.sizeBytes < this.targetBytes) return;
    if (bytes > 0) file.writeAt(this.sizeBytes, filler(bytes, this.sizeBytes));
    this.sizeBytes += bytes;
    if (this.sizeBytes < HEADER_BYTES) return;
    const header = new Uint8Array(HEADER_BYTES);
    new DataView(header.buffer).setFloat64(0, this.targetBytes, true);
    file.writeAt(0, header);
  }

  override sharedSpare(): SharedSpare {
    return this;
  }

  override makeDirectory(path: string): void {
    this.withRoom(path, 0, () => this.disk.makeDirectory(path));
  }

  override rename(from: string, to: string): void {
    this.withRoom(to, 0, () => this.disk.rename(from, to));
  }

  override remove(path: string): void {
    this.disk.remove(path);
    this.listener.onRemoved();
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    // The journal only saves syncs, so a broker works without it.
    if (mode === "read" || isUnder(path, JOURNAL_DIRECTORY)) return this.disk.open(path, mode);
    return new SpareBackedFile(
      this,
      path,
      this.withRoom(path, 0, () => this.disk.open(path, mode)),
    );
  }

  /** @internal Runs an operation that needs `bytes` of space, and makes room for it if necessary. */
  withRoom<T>(path: string, bytes: number, operation: () => T): T {
    for (let attempt = 0;; attempt += 1) {
      try {
        const result = operation();
        this.listener.onWritten(bytes);
        return result;
      } catch (thrown) {
        if (!lacksSpace(thrown)) throw thrown;
        const purpose = /\.(snapshot|history)/.test(path) ? "cleanup" : this.purpose;
        // A few logs would otherwise turn the space that all can use into reserves of their own.
        const isReserve = path.endsWith(`/${RESERVE_FILE}`);
        const isReleased = !isReserve && attempt < RELEASE_ATTEMPTS && this.release(bytes, purpose);
        this.listener.onFull(bytes + SLACK_BYTES);
        if (!isReleased) throw thrown;
      }
    }
  }

  /** Frees nothing unless that is enough, because other processes may take whatever is free. */
  private release(bytes: number, purpose: Purpose): boolean {
    const keptBytes = Math.max(HEADER_BYTES, Math.floor(this.targetBytes * KEPT_SHARE[purpose]));
    if (this.sizeBytes - bytes <= keptBytes) return false;
    this.isSpent = true;
    return withFile(this.disk, SPARE_FILE, "either", (file) => {
      this.sizeBytes = Math.min(
        file.size(),
        Math.max(keptBytes, this.sizeBytes - bytes - SLACK_BYTES),
      );
      file.truncate(this.sizeBytes);
      return true;
    });
  }
}

class SpareBackedFile extends FileLayer {
  constructor(private readonly disk: SpareDisk, private readonly path: string, file: DiskFile) {
    super(file);
  }

  override writeAt(position: number, bytes: Uint8Array): void {
    this.disk.withRoom(this.path, bytes.length, () => this.file.writeAt(position, bytes));
  }
}
