/**
 * This module reads the data that the journal of one start still holds for segments.
 *
 * Every page of the journal files is tested for a batch with a valid checksum. The newest batch
 * names the oldest one that is still needed, and the segments have synced everything older. A batch
 * is written only after the previous one is durable. A missing number between the oldest and the
 * newest therefore means corruption. Only the batch after the newest can be torn, and that batch
 * was never acknowledged. If the disk cannot read the place of that batch, nothing shows whether it
 * is complete, so the journal counts as corrupt.
 */

import type { Disk, DiskFile } from "../disks/disk.ts";
import { checkStart, Magic } from "../file_format.ts";
import {
  type Batch,
  batchLength,
  JOURNAL_FILES,
  type JournaledWrite,
  journalSeed,
  PAGE_BYTES,
  readBatch,
  type Row,
} from "./journal_batch.ts";
import { journalFile } from "../directory/layout.ts";
import { corrupt, readOrCorrupt, unlessCorrupt } from "../recovery/corrupt_file.ts";
import type { Start } from "../directory/start_count.ts";

const WINDOW_BYTES = 1024 * 1024;
const MAX_BATCH_BYTES = 1024 * 1024 * 1024;

/** The location of a readable batch. */
interface BatchLocation {
  readonly file: OpenFile;
  readonly position: number;
  readonly end: number;
  readonly number: number;
  readonly oldest: number;
}

interface OpenFile {
  readonly path: string;
  readonly file: DiskFile;
  readonly seed: number;
  readonly size: number;
}

/**
 * Callbacks for the writes that segments may lack, oldest first. `lost` receives rows whose data is
 * corrupt in the journal.
 */
export type JournalVisitor = {
  readonly part: (part: JournaledWrite) => void;
  readonly lost: (row: Row) => void;
};

/**
 * Visits the journal of `owner` in write order and returns the number of batches. Throws
 * `unsupported_version`, or `corrupt` if batches are corrupt and their rows cannot be recovered.
 */
export function readJournal(disk: Disk, owner: Start, visitor: JournalVisitor): number {
  const files = openFiles(disk, owner);
  try {
    const found = new Map<number, BatchLocation>();
    let newest = 0;
    for (const location of [...files.values()].flatMap((file) => [...batchesOf(file)])) {
      found.set(location.number, location);
      newest = Math.max(newest, location.number);
    }
    for (const file of files) requireReadableEnd(file, found.get(newest));
    if (newest === 0) return 0;
    const { oldest } = found.get(newest)!;
    for (let number = oldest; number <= newest; number += 1) {
      const location = found.get(number);
      if (location !== undefined) load(location).parts.forEach(visitor.part);
      else rowsBefore(found, number + 1).forEach(visitor.lost);
    }
    return newest - oldest + 1;
  } finally {
    for (const { file } of files) file.close();
  }
}

function openFiles(disk: Disk, owner: Start): OpenFile[] {
  const files: OpenFile[] = [];
  for (let number = 1; number <= JOURNAL_FILES; number += 1) {
    const path = journalFile(number);
    if (!disk.exists(path)) continue;
    const file = disk.open(path, "read");
    files.push({ path, file, seed: journalSeed(owner, number), size: file.size() });
    // Batches have their own checksums, so a corrupt preamble loses nothing.
    unlessCorrupt(() => checkStart(file, Magic.journal, path));
  }
  return files;
}

/** Yields every readable batch and skips everything in between. */
function* batchesOf(file: OpenFile): Generator<BatchLocation> {
  let window: Uint8Array = new Uint8Array(0);
  let start = 0;
  for (let position = PAGE_BYTES; position + PAGE_BYTES <= file.size;) {
    if (position + PAGE_BYTES > start + window.length) {
      start = position;
      window = read(file, position, WINDOW_BYTES);
    }
    const length = batchLength(window, position - start, (file.seed ^ position) >>> 0);
    const batch = length === 0 ? null : readBatch(
      start + window.length < position + length
        ? read(file, position, length)
        : window.subarray(position - start),
      position,
      file.seed,
    );
    if (batch === null) position += PAGE_BYTES;
    else {
      yield { file, position, end: batch.end, number: batch.number, oldest: batch.oldest };
      position = batch.end;
    }
  }
}

/** Throws `corrupt` if a read error may hide the batch after `newest` in this file. */
function requireReadableEnd(file: OpenFile, newest: BatchLocation | undefined): void {
  const position = newest?.file === file ? newest.end : PAGE_BYTES;
  if (position >= file.size) return;
  const head = readOrThrow(file, position, PAGE_BYTES);
  const length = batchLength(head, 0, (file.seed ^ position) >>> 0);
  if (length > PAGE_BYTES) readOrThrow(file, position, length);
}

/** Reads part of the file, or fewer bytes at its end. Throws `corrupt` if the disk cannot. */
function readOrThrow({ file, path, size }: OpenFile, position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(Math.min(length, size - position, MAX_BATCH_BYTES));
  return bytes.subarray(0, readOrCorrupt(file, path, position, bytes));
}

/**
 * Like {@link readOrThrow}, but returns zeros for unreadable pages. After an error, the pages are
 * read one by one, so that a bad sector does not hide the batches around it.
 */
function read(file: OpenFile, position: number, length: number): Uint8Array {
  const whole = unlessCorrupt(() => readOrThrow(file, position, length));
  if (whole !== null) return whole;
  const bytes = new Uint8Array(Math.min(length, file.size - position, MAX_BATCH_BYTES));
  for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
    const pageBytes = Math.min(PAGE_BYTES, bytes.length - at);
    unlessCorrupt(() => bytes.set(readOrThrow(file, position + at, pageBytes), at));
  }
  return bytes;
}

function load({ file, position }: BatchLocation): Batch {
  const head = read(file, position, PAGE_BYTES);
  const length = batchLength(head, 0, (file.seed ^ position) >>> 0);
  const batch = readBatch(read(file, position, length), position, file.seed);
  if (batch === null) {
    throw corrupt(
      file.path,
      position,
      "a batch that was valid failed its checksum when it was read again",
    );
  }
  return batch;
}

/** Returns the rows of the batch before `number`, from the copy in the batch `number`. */
function rowsBefore(found: ReadonlyMap<number, BatchLocation>, number: number): readonly Row[] {
  const next = found.get(number);
  if (next !== undefined) return load(next).previous;
  const later = [...found.values()].find((location) => location.number > number)!;
  throw corrupt(later.file.path, later.position, `batches ${number - 1} and ${number} are corrupt`);
}
