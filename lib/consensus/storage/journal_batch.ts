/**
 * One batch of the journal: copies of what was written to many segments, durable with one sync.
 * Little-endian; a batch begins at a multiple of {@link PAGE_BYTES} of its file.
 *
 *   0  u32  CRC-32 of bytes 4 to 39, seeded
 *   4  u32  CRC-32 of byte 40 to the end of the batch, seeded
 *   8  u64  number of the batch, from 1 in each start of the process
 *  16  u64  number of the oldest batch that segments may still need
 *  24  u32  length of the batch in bytes, without the zeros that fill its last page
 *  28  u32  number of its rows
 *  32  u32  number of rows repeated from the batch before
 *  36  u32  zero
 *  40       its rows, the repeated rows, then the bytes of its rows without gaps
 *
 * A row says where bytes belong:
 *
 *   0  u32  number of the group's directory
 *   4  u32  number of the segment
 *   8  u32  position in the segment
 *  12  u32  length in bytes
 *
 * The seed holds the replica, its start, the journal's file and the position in it. So nothing that
 * an earlier start, an earlier lap or another place of the ring left behind passes for a batch.
 */

import { crc32 } from "node:zlib";
import { utf8, viewOf } from "../../base/bytes.ts";
import { getUint64, setUint64 } from "./record.ts";
import type { Start } from "./start_count.ts";

/** Files of the journal, numbered from 1. */
export const JOURNAL_FILES = 2;
export const PAGE_BYTES = 4096;
const HEAD_BYTES = 40;
const ROW_BYTES = 16;

/** Bytes of one segment that a batch holds. */
export interface Row {
  /** Number of the group's directory. */
  readonly directory: number;
  /** Number of the segment. */
  readonly segment: number;
  readonly position: number;
  readonly length: number;
}

/** A row and its bytes. */
export interface Part extends Row {
  readonly bytes: Uint8Array;
}

export interface Batch {
  readonly number: number;
  readonly oldest: number;
  /** Where the next batch of the same file begins. */
  readonly end: number;
  readonly parts: readonly Part[];
  /** Rows of the batch before, which are known even where that batch has rotted. */
  readonly previous: readonly Row[];
}

/** Seed of the checksums of one file of the journal. */
export function journalSeed({ replicaId, startCounter }: Start, file: number): number {
  return crc32(utf8(`${replicaId}\0journal\0${startCounter}\0${file}`));
}

function roundUpToPage(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

/** Bytes that an empty batch takes behind one with these parts, whose rows it repeats. */
export function sizeAfter(parts: readonly Part[]): number {
  return roundUpToPage(HEAD_BYTES + parts.length * ROW_BYTES);
}

/** Builds batches in one buffer, which the next one overwrites. */
export class BatchWriter {
  private bytes = new Uint8Array(64 * 1024);
  private view = viewOf(this.bytes);
  /** Rows of the last batch that was written. */
  private previous = new Uint8Array(0);
  private rowsEnd = HEAD_BYTES;

  /** Bytes that a batch of `parts` takes in its file. */
  sizeOf(parts: readonly Part[]): number {
    let size = HEAD_BYTES + this.previous.length + parts.length * ROW_BYTES;
    for (const { length } of parts) size += length;
    return roundUpToPage(size);
  }

  /** The batch as whole pages; `seed` is that of the file, `position` the place in it. */
  build(
    place: { readonly seed: number; readonly position: number },
    number: number,
    oldest: number,
    parts: readonly Part[],
  ): Uint8Array {
    const size = this.sizeOf(parts);
    if (size > this.bytes.length) {
      this.bytes = new Uint8Array(2 ** Math.ceil(Math.log2(size)));
      this.view = viewOf(this.bytes);
    }
    const rowsEnd = this.addRows(parts);
    this.bytes.set(this.previous, rowsEnd);
    let end = rowsEnd + this.previous.length;
    for (const { bytes } of parts) {
      this.bytes.set(bytes, end);
      end += bytes.length;
    }
    this.bytes.fill(0, end, size);
    setUint64(this.view, 8, number);
    setUint64(this.view, 16, oldest);
    this.view.setUint32(24, end, true);
    this.view.setUint32(28, parts.length, true);
    this.view.setUint32(32, this.previous.length / ROW_BYTES, true);
    this.view.setUint32(36, 0, true);
    const seed = (place.seed ^ place.position) >>> 0;
    this.view.setUint32(4, crc32(this.bytes.subarray(HEAD_BYTES, end), seed), true);
    this.view.setUint32(0, crc32(this.bytes.subarray(4, HEAD_BYTES), seed), true);
    this.rowsEnd = rowsEnd;
    return this.bytes.subarray(0, size);
  }

  /** The batch that was built last is in its file: the next one repeats its rows. */
  written(): void {
    this.previous = this.bytes.slice(HEAD_BYTES, this.rowsEnd);
  }

  private addRows(parts: readonly Part[]): number {
    let at = HEAD_BYTES;
    for (const { directory, segment, position, length } of parts) {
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
 * Length of the batch whose head begins at `at`, or 0 where there is none. `seed` is that of the
 * file xor the batch's position in it.
 */
export function batchLength(bytes: Uint8Array, at: number, seed: number): number {
  if (at + HEAD_BYTES > bytes.length) return 0;
  const view = viewOf(bytes);
  if (view.getUint32(at, true) !== crc32(bytes.subarray(at + 4, at + HEAD_BYTES), seed)) return 0;
  return view.getUint32(at + 24, true);
}

/** The batch in `bytes`, a view into them, or null where it fails its checksum. */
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
