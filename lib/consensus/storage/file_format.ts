/**
 * This module defines the 16-byte preamble that starts every file in all current and future format
 * versions. It also reads and writes small files, which hold one checksummed payload and are
 * replaced as a whole. The preamble is:
 *
 *      0  8 bytes  magic: `trilog` and two letters for the kind of file
 *      8  u32      format version
 *     12  u32      CRC-32 of bytes 0 to 11
 *
 * A small file continues with:
 *
 *     16  u32      payload length
 *     20  u32      CRC-32 of the payload, seeded
 *     24           payload, up to the end of the file
 */

import { crc32 } from "node:zlib";
import { textOf, utf8, viewOf } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL } from "../../base/levels.ts";
import { FIRST_LEVEL } from "../../base/stored_levels.ts";
import { type Disk, type DiskFile, type ReadableFile, withFile } from "./disks/disk.ts";
import { joinPath, TEMPORARY_SUFFIX } from "./directory/layout.ts";
import { corrupt, readOrCorrupt } from "./recovery/corrupt_file.ts";

/**
 * The format version that this build writes. Older files can still be read, and information that
 * they lack is treated as unknown.
 *
 * - Since version 2, segments, a broker's `hosting` files and the identity file name the replica
 *   and its groups.
 * - Since version 3, the journal may hold data that is not yet synced in the segments.
 * - Since version 4, segments may be rewritten without superseded commands.
 */
export const FORMAT_VERSION = 4;
const OLDEST_VERSION = 1;
export const PREAMBLE_BYTES = 16;

/**
 * Returns the identity file's format version for a feature level. The file has the version of the
 * highest level stored in its directory, so a build refuses a directory with an unsupported level
 * before it reads anything else.
 */
export function versionOfLevel(level: number): number {
  return FORMAT_VERSION - FIRST_LEVEL + level;
}

export const Magic = {
  segment: "trilogSG",
  index: "trilogIX",
  snapshot: "trilogSN",
  identity: "trilogID",
  hosting: "trilogHO",
  syncMark: "trilogSY",
  starts: "trilogST",
  opened: "trilogOP",
  clockJump: "trilogCJ",
  replayMark: "trilogRM",
  run: "trilogRN",
  users: "trilogUS",
  journal: "trilogJO",
  creation: "trilogCR",
  libraryBackup: "trilogLB",
} as const;
export type Magic = typeof Magic[keyof typeof Magic];

const CHECKED_HEADER_BYTES = PREAMBLE_BYTES + 8;

export function preamble(magic: Magic, version: number = FORMAT_VERSION): Uint8Array {
  const bytes = new Uint8Array(PREAMBLE_BYTES);
  bytes.set(utf8(magic));
  const view = viewOf(bytes);
  view.setUint32(8, version, true);
  view.setUint32(12, crc32(bytes.subarray(0, 12)), true);
  return bytes;
}

/**
 * Returns the format version of a file. Throws `corrupt` unless `bytes` start with a valid preamble
 * for `magic` (or for any kind if it is null), and `unsupported_version` if a newer trilog wrote
 * the file.
 */
export function checkPreamble(bytes: Uint8Array, magic: Magic | null, name: string): number {
  if (bytes.length < PREAMBLE_BYTES) throw corrupt(name, 0, "it is too short to be a trilog file");
  const view = viewOf(bytes);
  if (view.getUint32(12, true) !== crc32(bytes.subarray(0, 12))) {
    throw corrupt(name, 0, "its first bytes fail their checksum");
  }
  const kind = textOf(bytes.subarray(0, 8));
  if (magic !== null && kind !== magic) {
    throw corrupt(name, 0, "it is another kind of file");
  }
  const version = view.getUint32(8, true);
  const newest = kind === Magic.identity ? versionOfLevel(HIGHEST_LEVEL) : FORMAT_VERSION;
  if (version < OLDEST_VERSION || version > newest) {
    throw new TrilogError(
      "unsupported_version",
      `Cannot read ${name}: a newer trilog wrote it (format version ${version}, this one reads ` +
        `versions up to ${newest}). Start the newer one; nothing was changed`,
    );
  }
  return version;
}

/** Checks the preamble of an open file. */
export function checkStart(file: ReadableFile, magic: Magic | null, name: string): void {
  const start = new Uint8Array(PREAMBLE_BYTES);
  checkPreamble(start.subarray(0, readOrCorrupt(file, name, 0, start)), magic, name);
}

/** Encodes a small checksummed file. */
export function encodeChecked(
  magic: Magic,
  seed: number,
  payload: Uint8Array,
  version?: number,
): Uint8Array {
  const bytes = new Uint8Array(CHECKED_HEADER_BYTES + payload.length);
  bytes.set(preamble(magic, version));
  bytes.set(payload, CHECKED_HEADER_BYTES);
  const view = viewOf(bytes);
  view.setUint32(PREAMBLE_BYTES, payload.length, true);
  view.setUint32(PREAMBLE_BYTES + 4, crc32(payload, seed), true);
  return bytes;
}

/**
 * Returns the feature level that a file's format version implies. Older formats imply the first
 * level.
 */
export function readLevel(disk: Disk, path: string, magic: Magic): number {
  const version = checkPreamble(readWhole(disk, path), magic, path);
  return Math.max(FIRST_LEVEL, version - versionOfLevel(0));
}

/** Reads the payload of a small checksummed file. Throws `corrupt` or `unsupported_version`. */
export function readChecked(disk: Disk, path: string, magic: Magic, seed: number): Uint8Array {
  return checkedPayload(readWhole(disk, path), path, magic, seed);
}

/** Validates the bytes of a small checksummed file and returns its payload. */
export function checkedPayload(
  bytes: Uint8Array,
  path: string,
  magic: Magic,
  seed: number,
): Uint8Array {
  checkPreamble(bytes, magic, path);
  const isComplete = bytes.length >= CHECKED_HEADER_BYTES &&
    viewOf(bytes).getUint32(PREAMBLE_BYTES, true) === bytes.length - CHECKED_HEADER_BYTES;
  if (!isComplete) throw corrupt(path, PREAMBLE_BYTES, "its length is wrong");
  const payload = bytes.subarray(CHECKED_HEADER_BYTES);
  if (viewOf(bytes).getUint32(PREAMBLE_BYTES + 4, true) !== crc32(payload, seed)) {
    throw corrupt(path, CHECKED_HEADER_BYTES, "its content fails its checksum");
  }
  return payload;
}

/** Replaces a file atomically and durably. */
export function replaceFile(disk: Disk, directory: string, name: string, bytes: Uint8Array): void {
  writeAndRename(disk, joinPath(directory, name), (file) => file.writeAt(0, bytes)).close();
  disk.syncDirectory(directory);
}

/**
 * Writes a file under a temporary name, syncs it, renames it to `path` and returns it open. The
 * caller must sync the directory. A failure leaves nothing behind.
 */
export function writeAndRename(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => void,
): DiskFile {
  return runToCompletion(writeInSteps(disk, path, (file) => {
    write(file);
    return [];
  }));
}

/** Runs a generator to completion and returns its result. */
export function runToCompletion<T>(steps: Generator<unknown, T, void>): T {
  for (let step = steps.next();; step = steps.next()) if (step.done) return step.value;
}

/**
 * Like {@link writeAndRename}, but yields after each item of `write`. If the caller ends the
 * generator early, the temporary file is removed.
 */
export function* writeInSteps(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => Iterable<void>,
): Generator<void, DiskFile, void> {
  const temporary = path + TEMPORARY_SUFFIX;
  let isRenamed = false;
  disk.remove(temporary);
  const file = disk.open(temporary, "create");
  try {
    yield* write(file);
    file.syncNow();
    disk.rename(temporary, path);
    isRenamed = true;
    return file;
  } finally {
    if (!isRenamed) {
      file.close();
      disk.remove(temporary);
    }
  }
}

export function readWhole(disk: Disk, path: string): Uint8Array {
  return withFile(disk, path, "read", (file) => {
    const bytes = new Uint8Array(file.size());
    return bytes.subarray(0, readOrCorrupt(file, path, 0, bytes));
  });
}
