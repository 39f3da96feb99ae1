/**
 * What the journal of one start still holds for segments.
 *
 * Batches are found by their own checksums at every page of the journal's files. The newest one
 * states the oldest that counts; what is older was synced by the segments themselves. A batch was
 * written only after the one before it was durable. So a missing number between the two is rot, and
 * a batch that is torn can only be the one after the newest: it was never acknowledged.
 */

import type { Disk, DiskFile } from "./disk.ts";
import { checkStart, Magic } from "./file_format.ts";
import {
  type Batch,
  batchLength,
  JOURNAL_FILES,
  journalSeed,
  PAGE_BYTES,
  type Part,
  readBatch,
  type Row,
} from "./journal_batch.ts";
import { journalFile } from "./layout.ts";
import { corrupt, readOrCorrupt, unlessCorrupt } from "./corrupt_file.ts";
import type { Start } from "./start_count.ts";

const WINDOW_BYTES = 1024 * 1024;
const LONGEST_BATCH_BYTES = 1024 * 1024 * 1024;

/** Where a readable batch lies. */
interface Found {
  readonly file: OpenFile;
  readonly position: number;
  readonly number: number;
  readonly oldest: number;
}

interface OpenFile {
  readonly path: string;
  readonly file: DiskFile;
  readonly seed: number;
  readonly size: number;
}

/** Bytes that segments may lack, oldest first; and rows whose bytes have rotted in the journal. */
export type JournalVisit = {
  readonly part: (part: Part) => void;
  readonly lost: (row: Row) => void;
};

/**
 * Goes through the journal of `owner` in the order in which it was written. Returns the number of
 * its batches. Throws `unsupported_version`, or `corrupt` where batches have rotted and nothing says
 * any more what was in them.
 */
export function readJournal(disk: Disk, owner: Start, visit: JournalVisit): number {
  const files = openFiles(disk, owner);
  try {
    const found = new Map<number, Found>();
    let newest = 0;
    for (const one of files.values().flatMap(batchesOf)) {
      found.set(one.number, one);
      newest = Math.max(newest, one.number);
    }
    if (newest === 0) return 0;
    const { oldest } = found.get(newest)!;
    for (let number = oldest; number <= newest; number += 1) {
      const one = found.get(number);
      if (one !== undefined) load(one).parts.forEach(visit.part);
      else rowsBefore(found, number + 1).forEach(visit.lost);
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
    // Batches have checksums of their own: damage to the preamble alone costs nothing.
    unlessCorrupt(() => checkStart(file, Magic.journal, path));
  }
  return files;
}

/** Every batch that can be read, whatever lies between them. */
function* batchesOf(file: OpenFile): Generator<Found> {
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
      yield { file, position, number: batch.number, oldest: batch.oldest };
      position = batch.end;
    }
  }
}

/** A part of the file, fewer bytes at its end; bytes that cannot be read are as good as damaged. */
function read({ file, path, size }: OpenFile, position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(Math.min(length, size - position, LONGEST_BATCH_BYTES));
  return unlessCorrupt(() => bytes.subarray(0, readOrCorrupt(file, path, position, bytes))) ??
    bytes;
}

function load({ file, position }: Found): Batch {
  const head = read(file, position, PAGE_BYTES);
  const length = batchLength(head, 0, (file.seed ^ position) >>> 0);
  const batch = readBatch(read(file, position, length), position, file.seed);
  if (batch === null) throw corrupt(file.path, position, "a batch reads differently every time");
  return batch;
}

/** Rows of the batch before `number`, from the batch of that number. */
function rowsBefore(found: ReadonlyMap<number, Found>, number: number): readonly Row[] {
  const next = found.get(number);
  if (next !== undefined) return load(next).previous;
  const later = [...found.values()].find((one) => one.number > number)!;
  throw corrupt(later.file.path, later.position, `batches ${number - 1} and ${number} have rotted`);
}
