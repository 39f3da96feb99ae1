/**
 * This module divides the stored state into records, and protects them and the snapshot with
 * checksums from {@link EMBEDDED_CHECKSUMS_LEVEL} on. Lengths and checksums (CRC-32C) have four bytes.
 *
 *     plain record    length, body
 *     checked record  length, checksum of the length, checksum of the body, body
 *     checked state   a plain record with the marker, the snapshot's checksum, checked records
 *
 * A truncated last record is ignored, because its write never completed and no server relies on it.
 * The length has a checksum of its own, so that a damaged one is not mistaken for that. The marker is
 * a complete record, so that earlier releases refuse the state instead of taking it for empty.
 */

import { concatBytes, viewOf } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { pack } from "../../base/encoding/msgpack.ts";
import { TrilogError } from "../../base/errors.ts";
import { EMBEDDED_CHECKSUMS_LEVEL, FIRST_LEVEL } from "../../base/stored_levels.ts";

const WORD_BYTES = 4;
const MARKER = pack("checked");
const MARKER_END = WORD_BYTES + MARKER.length;

export const LOST_STATE_ADVICE =
  "Leave this server stopped, because it could undo committed commands. To replace disks, use startNode";

function word(value: number): Uint8Array {
  const bytes = new Uint8Array(WORD_BYTES);
  viewOf(bytes).setUint32(0, value);
  return bytes;
}

export function frameRecord(body: Uint8Array, level: number = FIRST_LEVEL): Uint8Array {
  const length = word(body.length);
  if (level < EMBEDDED_CHECKSUMS_LEVEL) return concatBytes([length, body]);
  return concatBytes([length, word(crc32c(length)), word(crc32c(body)), body]);
}

export function checkedState(snapshotChecksum: number, firstRecord: Uint8Array): Uint8Array {
  return concatBytes([frameRecord(MARKER), word(snapshotChecksum), firstRecord]);
}

/** Returns the bodies of the complete records. Throws `malformed` if a checksum does not match. */
export function splitState(
  bytes: Uint8Array,
): { bodies: Uint8Array[]; snapshotChecksum: number | null } {
  const view = viewOf(bytes);
  const isChecked = MARKER.every((byte, at) => bytes[WORD_BYTES + at] === byte);
  const headerBytes = isChecked ? 3 * WORD_BYTES : WORD_BYTES;
  const check = (from: number, to: number, checksumAt: number) => {
    if (isChecked && crc32c(bytes, from, to) !== view.getUint32(checksumAt)) {
      throw damaged(`the state at byte ${from}`);
    }
  };
  const bodies: Uint8Array[] = [];
  for (let at = isChecked ? MARKER_END + WORD_BYTES : 0; at + headerBytes <= bytes.length;) {
    check(at, at + WORD_BYTES, at + WORD_BYTES);
    const end = at + headerBytes + view.getUint32(at);
    if (end > bytes.length) break;
    check(at + headerBytes, end, at + 2 * WORD_BYTES);
    bodies.push(bytes.subarray(at + headerBytes, end));
    at = end;
  }
  if (!isChecked) return { bodies, snapshotChecksum: null };
  // The marker and the first record are written atomically.
  if (bodies.length === 0 || view.getUint32(0) !== MARKER.length) throw damaged("the state");
  return { bodies, snapshotChecksum: view.getUint32(MARKER_END) };
}

/** Throws `malformed` if there is a checksum and the snapshot does not match it. */
export function checkSnapshot(snapshot: Uint8Array, checksum: number | null): void {
  if (checksum !== null && crc32c(snapshot) !== checksum) throw damaged("the snapshot");
}

function damaged(what: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode ${what}: it is damaged. ${LOST_STATE_ADVICE}`);
}
