/**
 * The files of the journal: two that are written in turn, each again from its start when the other
 * one is full. Overwriting allocated space makes a sync cheaper than one of a growing file, so the
 * files grow by zeros, a step at a time, up to their limit or to their share of the disk; after the
 * first lap nothing is allocated any more.
 *
 * One batch is written and synced before the next one is written. A batch that can be read thus
 * proves that all before it were durable.
 *
 * The newest batch that can be read says which ones count. So a file is overwritten only when that
 * batch says that nothing in it does: else a write that a power failure cuts off would pass for rot.
 */

import { type Disk, type DiskFile, fits, isDiskFull } from "./disk.ts";
import { Magic, preamble } from "./file_format.ts";
import {
  BatchWriter,
  JOURNAL_FILES,
  journalSeed,
  PAGE_BYTES,
  type Part,
  sizeAfter,
} from "./journal_batch.ts";
import { JOURNAL_DIRECTORY, journalFile, syncNames } from "./layout.ts";
import type { Start } from "./start_count.ts";

/** Space that is filled with zeros at a time, and these. */
const STEP_BYTES = 1024 * 1024;
const ZEROS = new Uint8Array(STEP_BYTES);
/** The journal grows to at most this share of what it has and what is free, half of it each file. */
const SHARE_OF_DISK = 1 / 8;

interface RingFile {
  readonly file: DiskFile;
  readonly seed: number;
  /** Bytes that are allocated. */
  size: number;
}

export class JournalRing {
  private readonly files: (RingFile | null)[] = Array(JOURNAL_FILES).fill(null);
  private readonly writer = new BatchWriter();
  private number = 0;
  private position = PAGE_BYTES;
  /** Number of the first batch of the lap before, and of this one. */
  private firstOfPrevious = 1;
  private firstOfThis = 1;
  /** The oldest batch that counts, as the last one says. */
  private stated = 1;
  /** How often a file was begun; the file of a lap is its number modulo {@link JOURNAL_FILES}. */
  lap = 0;

  /** `fileBytes`: largest size of one file. */
  constructor(
    private readonly disk: Disk,
    private readonly owner: Start,
    private readonly fileBytes: number,
    /** Whether no segment needs the batches of a lap and of those before it any more. */
    private readonly isFree: (lap: number) => boolean,
  ) {}

  /**
   * Writes a batch and returns the file whose sync makes it durable. Null: there is no place for it,
   * since the disk is full or the lap before the last is still needed. Throws `disk_failed`.
   */
  write(parts: readonly Part[]): DiskFile | null {
    const size = this.writer.sizeOf(parts);
    // Room for the empty batch behind this one that `turn` may have to write.
    const spare = sizeAfter(parts);
    const wanted = this.isFree(this.lap - 1) ? size : size + spare;
    return this.hasRoom(wanted) || this.turn(size + spare) ? this.append(parts) : null;
  }

  private append(parts: readonly Part[]): DiskFile | null {
    const size = this.writer.sizeOf(parts);
    const { file, seed } = this.files[this.lap % JOURNAL_FILES]!;
    const number = this.number + 1;
    const oldest = this.isFree(this.lap - 1) ? this.firstOfThis : this.firstOfPrevious;
    const { position } = this;
    const batch = this.writer.build({ seed, position }, number, oldest, parts);
    if (!fits(() => file.writeAt(position, batch))) return null;
    this.writer.written();
    this.stated = oldest;
    this.number = number;
    this.position += size;
    return file;
  }

  close(): void {
    for (const entry of this.files) entry?.file.close();
  }

  /** Whether `size` bytes fit into the present file, which grows for them if it may. */
  private hasRoom(size: number): boolean {
    const end = this.position + size;
    const entry = this.files[this.lap % JOURNAL_FILES] ??= this.open(this.lap % JOURNAL_FILES);
    if (entry === null) return false;
    while (entry.size < end) if (!this.extend(entry)) return false;
    return true;
  }

  /** Goes on with the other file, if nothing in it is needed, and the last batch says so. */
  private turn(size: number): boolean {
    if (this.position === PAGE_BYTES || !this.isFree(this.lap - 1)) return false;
    if (this.stated < this.firstOfThis) {
      const file = this.append([]);
      if (file === null) return false;
      file.syncNow();
    }
    this.lap += 1;
    this.position = PAGE_BYTES;
    this.firstOfPrevious = this.firstOfThis;
    this.firstOfThis = this.number + 1;
    return this.hasRoom(size);
  }

  private open(at: number): RingFile | null {
    const path = journalFile(at + 1);
    const seed = journalSeed(this.owner, at + 1);
    let file: DiskFile | null = null;
    try {
      const isThere = this.disk.exists(path);
      const first = Math.min(STEP_BYTES, this.fileBytes);
      if (!isThere && !this.mayHave(first, first)) return null;
      this.disk.makeDirectory(JOURNAL_DIRECTORY);
      file = this.disk.open(path, isThere ? "write" : "create");
      file.writeAt(0, preamble(Magic.journal));
      file.syncNow();
      // Also where it is there: what made it may have ended before its name was durable.
      syncNames(this.disk, JOURNAL_DIRECTORY);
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
    if (size <= entry.size || !this.mayHave(size, size - entry.size)) return false;
    const zeros = ZEROS.subarray(0, size - entry.size);
    if (!fits(() => entry.file.writeAt(entry.size, zeros))) return false;
    entry.size = size;
    return true;
  }

  /** Whether a file may have `size` bytes, `more` than it has. */
  private mayHave(size: number, more: number): boolean {
    const free = this.disk.freeBytes();
    if (free === null) return true;
    const own = this.files.reduce((sum, entry) => sum + (entry?.size ?? 0), 0);
    return more <= free && size * JOURNAL_FILES <= (own + free) * SHARE_OF_DISK;
  }
}
