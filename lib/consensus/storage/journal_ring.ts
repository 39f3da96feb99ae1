/**
 * This module manages the two journal files, which are written alternately. When one is full, the
 * other is overwritten from its start. One pass over a file is called a lap. Syncing overwritten
 * space is cheaper than syncing a growing file, so the files are extended with zeros in steps, up
 * to their size limit or their share of the disk. After its first lap, a file needs no more
 * allocation.
 *
 * Each batch is synced before the next one is written, so a readable batch proves that all earlier
 * ones were durable.
 *
 * The newest readable batch determines which batches are needed. A file is therefore overwritten
 * only after that batch states that nothing in the file is needed. Otherwise, a power failure
 * during the overwrite could destroy batches that still count as needed, which would look like
 * corruption.
 *
 * The journal holds copies of recent writes to many segments, so that one sync makes them all
 * durable.
 */

import { type Disk, type DiskFile, isDiskFull, tryWrite } from "./disk.ts";
import { Magic, preamble } from "./file_format.ts";
import {
  BatchWriter,
  JOURNAL_FILES,
  type JournaledWrite,
  journalSeed,
  PAGE_BYTES,
  sizeAfter,
} from "./journal_batch.ts";
import { JOURNAL_DIRECTORY, journalFile, syncDirectoryChain } from "./layout.ts";
import type { Start } from "./start_count.ts";

/** The step by which a file is extended with zeros. */
const STEP_BYTES = 1024 * 1024;
const ZEROS = new Uint8Array(STEP_BYTES);
/**
 * The fraction of the available space that the journal may use, half of it for each file. The
 * available space is the disk's free space plus the journal's current size.
 */
const SHARE_OF_DISK = 1 / 8;

interface RingFile {
  readonly file: DiskFile;
  readonly seed: number;
  /** The allocated size of the file. */
  size: number;
}

export class JournalRing {
  private readonly files: (RingFile | null)[] = Array(JOURNAL_FILES).fill(null);
  private readonly writer = new BatchWriter();
  private number = 0;
  private position = PAGE_BYTES;
  /** The numbers of the first batches of the previous and the current lap. */
  private firstOfPrevious = 1;
  private firstOfCurrent = 1;
  /** The oldest needed batch, as stated by the last batch that was written. */
  private recordedOldest = 1;
  /** The number of the current lap. Its file is the lap number modulo {@link JOURNAL_FILES}. */
  lap = 0;

  /** `fileBytes` is the maximum size of one file. */
  constructor(
    private readonly disk: Disk,
    private readonly owner: Start,
    private readonly fileBytes: number,
    /** Whether no segment needs the batches of this lap or of earlier laps. */
    private readonly isFree: (lap: number) => boolean,
  ) {}

  /**
   * Writes a batch and returns the file to sync. Returns null if there is no space, because the
   * disk is full or the other file is still needed. Throws `disk_failed`.
   */
  write(parts: readonly JournaledWrite[]): DiskFile | null {
    const size = this.writer.sizeOf(parts);
    // Leave space for the empty batch that `switchFile` may have to write after this one.
    const spare = sizeAfter(parts);
    const neededBytes = this.isFree(this.lap - 1) ? size : size + spare;
    return this.ensureCapacity(neededBytes) || this.switchFile(size + spare)
      ? this.append(parts)
      : null;
  }

  private append(parts: readonly JournaledWrite[]): DiskFile | null {
    const size = this.writer.sizeOf(parts);
    const { file, seed } = this.files[this.lap % JOURNAL_FILES]!;
    const number = this.number + 1;
    const oldest = this.isFree(this.lap - 1) ? this.firstOfCurrent : this.firstOfPrevious;
    const { position } = this;
    const batch = this.writer.build({ seed, position }, number, oldest, parts);
    if (!tryWrite(() => file.writeAt(position, batch))) return null;
    this.writer.markWritten();
    this.recordedOldest = oldest;
    this.number = number;
    this.position += size;
    return file;
  }

  close(): void {
    for (const entry of this.files) entry?.file.close();
  }

  /** Whether `size` bytes fit into the current file. Extends the file if necessary and allowed. */
  private ensureCapacity(size: number): boolean {
    const end = this.position + size;
    const entry = this.files[this.lap % JOURNAL_FILES] ??= this.open(this.lap % JOURNAL_FILES);
    if (entry === null) return false;
    while (entry.size < end) if (!this.extend(entry)) return false;
    return true;
  }

  /**
   * Switches to the other file if nothing in it is needed, after making sure that the last batch
   * states this.
   */
  private switchFile(size: number): boolean {
    if (this.position === PAGE_BYTES || !this.isFree(this.lap - 1)) return false;
    if (this.recordedOldest < this.firstOfCurrent) {
      const file = this.append([]);
      if (file === null) return false;
      file.syncNow();
    }
    this.lap += 1;
    this.position = PAGE_BYTES;
    this.firstOfPrevious = this.firstOfCurrent;
    this.firstOfCurrent = this.number + 1;
    return this.ensureCapacity(size);
  }

  private open(at: number): RingFile | null {
    const path = journalFile(at + 1);
    const seed = journalSeed(this.owner, at + 1);
    let file: DiskFile | null = null;
    try {
      const exists = this.disk.exists(path);
      const first = Math.min(STEP_BYTES, this.fileBytes);
      if (!exists && !this.mayGrow(first, first)) return null;
      this.disk.makeDirectory(JOURNAL_DIRECTORY);
      file = this.disk.open(path, exists ? "write" : "create");
      file.writeAt(0, preamble(Magic.journal));
      file.syncNow();
      // This is needed even for an existing file, whose creator may have died before syncing the
      // directory.
      syncDirectoryChain(this.disk, JOURNAL_DIRECTORY);
      if (file.size() > this.fileBytes) file.truncate(this.fileBytes);
      return { file, seed, size: Math.max(file.size(), PAGE_BYTES) };
    } catch (thrown) {
      file?.close();
      if (!isDiskFull(thrown)) throw thrown;
      return null;
    }
  }

  private extend(entry: RingFile): boolean {
    const size = Math.min(entry.size + STEP_BYTES, this.fileBytes);
    if (size <= entry.size || !this.mayGrow(size, size - entry.size)) return false;
    const zeros = ZEROS.subarray(0, size - entry.size);
    if (!tryWrite(() => entry.file.writeAt(entry.size, zeros))) return false;
    entry.size = size;
    return true;
  }

  /** Whether a file may grow by `extraBytes` bytes to a size of `size`. */
  private mayGrow(size: number, extraBytes: number): boolean {
    const free = this.disk.freeBytes();
    if (free === null) return true;
    const journalBytes = this.files.reduce((sum, entry) => sum + (entry?.size ?? 0), 0);
    return extraBytes <= free && size * JOURNAL_FILES <= (journalBytes + free) * SHARE_OF_DISK;
  }
}
