/**
 * This module manages the two journal files, which are written alternately. When one is full, the
 * other is overwritten from its start. One pass over a file is called a lap. Syncing overwritten
 * space is cheaper than syncing a growing file, so the files are filled with zeros in advance, up
 * to their size limit or their share of the disk.
 *
 * A sync waits for all unsynced bytes of its file. The file that grows is therefore the idle one:
 * in the second half of a lap, it is extended in the background to a multiple of the current file's
 * size. The journal of a broker with little traffic thus stays small. The current file is extended
 * only if it is full before the other one can be used.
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

import type { Clock } from "../../../base/time/clock.ts";
import { type Disk, type DiskFile, isDiskFull, isInPlace, tryWrite } from "../disks/disk.ts";
import { Magic, preamble } from "../file_format.ts";
import {
  BatchWriter,
  JOURNAL_FILES,
  type JournaledWrite,
  journalSeed,
  PAGE_BYTES,
  sizeAfter,
} from "./journal_batch.ts";
import { JOURNAL_DIRECTORY, journalFile, syncDirectoryChain } from "../directory/layout.ts";
import type { Start } from "../directory/start_count.ts";

/** The step by which a file is extended with zeros. */
const STEP_BYTES = 256 * 1024;
const ZEROS = new Uint8Array(STEP_BYTES);
/** A file is created only if the disk would allow it to reach this size. */
const MIN_USEFUL_BYTES = 1024 * 1024;
/** The idle file grows to this multiple of the current file's size. */
const GROWTH_FACTOR = 4;
/**
 * The end of a lap costs a direct sync of every segment that depends on it. A file that can still
 * grow is therefore left only if its lap has at least this many bytes for each of them.
 */
const MIN_LAP_BYTES_PER_SEGMENT = 2 * PAGE_BYTES;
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

/** The segments whose data the journal holds. */
export interface JournalUsers {
  /** Whether no segment needs the batches of this lap or of earlier laps. */
  isFree(lap: number): boolean;
  /** Returns the number of segments that need any batch. */
  countDependents(): number;
  /** Called if the disk fails while a file grows in the background. */
  onFailed(error: unknown): void;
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
  /**
   * Whether the idle file is being extended. It takes no batches meanwhile, because of two
   * concurrent syncs of a file only one may report a failure.
   */
  private isGrowing = false;
  /** The last lap in which the disk had no space for the idle file to grow. */
  private refusedLap = -1;
  private isClosed = false;

  /** `fileBytes` is the maximum size of one file. */
  constructor(
    private readonly disk: Disk,
    private readonly owner: Start,
    private readonly fileBytes: number,
    private readonly clock: Clock,
    private readonly users: JournalUsers,
  ) {}

  /**
   * Writes a batch and returns the file to sync. Returns null if there is no space, because the
   * disk is full or the other file is still needed or growing. Throws `disk_failed`.
   */
  write(parts: readonly JournaledWrite[]): DiskFile | null {
    const size = this.writer.sizeOf(parts);
    // Leave space for the empty batch that `switchFile` may have to write after this one.
    const spare = sizeAfter(parts);
    const neededBytes = this.isIdleFileFree ? size : size + spare;
    const hasSpace = this.prefersIdleFile(neededBytes) && this.switchFile(size + spare) ||
      this.ensureCapacity(neededBytes) || this.switchFile(size + spare);
    if (!hasSpace) return null;
    const file = this.append(parts);
    if (this.shouldGrow()) void this.growIdleFile();
    return file;
  }

  private get current(): RingFile | null {
    return this.files[this.lap % JOURNAL_FILES];
  }

  private get idleFileBytes(): number {
    return this.files[(this.lap + 1) % JOURNAL_FILES]?.size ?? 0;
  }

  private get isIdleFileFree(): boolean {
    return this.users.isFree(this.lap - 1);
  }

  /** Whether `size` bytes overflow the current file, and a switch is better than extending it. */
  private prefersIdleFile(size: number): boolean {
    const { current, position } = this;
    return current !== null && position + size > current.size &&
      this.idleFileBytes >= Math.max(current.size, 2 * size + PAGE_BYTES) &&
      position >= this.users.countDependents() * MIN_LAP_BYTES_PER_SEGMENT;
  }

  private shouldGrow(): boolean {
    const { size } = this.current!;
    return this.idleFileBytes < Math.min(2 * size, this.fileBytes) &&
      (this.position >= size / 2 || size === this.fileBytes && this.lap > 0) &&
      !this.isGrowing && this.refusedLap < this.lap;
  }

  /** Extends the idle file step by step. Each step is synced, so that no long write builds up. */
  private async growIdleFile(): Promise<void> {
    const at = (this.lap + 1) % JOURNAL_FILES;
    const targetBytes = Math.min(this.current!.size * GROWTH_FACTOR, this.fileBytes);
    this.isGrowing = true;
    try {
      // The caller syncs its batch first.
      await new Promise<void>((resolve) => this.clock.nextTurn(resolve));
      if (this.isClosed) return;
      const entry = this.files[at] ?? await this.openInBackground(at);
      while (entry !== null && entry.size < targetBytes && !this.isClosed && this.extend(entry)) {
        await entry.file.sync();
      }
    } catch (thrown) {
      if (!isDiskFull(thrown)) this.users.onFailed(thrown);
    } finally {
      this.isGrowing = false;
      if (this.idleFileBytes < targetBytes) this.refusedLap = this.lap;
    }
  }

  private append(parts: readonly JournaledWrite[]): DiskFile | null {
    const { file, seed } = this.files[this.lap % JOURNAL_FILES]!;
    const number = this.number + 1;
    const oldest = this.isIdleFileFree ? this.firstOfCurrent : this.firstOfPrevious;
    const { position } = this;
    const batch = this.writer.build({ seed, position }, number, oldest, parts);
    if (!tryWrite(() => file.writeAt(position, batch))) return null;
    this.writer.markWritten();
    this.recordedOldest = oldest;
    this.number = number;
    this.position += batch.length;
    return file;
  }

  /** Whether no other program has deleted or replaced one of the files. */
  get isInPlace(): boolean {
    return this.files.every((entry, at) =>
      entry === null || isInPlace(this.disk, journalFile(at + 1), entry.file)
    );
  }

  close(): void {
    this.isClosed = true;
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
    if (this.position === PAGE_BYTES || this.isGrowing || !this.isIdleFileFree) return false;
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

  /** Opens the second file. Opening the first has made the journal's directory durable. */
  private async openInBackground(at: number): Promise<RingFile | null> {
    const entry = this.open(at, "unsynced");
    if (entry === null) return null;
    try {
      await entry.file.sync();
      if (!this.isClosed) await this.disk.syncDirectories([JOURNAL_DIRECTORY]);
      if (!this.isClosed) this.files[at] = entry;
    } finally {
      if (this.files[at] === null) entry.file.close();
    }
    return this.files[at];
  }

  private open(at: number, mode: "synced" | "unsynced" = "synced"): RingFile | null {
    const path = journalFile(at + 1);
    const seed = journalSeed(this.owner, at + 1);
    let file: DiskFile | null = null;
    try {
      const exists = this.disk.exists(path);
      const first = Math.min(MIN_USEFUL_BYTES, this.fileBytes);
      if (!exists && !this.mayGrow(first, first)) return null;
      this.disk.makeDirectory(JOURNAL_DIRECTORY);
      file = this.disk.open(path, exists ? "write" : "create");
      file.writeAt(0, preamble(Magic.journal));
      if (mode === "synced") {
        file.syncNow();
        // This is needed even for an existing file, whose creator may have died before syncing the
        // directory.
        syncDirectoryChain(this.disk, JOURNAL_DIRECTORY);
      }
      if (file.size() > this.fileBytes) file.truncate(this.fileBytes);
      return { file, seed, size: Math.max(file.size(), PAGE_BYTES) };
    } catch (thrown) {
      file?.close();
      if (!isDiskFull(thrown)) throw thrown;
      return null;
    }
  }

  private extend(entry: RingFile): boolean {
    const steps = Math.floor(entry.size / STEP_BYTES) + 1;
    const size = Math.min(steps * STEP_BYTES, this.fileBytes);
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
