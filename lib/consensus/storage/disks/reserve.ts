/**
 * This module reserves disk space for use when the disk is full. The files are filled with
 * pseudorandom bytes, so that no file system compresses them. Their content is irrelevant.
 *
 * The file `reserve` is for the term and vote. It is deleted when the disk is full, so that
 * elections can continue. Entries are then refused until the file exists again, unless a spare file
 * can take its place. The file `spare` is for the entries of a log that must keep working, such as
 * the managers' log, without which no topic could be deleted to free space. It is released one block
 * at a time, because other processes on the disk are waiting for space too. Its last part is kept
 * for terms and votes.
 */

import { Prng } from "../../../base/prng.ts";
import { type Disk, FileInUseError, isDiskFull, tryWrite, withFile } from "./disk.ts";
import { joinPath, RESERVE_FILE, SPARE_FILE } from "../directory/layout.ts";

/** Enough for about 300 hard states, or for a segment header and a few hard states. */
export const RESERVE_BYTES = 32 * 1024;
/** The size of a file system allocation unit, plus some space for the file system's metadata. */
const BLOCK_BYTES = 8 * 1024;
const GROWTH_BYTES = 64 * 1024;
/**
 * The number of blocks to release for one write, because another process may take the freed space
 * first.
 */
export const RELEASE_ATTEMPTS = 4;

export class Reserve {
  private readonly path: string;
  private readonly sparePath: string;
  private hasReserveFile = false;
  /** The remaining size of the spare file. */
  private remainingSpareBytes = 0;

  constructor(
    private readonly disk: Disk,
    directory: string,
    private readonly spareBytes: number = 0,
  ) {
    this.path = joinPath(directory, RESERVE_FILE);
    this.sparePath = joinPath(directory, SPARE_FILE);
    if (spareBytes > 0 && disk.exists(this.sparePath)) {
      this.remainingSpareBytes = this.size(this.sparePath);
    }
  }

  /**
   * Recreates the reserve and as much of the spare file as fits. Throws `disk_full` if there is no
   * space for the reserve, unless enough of the log's or the broker's spare file remains to take its
   * place.
   */
  restore(): void {
    if (this.hasReserveFile && this.remainingSpareBytes >= this.spareBytes) return;
    if ((this.disk.sharedSpare?.()?.sizeBytes ?? 0) > RESERVE_BYTES) this.tryRestore();
    else this.recreateFiles();
  }

  /** Like `restore`, but ignores a full disk. The broker's spare file gets freed space first. */
  tryRestore(): void {
    if (this.disk.sharedSpare?.()?.isSpent) return;
    if (!this.hasReserveFile && (this.disk.freeBytes() ?? Infinity) < RESERVE_BYTES) return;
    tryWrite(() => this.recreateFiles());
  }

  /**
   * Runs a write, releasing reserved space if the disk is full. It may use the spare file, and also
   * the reserve if `mayUseReserve` is true.
   */
  use<T>(write: () => T, mayUseReserve: boolean = true): T {
    for (let attempt = 0;; attempt += 1) {
      try {
        return write();
      } catch (thrown) {
        if (!isDiskFull(thrown) || thrown instanceof FileInUseError) throw thrown;
        if (attempt < RELEASE_ATTEMPTS && this.releaseBlock(mayUseReserve)) continue;
        if (!mayUseReserve || !this.disk.exists(this.path)) throw thrown;
        this.disk.remove(this.path);
        this.hasReserveFile = false;
      }
    }
  }

  private releaseBlock(mayUseReserve: boolean): boolean {
    if (this.remainingSpareBytes <= (mayUseReserve ? 0 : RESERVE_BYTES)) return false;
    this.remainingSpareBytes = Math.max(0, this.remainingSpareBytes - BLOCK_BYTES);
    withFile(
      this.disk,
      this.sparePath,
      "either",
      (file) => file.truncate(this.remainingSpareBytes),
    );
    return true;
  }

  private recreateFiles(): void {
    try {
      this.restoreReserve();
      if (this.remainingSpareBytes < this.spareBytes) this.growSpare();
    } catch (thrown) {
      if (!isDiskFull(thrown) || this.remainingSpareBytes <= RESERVE_BYTES) throw thrown;
    }
  }

  private restoreReserve(): void {
    if (this.hasReserveFile) return;
    if (this.disk.exists(this.path)) {
      this.hasReserveFile = this.size(this.path) === RESERVE_BYTES;
      if (this.hasReserveFile) return;
      this.disk.remove(this.path);
    }
    withFile(this.disk, this.path, "create", (file) => file.writeAt(0, filler(RESERVE_BYTES, 0)));
    this.hasReserveFile = true;
  }

  private growSpare(): void {
    withFile(this.disk, this.sparePath, "either", (file) => {
      while (this.remainingSpareBytes < this.spareBytes) {
        const bytes = Math.min(GROWTH_BYTES, this.spareBytes - this.remainingSpareBytes);
        file.writeAt(this.remainingSpareBytes, filler(bytes, this.remainingSpareBytes));
        this.remainingSpareBytes += bytes;
      }
    });
  }

  private size(path: string): number {
    return withFile(this.disk, path, "read", (file) => file.size());
  }
}

/**
 * Returns bytes for `position` in a file that reserves space. They cannot be compressed, and differ
 * between positions, so that no file system stores them in less space.
 */
export function filler(bytes: number, position: number): Uint8Array {
  const words = new Int32Array(Math.ceil(bytes / 4));
  fillWords(words, new Prng(position).nextUint32() | 0);
  return new Uint8Array(words.buffer, 0, bytes);
}

/**
 * Fills the words with hashes of consecutive numbers. Unlike the steps of `Prng`, the hashes do not
 * depend on each other, so the processor computes several at a time.
 */
function fillWords(words: Int32Array, first: number): void {
  for (let at = 0; at < words.length; at += 1) {
    let word = Math.imul(first + at | 0, 0x9e3779b9);
    word = Math.imul(word ^ (word >>> 16), 0x21f0aaad);
    words[at] = word ^ (word >>> 15);
  }
}
