/**
 * This module encodes journal batches. A batch holds copies of writes to many segments and makes
 * them durable with one sync. It starts at a multiple of {@link PAGE_BYTES} in its file, and its
 * numbers are little-endian:
 *
 *      0  u32  CRC-32 of bytes 4 to 39, seeded
 *      4  u32  CRC-32 of byte 40 to the end of the batch, seeded
 *      8  u64  number of the batch, from 1 in each start of the process
 *     16  u64  number of the oldest batch that segments may still need
 *     24  u32  length of the batch in bytes, without the zeros that fill its last page
 *     28  u32  number of its rows
 *     32  u32  number of rows repeated from the previous batch
 *     36  u32  zero
 *     40       its rows, the repeated rows, then the data of its rows without gaps
 *
 * A row describes one write to a segment:
 *
 *      0  u32  number of the group's directory
 *      4  u32  number of the segment
 *      8  u32  position in the segment
 *     12  u32  length in bytes
 *
 * The checksum seed includes the replica id, the start counter, the journal file and the position
 * in it. Data from an earlier start or from another position is therefore never mistaken for a
 * batch. The batch numbers identify data from an earlier lap (a pass over one file) as obsolete.
 */

import { crc32 } from "node:zlib";
import { utf8, viewOf } from "../../../base/encoding/bytes.ts";
import { getUint64, setUint64 } from "../record.ts";
import type { Start } from "../directory/start_count.ts";

/** The number of journal files. They are numbered from 1. */
export const JOURNAL_FILES = 2;
export const PAGE_BYTES = 4096;
const HEAD_BYTES = 40;
const ROW_BYTES = 16;

/** The location of one write to a segment. */
export interface Row {
  /** The number of the group's directory. */
  readonly directory: number;
  /** The number of the segment. */
  readonly segment: number;
  readonly position: number;
  readonly length: number;
}

/** A row together with the data that was written. */
export interface JournaledWrite extends Row {
  readonly bytes: Uint8Array;
}

export interface Batch {
  readonly number: number;
  readonly oldest: number;
  /** The position of the next batch in the same file. */
  readonly end: number;
  readonly parts: readonly JournaledWrite[];
  /** The rows of the previous batch, so that they are known even if that batch is corrupt. */
  readonly previous: readonly Row[];
}

/** Returns the checksum seed for one journal file. */
export function journalSeed({ replicaId, startCounter }: Start, file: number): number {
  return crc32(utf8(`${replicaId}\0journal\0${startCounter}\0${file}`));
}

function roundUpToPage(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

/**
 * Returns the size of an empty batch that follows a batch with these parts and repeats its rows.
 */
export function sizeAfter(parts: readonly JournaledWrite[]): number {
  return roundUpToPage(HEAD_BYTES + parts.length * ROW_BYTES);
}

export function dataBytesOf(rows: readonly Row[]): number {
  let bytes = 0;
  for (let at = 0; at < rows.length; at += 1) bytes += rows[at].length;
  return bytes;
}

/** Builds batches in one buffer, so each batch overwrites the previous one. */
export class BatchWriter {
  private bytes = new Uint8Array(64 * 1024);
  private view = viewOf(this.bytes);
  /** The rows of the last batch that was written, which take the first `previousBytes`. */
  private previous = new Uint8Array(PAGE_BYTES);
  private previousBytes = 0;
  private rowsEnd = HEAD_BYTES;

  /** Returns the size that a batch of `parts` takes in its file. */
  sizeOf(parts: readonly JournaledWrite[]): number {
    const rowsBytes = this.previousBytes + parts.length * ROW_BYTES;
    return roundUpToPage(HEAD_BYTES + rowsBytes + dataBytesOf(parts));
  }

  /**
   * Builds a batch, padded to whole pages. `seed` is the file's seed and `position` is the batch's
   * position in it.
   */
  build(
    location: { readonly seed: number; readonly position: number },
    number: number,
    oldest: number,
    parts: readonly JournaledWrite[],
  ): Uint8Array {
    const size = this.sizeOf(parts);
    if (size > this.bytes.length) {
      this.bytes = new Uint8Array(2 ** Math.ceil(Math.log2(size)));
      this.view = viewOf(this.bytes);
    }
    const rowsEnd = this.addRows(parts);
    for (let at = 0; at < this.previousBytes; at += 1) this.bytes[rowsEnd + at] = this.previous[at];
    let end = rowsEnd + this.previousBytes;
    for (let row = 0; row < parts.length; row += 1) {
      const { bytes } = parts[row];
      this.bytes.set(bytes, end);
      end += bytes.length;
    }
    this.bytes.fill(0, end, size);
    setUint64(this.view, 8, number);
    setUint64(this.view, 16, oldest);
    this.view.setUint32(24, end, true);
    this.view.setUint32(28, parts.length, true);
    this.view.setUint32(32, this.previousBytes / ROW_BYTES, true);
    this.view.setUint32(36, 0, true);
    const seed = (location.seed ^ location.position) >>> 0;
    this.view.setUint32(4, crc32(this.bytes.subarray(HEAD_BYTES, end), seed), true);
    this.view.setUint32(0, crc32(this.bytes.subarray(4, HEAD_BYTES), seed), true);
    this.rowsEnd = rowsEnd;
    return this.bytes.subarray(0, size);
  }

  /** Records that the last built batch was written, so that the next batch repeats its rows. */
  markWritten(): void {
    const length = this.previousBytes = this.rowsEnd - HEAD_BYTES;
    if (length > this.previous.length) this.previous = new Uint8Array(2 * length);
    for (let at = 0; at < length; at += 1) this.previous[at] = this.bytes[HEAD_BYTES + at];
  }

  private addRows(parts: readonly JournaledWrite[]): number {
    let at = HEAD_BYTES;
    for (let row = 0; row < parts.length; row += 1) {
      const { directory, segment, position, length } = parts[row];
      this.view.setUint32(at, directory, true);
      this.view.setUint32(at + 4, segment, true);
      this.view.setUint32(at + 8, position, true);
      this.view.setUint32(at + 12, length, true);
      at += ROW_BYTES;
    }
    return at;
  }
}

/**
 * Returns the length of the batch whose header starts at `at`, or 0 if there is none. `seed` is the
 * file's seed xor the batch's position.
 */
export function batchLength(bytes: Uint8Array, at: number, seed: number): number {
  if (at + HEAD_BYTES > bytes.length) return 0;
  const view = viewOf(bytes);
  if (view.getUint32(at, true) !== crc32(bytes.subarray(at + 4, at + HEAD_BYTES), seed)) return 0;
  return view.getUint32(at + 24, true);
}

/** Decodes the batch in `bytes` without copying, or returns null if its checksum is wrong. */
export function readBatch(bytes: Uint8Array, position: number, fileSeed: number): Batch | null {
  const seed = (fileSeed ^ position) >>> 0;
  const length = batchLength(bytes, 0, seed);
  if (length === 0 || length > bytes.length) return null;
  const view = viewOf(bytes);
  if (view.getUint32(4, true) !== crc32(bytes.subarray(HEAD_BYTES, length), seed)) return null;
  const rows = readRows(view, HEAD_BYTES, view.getUint32(28, true));
  const previousAt = HEAD_BYTES + rows.length * ROW_BYTES;
  const previous = readRows(view, previousAt, view.getUint32(32, true));
  let at = previousAt + previous.length * ROW_BYTES;
  const parts = rows.map((row) => {
    at += row.length;
    return { ...row, bytes: bytes.subarray(at - row.length, at) };
  });
  return {
    number: getUint64(view, 8),
    oldest: getUint64(view, 16),
    end: position + roundUpToPage(length),
    parts,
    previous,
  };
}

function readRows(view: DataView, from: number, count: number): Row[] {
  return Array.from({ length: count }, (_, row) => {
    const at = from + row * ROW_BYTES;
    return {
      directory: view.getUint32(at, true),
      segment: view.getUint32(at + 4, true),
      position: view.getUint32(at + 8, true),
      length: view.getUint32(at + 12, true),
    };
  });
}
