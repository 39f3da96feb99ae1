/**
 * A backup of a library's cluster is one file with this format:
 *
 *      0  preamble, length and checksum as in every small file (file_format.ts)
 *     24  the header as MessagePack
 *         the state of a snapshot, whose size the header gives
 *         u32  CRC-32 of the state
 */

import { crc32 } from "node:zlib";
import { equalBytes, utf8, viewOf } from "../../base/encoding/bytes.ts";
import { type Decoded, list, record, token, whole } from "../../base/encoding/codec.ts";
import { pack, unpack } from "../../base/encoding/msgpack.ts";
import { TrilogError } from "../../base/errors.ts";
import type { ReadableFile } from "../../consensus/storage/disks/disk.ts";
import {
  checkedPayload,
  checkPreamble,
  encodeChecked,
  Magic,
  PREAMBLE_BYTES,
} from "../../consensus/storage/file_format.ts";
import { corrupt, readOrCorrupt } from "../../consensus/storage/recovery/corrupt_file.ts";
import { snapshotMeta } from "../../consensus/storage/segment.ts";

const headerCodec = record({
  meta: snapshotMeta,
  /** The ids of all replicas that the cluster is known to have had. */
  replicaIds: list(token),
  stateBytes: whole,
});
export type BackupHeader = Decoded<typeof headerCodec>;

const HEADER_AT = PREAMBLE_BYTES + 8;
const CHECKSUM_BYTES = 4;
const PART_BYTES = 1024 * 1024;

/** Yields the content of a backup file in parts. */
export function* encodeBackup(
  header: BackupHeader,
  state: Iterable<Uint8Array>,
): Generator<Uint8Array, void, void> {
  yield encodeChecked(Magic.libraryBackup, 0, pack(headerCodec.encode(header)));
  let checksum = 0;
  for (const part of state) {
    checksum = crc32(part, checksum);
    yield part;
  }
  const end = new Uint8Array(CHECKSUM_BYTES);
  viewOf(end).setUint32(0, checksum, true);
  yield end;
}

export class BackupReader {
  readonly header: BackupHeader;
  private readonly stateAt: number;

  /** Throws `invalid_argument` for another kind of file, `corrupt` or `unsupported_version`. */
  constructor(private readonly file: ReadableFile, private readonly name: string) {
    const magic = utf8(Magic.libraryBackup);
    if (file.size() < magic.length || !equalBytes(this.bytesAt(0, magic.length), magic)) {
      const reason = "it is not a backup of trilog/raft. Name a file that node.backup has written";
      throw new TrilogError("invalid_argument", `Cannot restore ${name}: ${reason}`);
    }
    const start = this.bytesAt(0, HEADER_AT);
    checkPreamble(start, Magic.libraryBackup, name);
    this.stateAt = HEADER_AT + viewOf(start).getUint32(PREAMBLE_BYTES, true);
    const payload = checkedPayload(this.bytesAt(0, this.stateAt), name, Magic.libraryBackup, 0);
    this.header = headerCodec.decode(unpack(payload), "backup header");
    if (file.size() !== this.stateAt + this.header.stateBytes + CHECKSUM_BYTES) {
      throw corrupt(name, file.size(), "it is cut off, or has bytes after its end");
    }
  }

  /** Yields the state. It throws `corrupt` after the last part if the checksum does not match. */
  *parts(): Generator<Uint8Array, void, void> {
    const endAt = this.stateAt + this.header.stateBytes;
    let checksum = 0;
    for (let at = this.stateAt; at < endAt; at += PART_BYTES) {
      const part = this.bytesAt(at, Math.min(PART_BYTES, endAt - at));
      checksum = crc32(part, checksum);
      yield part;
    }
    if (viewOf(this.bytesAt(endAt, CHECKSUM_BYTES)).getUint32(0, true) !== checksum) {
      throw corrupt(this.name, this.stateAt, "its state fails its checksum");
    }
  }

  private bytesAt(position: number, length: number): Uint8Array {
    const { file, name } = this;
    if (position + length > file.size()) throw corrupt(name, position, "it is cut off");
    const bytes = new Uint8Array(length);
    const count = readOrCorrupt(file, name, position, bytes);
    if (count < length) throw corrupt(name, position + count, "it is cut off");
    return bytes;
  }
}
