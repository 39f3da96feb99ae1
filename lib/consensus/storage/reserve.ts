/**
 * Files that hold space for a full disk. They are filled with bytes that no file system stores as a
 * hole, and nothing depends on their content.
 *
 * `reserve` is for term and vote: it is given up, so that elections go on, and entries are refused
 * until it exists again. `spare` is for the entries of a log that has to go on, such as that of the
 * managers: without it no topic could be deleted to make room. It is given up block by block, since
 * other processes on the disk wait for room, too. Its last part is for terms and votes.
 */

import { type Disk, fits, isDiskFull, withFile } from "./disk.ts";
import { joinPath, RESERVE_FILE, SPARE_FILE } from "./layout.ts";

/** Some 300 hard states, or the header of a segment and a few. */
export const RESERVE_BYTES = 32 * 1024;
/** What file systems give and take at once, with something for their own lists. */
const BLOCK_BYTES = 8 * 1024;
const GROWTH_BYTES = 64 * 1024;
/** Others may be quicker to take what was given up. */
const ATTEMPTS = 4;

export class Reserve {
  private readonly path: string;
  private readonly sparePath: string;
  private isHeld = false;
  /** What is left of the spare room. */
  private leftBytes = 0;

  constructor(
    private readonly disk: Disk,
    directory: string,
    private readonly spareBytes: number = 0,
  ) {
    this.path = joinPath(directory, RESERVE_FILE);
    this.sparePath = joinPath(directory, SPARE_FILE);
    if (spareBytes > 0 && disk.exists(this.sparePath)) this.leftBytes = this.size(this.sparePath);
  }

  /**
   * Makes sure that the reserve exists, and as much of the spare room as fits; throws `disk_full`
   * where there is no space for the reserve and entries may not be written without it.
   */
  restore(): void {
    if (this.isHeld && this.leftBytes >= this.spareBytes) return;
    try {
      this.restoreReserve();
      if (this.leftBytes < this.spareBytes) this.growSpare();
    } catch (thrown) {
      if (!isDiskFull(thrown) || this.leftBytes <= RESERVE_BYTES) throw thrown;
    }
  }

  /** The same; a full disk is no error. */
  tryRestore(): void {
    fits(() => this.restore());
  }

  /**
   * Runs a write that should not fail for want of space: it may take the spare room, and where it is
   * `vital` the reserve.
   */
  use<T>(write: () => T, vital: boolean = true): T {
    for (let attempt = 0;; attempt += 1) {
      try {
        return write();
      } catch (thrown) {
        if (!isDiskFull(thrown)) throw thrown;
        if (attempt < ATTEMPTS && this.giveUpBlock(vital)) continue;
        if (!vital || !this.disk.exists(this.path)) throw thrown;
        this.disk.remove(this.path);
        this.isHeld = false;
      }
    }
  }

  private giveUpBlock(vital: boolean): boolean {
    if (this.leftBytes <= (vital ? 0 : RESERVE_BYTES)) return false;
    this.leftBytes = Math.max(0, this.leftBytes - BLOCK_BYTES);
    withFile(this.disk, this.sparePath, "either", (file) => file.truncate(this.leftBytes));
    return true;
  }

  private restoreReserve(): void {
    if (this.isHeld) return;
    if (this.disk.exists(this.path)) {
      this.isHeld = this.size(this.path) === RESERVE_BYTES;
      if (this.isHeld) return;
      this.disk.remove(this.path);
    }
    withFile(this.disk, this.path, "create", (file) => file.writeAt(0, filler(RESERVE_BYTES)));
    this.isHeld = true;
  }

  private growSpare(): void {
    withFile(this.disk, this.sparePath, "either", (file) => {
      while (this.leftBytes < this.spareBytes) {
        const bytes = Math.min(GROWTH_BYTES, this.spareBytes - this.leftBytes);
        file.writeAt(this.leftBytes, filler(bytes));
        this.leftBytes += bytes;
      }
    });
  }

  private size(path: string): number {
    return withFile(this.disk, path, "read", (file) => file.size());
  }
}

function filler(bytes: number): Uint8Array {
  return new Uint8Array(bytes).fill(0xa5);
}
