/**
 * This module reads and writes the records of a segment file. A record has a 40-byte little-endian
 * header and a payload:
 *
 *      0  u32  CRC-32 over bytes 4 to the end of the payload, seeded (see {@link checksumSeed})
 *      4  u32  payload length in bytes
 *      8  u8   kind (see {@link RecordKind})
 *      9  u8   entry: its entry kind; hard state: 1 if the payload names a vote; otherwise 0
 *     10  u8   number of padding bytes after the payload, included in the payload length
 *     11  u8   zero
 *     12  u32  bytes of this file that were known to be synced when the record was written
 *     16  u64  entry: index; hard state: commit; header: first index; base: its last index
 *     24  u64  term
 *     32  f64  entry and base: timeMs; emptied entries: timeMs of the last one; otherwise 0
 *     40       payload: the entry's data; the vote; a header or base as MessagePack; or the
 *              number of emptied entries (u32; omitted for a single entry)
 *
 * An emptied entry has lost its command, because an earlier release discarded commands that a later
 * command had superseded. Its index and term remain, so Raft is not affected. Two logs can
 * therefore differ in an entry's data, but only if one of them has none.
 *
 * The checksum seed includes the cluster, group and segment number, and the record's position is
 * mixed in. A misplaced record therefore fails its checksum just like a corrupt one.
 */

import { crc32 } from "node:zlib";
import { assert } from "../../base/assert.ts";
import { acquireBuffer, acquireBytes, releaseBuffer } from "../../base/encoding/buffer_pool.ts";
import { utf8, viewOf } from "../../base/encoding/bytes.ts";
import { readOrCorrupt } from "./recovery/corrupt_file.ts";
import type { ReadableFile } from "./disks/disk.ts";
import { RecordSearch } from "./recovery/record_search.ts";
import type { GroupIdentity } from "./store.ts";

export const RECORD_HEADER_BYTES = 40;

/** The kinds of record. The numbers are stored, so never reuse one. */
export const RecordKind = {
  /** The first record of a segment. */
  header: 1,
  entry: 2,
  /** The term, vote and commit index. */
  hardState: 3,
  /** A record that carries only the synced position. */
  marker: 4,
  /** Records that the log now starts after this snapshot. */
  base: 5,
  /** A run of `EntryKind.emptied` entries of one term, starting at `index`. */
  emptied: 6,
} as const;
export type RecordKind = typeof RecordKind[keyof typeof RecordKind];

const HIGHEST_RECORD_KIND = RecordKind.emptied;
const HIGHEST_ENTRY_KIND = 3;
const TWO_32 = 2 ** 32;
const HIGHEST_UPPER_HALF = 2 ** 21;

export interface RecordFields {
  readonly kind: RecordKind;
  readonly entryKind: number;
  readonly index: number;
  readonly term: number;
  readonly timeMs: number;
  readonly payload: Uint8Array;
}

export interface StoredRecord extends RecordFields {
  /** The record's start position in its file, and the start of the next record. */
  readonly position: number;
  readonly end: number;
  readonly synced: number;
}

/** Returns the number of entries in a record. */
export function countOf({ kind, payload }: RecordFields): number {
  if (kind === RecordKind.entry) return 1;
  if (kind !== RecordKind.emptied) return 0;
  return payload.length === 0 ? 1 : viewOf(payload).getUint32(0, true);
}

/**
 * Returns the record for `count` emptied entries from `index` on. `timeMs` is the timestamp of the
 * last one.
 */
export function emptiedRecord(
  { index, term, timeMs }: Pick<RecordFields, "index" | "term" | "timeMs">,
  count: number,
): RecordFields {
  const payload = new Uint8Array(count === 1 ? 0 : 4);
  if (count > 1) viewOf(payload).setUint32(0, count, true);
  return { kind: RecordKind.emptied, entryKind: 0, index, term, timeMs, payload };
}

/** Returns the payload length from a record's header, which is unverified and may be corrupt. */
export function claimedPayloadBytes(header: Uint8Array): number {
  return Math.max(0, viewOf(header).getUint32(4, true) - header[10]);
}

/**
 * Returns the checksum seed for a segment, or for another file of the group that `part` identifies.
 */
export function checksumSeed(
  identity: Pick<GroupIdentity, "cluster" | "group">,
  part: number | string,
): number {
  return crc32(utf8(`${identity.cluster}\0${identity.group}\0${part}`));
}

function checksum(bytes: Uint8Array, at: number, end: number, seed: number, position: number) {
  return crc32(bytes.subarray(at + 4, end), (seed ^ position) >>> 0);
}

const INITIAL_BUFFER_BYTES = 4096;
/** A larger buffer returns to the pool of the process after its write. */
const MAX_RETAINED_BUFFER_BYTES = 4 * 1024 * 1024;
/** A pooled buffer may be this many times as large as needed, because writes vary in size. */
const BUFFER_SLACK_FACTOR = 2;

/** Collects the records of one write in a buffer that the next write reuses. */
export class RecordWriter {
  private bytes: Uint8Array = new Uint8Array(INITIAL_BUFFER_BYTES);
  private view = viewOf(this.bytes);
  private length = 0;
  private seed = 0;
  private position = 0;
  private synced = 0;

  /**
   * Starts a write at `position` in a segment whose first `synced` bytes are known to be synced.
   */
  start(seed: number, position: number, synced: number): this {
    this.seed = seed;
    this.position = position;
    this.synced = synced;
    this.length = 0;
    return this;
  }

  /** The position of the next record. */
  get end(): number {
    return this.position + this.length;
  }

  /** Makes room for more bytes at once, so that the buffer is not copied while it fills. */
  reserve(bytes: number): void {
    if (this.length + bytes > this.bytes.length) this.grow(this.length + bytes);
  }

  /**
   * Adds a record. `padding` is the number of padding bytes after the payload, and must be less
   * than the header size.
   */
  add(
    kind: RecordKind,
    entryKind: number,
    index: number,
    term: number,
    timeMs: number,
    payload: Uint8Array,
    padding = 0,
  ): void {
    const at = this.length;
    const end = at + RECORD_HEADER_BYTES + payload.length + padding;
    assert(this.position + end < TWO_32, "a segment stays below 4 GiB");
    if (end > this.bytes.length) this.grow(end);
    const view = this.view;
    view.setUint32(at + 4, payload.length + padding, true);
    view.setUint8(at + 8, kind);
    view.setUint8(at + 9, entryKind);
    view.setUint8(at + 10, padding);
    view.setUint8(at + 11, 0);
    view.setUint32(at + 12, this.synced, true);
    setUint64(view, at + 16, index);
    setUint64(view, at + 24, term);
    view.setFloat64(at + 32, timeMs, true);
    this.bytes.set(payload, at + RECORD_HEADER_BYTES);
    if (padding > 0) this.bytes.fill(0, end - padding, end);
    view.setUint32(at, checksum(this.bytes, at, end, this.seed, this.position + at), true);
    this.length = end;
  }

  addRecord({ kind, entryKind, index, term, timeMs, payload }: RecordFields): void {
    this.add(kind, entryKind, index, term, timeMs, payload);
  }

  /** Returns the bytes of the write as a view, which the next `start` overwrites. */
  finish(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /** Gives up the buffer if a large write has enlarged it. The result of `finish` becomes invalid. */
  release(): void {
    if (this.bytes.length <= MAX_RETAINED_BUFFER_BYTES) return;
    releaseBuffer(this.bytes);
    this.bytes = new Uint8Array(INITIAL_BUFFER_BYTES);
    this.view = viewOf(this.bytes);
  }

  private grow(needed: number): void {
    const larger = acquireBuffer(2 ** Math.ceil(Math.log2(needed)), BUFFER_SLACK_FACTOR);
    larger.set(this.bytes.subarray(0, this.length));
    releaseBuffer(this.bytes);
    this.bytes = larger;
    this.view = viewOf(larger);
  }
}

export function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % TWO_32, true);
  view.setUint32(at + 4, Math.floor(value / TWO_32), true);
}

export function packUint64s(...values: number[]): Uint8Array {
  const bytes = new Uint8Array(8 * values.length);
  values.forEach((value, at) => setUint64(viewOf(bytes), 8 * at, value));
  return bytes;
}

export function getUint64(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * TWO_32;
}

/**
 * Reads the records of one file through a buffered window. A window is never overwritten, so
 * payloads are returned as views of it.
 */
export class RecordReader {
  private window: Uint8Array = new Uint8Array(0);
  private view = viewOf(this.window);
  private start = 0;

  constructor(
    private readonly file: Pick<ReadableFile, "readAt">,
    private readonly name: string,
    private readonly seed: number,
    /** The end of the file, or of its valid part. */
    readonly limit: number,
    /** The minimum size of one read. */
    public windowBytes: number,
  ) {}

  /** Returns the record at `position`, or null if the bytes there are not a valid record. */
  at(position: number): StoredRecord | null {
    if (!this.load(position, RECORD_HEADER_BYTES)) return null;
    if (!this.plausible(position - this.start)) return null;
    const length = this.view.getUint32(position - this.start + 4, true);
    if (!this.load(position, RECORD_HEADER_BYTES + length)) return null;
    const at = position - this.start;
    const view = this.view;
    const end = at + RECORD_HEADER_BYTES + length;
    if (view.getUint32(at, true) !== checksum(this.window, at, end, this.seed, position)) {
      return null;
    }
    return {
      kind: view.getUint8(at + 8) as RecordKind,
      entryKind: view.getUint8(at + 9),
      index: getUint64(view, at + 16),
      term: getUint64(view, at + 24),
      timeMs: view.getFloat64(at + 32, true),
      payload: this.window.subarray(at + RECORD_HEADER_BYTES, end - view.getUint8(at + 10)),
      position,
      end: position + RECORD_HEADER_BYTES + length,
      synced: view.getUint32(at + 12, true),
    };
  }

  /** Whether {@link at} would need no read. */
  holdsRecordAt(position: number): boolean {
    const at = position - this.start;
    const roomBytes = this.window.length - at - RECORD_HEADER_BYTES;
    return at >= 0 && roomBytes >= 0 && this.view.getUint32(at + 4, true) <= roomBytes;
  }

  /**
   * Returns the size of an entry's data according to its unverified header, without loading that data.
   * It is 0 if the bytes at `position` do not look like an entry.
   */
  claimedEntryBytes(position: number): number {
    if (!this.load(position, RECORD_HEADER_BYTES)) return 0;
    const at = position - this.start;
    const isEntry = this.plausible(at) && this.window[at + 8] === RecordKind.entry;
    return isEntry ? this.view.getUint32(at + 4, true) - this.window[at + 10] : 0;
  }

  /**
   * Returns the first valid record at or after `from` by trying every position. It loads the rest
   * of the file into memory, and takes time linear in the file's length.
   */
  find(from: number): StoredRecord | null {
    if (from + RECORD_HEADER_BYTES > this.limit) return null;
    if (!this.load(from, this.limit - from)) return null;
    if (this.search?.bytes !== this.window) this.search = new RecordSearch(this.window);
    for (let position = from; position + RECORD_HEADER_BYTES <= this.limit; position += 1) {
      const at = position - this.start;
      if (!this.plausible(at)) continue;
      const end = at + RECORD_HEADER_BYTES + this.view.getUint32(at + 4, true);
      const seed = (this.seed ^ position) >>> 0;
      if (this.view.getUint32(at, true) !== this.search.checksum(at + 4, end, seed)) continue;
      return this.at(position);
    }
    return null;
  }
  private search: RecordSearch | null = null;

  /** Performs cheap checks that rule out most positions before a checksum is computed. */
  private plausible(at: number): boolean {
    const kind = this.window[at + 8];
    return kind >= 1 && kind <= HIGHEST_RECORD_KIND &&
      this.window[at + 9] <= HIGHEST_ENTRY_KIND &&
      this.window[at + 10] < RECORD_HEADER_BYTES && this.window[at + 11] === 0 &&
      this.window[at + 10] <= this.view.getUint32(at + 4, true) &&
      this.view.getUint32(at + 20, true) < HIGHEST_UPPER_HALF &&
      this.view.getUint32(at + 28, true) < HIGHEST_UPPER_HALF &&
      this.start + at + RECORD_HEADER_BYTES + this.view.getUint32(at + 4, true) <= this.limit;
  }

  /** Loads `length` bytes at `position` into the window. Returns false if the file is too short. */
  private load(position: number, length: number): boolean {
    if (position + length > this.limit) return false;
    const inside = position >= this.start &&
      position + length <= this.start + this.window.length;
    if (inside) return true;
    const readBytes = Math.min(Math.max(length, this.windowBytes), this.limit - position);
    const window = acquireBytes(readBytes);
    const count = readOrCorrupt(this.file, this.name, position, window);
    this.window = count === readBytes ? window : window.subarray(0, count);
    this.view = viewOf(this.window);
    this.start = position;
    return count >= length;
  }
}
