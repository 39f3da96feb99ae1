/**
 * This module reads and writes a snapshot file, which has this format:
 *
 *      0  preamble (file_format.ts)
 *     16  u32  length of the metadata, u32 its CRC-32, the metadata as MessagePack
 *         64 KiB blocks of the state, each followed by its u32 CRC-32; the last may be shorter
 *         trailer: u64 size of the state, u32 CRC-32 of those eight bytes
 *
 * All checksums are seeded with the cluster, group, last index and term. The checksums of the
 * blocks and the trailer also include the block number.
 */

import { crc32 } from "node:zlib";
import { assert } from "../../../base/assert.ts";
import { EMPTY_BYTES, viewOf } from "../../../base/encoding/bytes.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";
import type { LogId, SnapshotMeta } from "../../raft/types.ts";
import type { Disk, DiskFile } from "../disks/disk.ts";
import { joinPath, snapshotName } from "../directory/layout.ts";
import { checkPreamble, encodeChecked, Magic, PREAMBLE_BYTES } from "../file_format.ts";
import { corrupt, readOrCorrupt } from "../recovery/corrupt_file.ts";
import { checksumSeed, getUint64, setUint64 } from "../record.ts";
import { snapshotMeta } from "../segment.ts";
import type { GroupIdentity, LogDirectory, SnapshotReader, SnapshotWriter } from "../store.ts";

export const BLOCK_BYTES = 64 * 1024;
const STORED_BLOCK_BYTES = BLOCK_BYTES + 4;
/** The number of bytes that are read in one step. */
const PART_BYTES = 4 * BLOCK_BYTES;
const META_AT = PREAMBLE_BYTES + 8;
const END_BYTES = 12;

export function snapshotSeed(identity: GroupIdentity, last: LogId): number {
  return checksumSeed(identity, `snapshot ${last.index} ${last.term}`);
}

function blockChecksum(block: Uint8Array, seed: number, number: number): number {
  return crc32(block, (seed ^ (number + 1)) >>> 0);
}

export function sameId(left: LogId, right: LogId): boolean {
  return left.index === right.index && left.term === right.term;
}

/** Opens a stored snapshot. Throws `corrupt` if its header or trailer is invalid. */
export function openSnapshotFile(logDir: LogDirectory, last: LogId): SnapshotReader {
  const path = joinPath(logDir.directory, snapshotName(last));
  return openStateFile(logDir.disk, path, snapshotSeed(logDir.identity, last), last);
}

/** Opens any file of this format. */
export function openStateFile(disk: Disk, path: string, seed: number, last: LogId): SnapshotReader {
  const file = disk.open(path, "read");
  try {
    return new SnapshotFileReader(file, path, seed, last);
  } catch (thrown) {
    file.close();
    throw thrown;
  }
}

class SnapshotFileReader implements SnapshotReader {
  readonly meta: SnapshotMeta;
  readonly size: number;
  private readonly blocksAt: number;

  /** Throws `corrupt` if the file's header or trailer is invalid. */
  constructor(
    private readonly file: DiskFile,
    private readonly path: string,
    private readonly seed: number,
    last: LogId,
  ) {
    const start = this.bytesAt(0, META_AT);
    checkPreamble(start, Magic.snapshot, path);
    const payload = this.bytesAt(META_AT, viewOf(start).getUint32(PREAMBLE_BYTES, true));
    if (viewOf(start).getUint32(PREAMBLE_BYTES + 4, true) !== crc32(payload, seed)) {
      throw corrupt(path, META_AT, "its metadata fails its checksum");
    }
    this.meta = snapshotMeta.decode(unpack(payload), `meta of ${path}`);
    if (!sameId(this.meta.last, last)) throw corrupt(path, META_AT, "it holds another snapshot");
    this.blocksAt = META_AT + payload.length;
    const endAt = file.size() - END_BYTES;
    const end = this.bytesAt(endAt, END_BYTES);
    this.size = getUint64(viewOf(end), 0);
    const blocks = Math.ceil(this.size / BLOCK_BYTES);
    if (viewOf(end).getUint32(8, true) !== blockChecksum(end.subarray(0, 8), seed, blocks)) {
      throw corrupt(path, endAt, "its end fails its checksum");
    }
    if (this.blocksAt + this.size + blocks * 4 !== endAt) {
      throw corrupt(path, endAt, "its length is wrong");
    }
  }

  read(offset: number, length: number): Uint8Array {
    const end = Math.min(offset + length, this.size);
    if (offset >= end) return EMPTY_BYTES;
    const result = new Uint8Array(end - offset);
    for (let at = offset; at < end;) {
      const number = Math.floor(at / BLOCK_BYTES);
      const block = this.block(number);
      const within = at - number * BLOCK_BYTES;
      const part = block.subarray(within, Math.min(block.length, within + end - at));
      result.set(part, at - offset);
      at += part.length;
    }
    return result;
  }

  *parts(bytes = PART_BYTES): Generator<Uint8Array, void, void> {
    for (let at = 0; at < this.size; at += bytes) yield this.read(at, bytes);
  }

  [Symbol.dispose](): void {
    this.close();
  }

  close(): void {
    this.file.close();
  }

  private block(number: number): Uint8Array {
    const length = Math.min(BLOCK_BYTES, this.size - number * BLOCK_BYTES);
    const position = this.blocksAt + number * STORED_BLOCK_BYTES;
    const stored = this.bytesAt(position, length + 4);
    const block = stored.subarray(0, length);
    if (viewOf(stored).getUint32(length, true) !== blockChecksum(block, this.seed, number)) {
      throw corrupt(this.path, position, `block ${number} fails its checksum`);
    }
    return block;
  }

  private bytesAt(position: number, length: number): Uint8Array {
    const { file, path } = this;
    if (position < 0 || position + length > file.size()) {
      throw corrupt(path, position, "it is cut off");
    }
    const bytes = new Uint8Array(length);
    const count = readOrCorrupt(file, path, position, bytes);
    if (count < length) throw corrupt(path, position + count, "it is cut off");
    return bytes;
  }
}

/**
 * The block buffer of a finished writer, kept for reuse because most states are much smaller than a
 * block.
 */
let spareBlock: Uint8Array | null = null;

export class SnapshotFileWriter implements SnapshotWriter {
  private readonly file: DiskFile;
  private position: number;
  private readonly block = spareBlock ?? new Uint8Array(STORED_BLOCK_BYTES);
  private filled = 0;
  private blocks = 0;
  size = 0;
  private state: "open" | "ended" | "checked" | "closed" = "open";
  private readBack: SnapshotReader | null = null;
  private checked = 0;

  constructor(
    private readonly disk: Disk,
    private readonly path: string,
    private readonly seed: number,
    readonly meta: SnapshotMeta,
    /** Renames the finished file to its final name. */
    private readonly renameToFinal: () => void,
  ) {
    spareBlock = null;
    disk.remove(path);
    this.file = disk.open(path, "create");
    const start = encodeChecked(Magic.snapshot, seed, pack(snapshotMeta.encode(meta)));
    this.position = start.length;
    this.guard(() => this.file.writeAt(0, start));
  }

  write(part: Uint8Array): void {
    assert(this.state === "open", "a snapshot is written before it is ended or aborted");
    let copiedBytes = 0;
    while (copiedBytes < part.length) {
      const count = Math.min(part.length - copiedBytes, BLOCK_BYTES - this.filled);
      this.block.set(part.subarray(copiedBytes, copiedBytes + count), this.filled);
      this.filled += count;
      copiedBytes += count;
      if (this.filled === BLOCK_BYTES) this.guard(() => this.flush());
    }
    this.size += part.length;
  }

  end(): void {
    assert(this.state === "open", "a snapshot is ended once");
    if (this.filled > 0) this.guard(() => this.flush());
    setUint64(viewOf(this.block), 0, this.size);
    this.filled = 8;
    this.guard(() => this.flush());
    this.state = "ended";
  }

  sync(): Promise<void> {
    assert(this.state !== "closed", "a snapshot is synced before it is published or aborted");
    return this.file.sync();
  }

  check(): boolean {
    assert(this.state === "ended", "a snapshot is checked when it has ended");
    return this.guard(() => {
      this.readBack ??= new SnapshotFileReader(this.file, this.path, this.seed, this.meta.last);
      const { size } = this.readBack;
      if (size !== this.size) {
        const state = `it holds ${size} bytes of state, but ${this.size} bytes were written`;
        throw corrupt(this.path, 0, state);
      }
      this.checked += this.readBack.read(this.checked, PART_BYTES).length;
      if (this.checked < this.size) return false;
      this.state = "checked";
      return true;
    });
  }

  publish(): void {
    assert(this.state === "checked", "a snapshot is published when it was checked");
    this.guard(() => this.renameToFinal());
    this.close();
  }

  commit(): void {
    this.end();
    this.guard(() => this.file.syncNow());
    while (!this.check());
    this.publish();
  }

  abort(): void {
    if (this.state === "closed") return;
    this.close();
    try {
      this.disk.remove(this.path);
    } catch {
      // The original error is the one to report. The file has a temporary name, so the next opening
      // removes it.
    }
  }

  private close(): void {
    this.state = "closed";
    spareBlock = this.block;
    this.file.close();
  }

  /** Writes one block. The trailer has the same format as a block. */
  private flush(): void {
    const checksum = blockChecksum(this.block.subarray(0, this.filled), this.seed, this.blocks);
    viewOf(this.block).setUint32(this.filled, checksum, true);
    this.file.writeAt(this.position, this.block.subarray(0, this.filled + 4));
    this.position += this.filled + 4;
    this.blocks += 1;
    this.filled = 0;
  }

  /** Aborts the snapshot if a write fails, because its space is needed on a full disk. */
  private guard<T>(write: () => T): T {
    try {
      return write();
    } catch (thrown) {
      this.abort();
      throw thrown;
    }
  }
}
