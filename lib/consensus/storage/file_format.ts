/**
 * What all our files share: the first 16 bytes (in every version, also later ones), and small files that
 * hold one checksummed payload and are replaced as a whole.
 *
 *   0  8 bytes  magic: `trilog` and two letters for the kind of file
 *   8  u32      format version
 *  12  u32      CRC-32 of bytes 0 to 11
 *
 * A small file goes on with
 *
 *  16  u32      payload length
 *  20  u32      CRC-32 of the payload, seeded
 *  24           payload, up to the end of the file
 */

import { crc32 } from "node:zlib";
import { textOf, utf8, viewOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../base/levels.ts";
import { type Disk, type DiskFile, type ReadableFile, withFile } from "./disk.ts";
import { joinPath, TEMPORARY_SUFFIX } from "./layout.ts";
import { corrupt, readOrCorrupt } from "./corrupt_file.ts";

/**
 * Version 2: segments, hosting notes and the identity name the replica and its groups. Version 3: a
 * journal may hold what segments have not synced. Version 4: segments may be rewritten without
 * superfluous commands. Older files are read; what they do not say is taken as unknown.
 */
export const FORMAT_VERSION = 4;
const OLDEST_VERSION = 1;
export const PREAMBLE_BYTES = 16;

/**
 * The identity file has the version that belongs to the highest level that is stored beside it: so
 * every build refuses a directory whose level it does not know before it reads anything else.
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
  users: "trilogUS",
  journal: "trilogJO",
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
 * The format version of a file. Throws `corrupt` unless `bytes` begin with a preamble of that kind
 * (null: any), and `unsupported_version` where a newer trilog wrote the file.
 */
export function checkPreamble(bytes: Uint8Array, magic: Magic | null, name: string): number {
  if (bytes.length < PREAMBLE_BYTES) throw corrupt(name, 0, "it is too short to be ours");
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

/** The same of an open file. */
export function checkStart(file: ReadableFile, magic: Magic | null, name: string): void {
  const start = new Uint8Array(PREAMBLE_BYTES);
  checkPreamble(start.subarray(0, readOrCorrupt(file, name, 0, start)), magic, name);
}

/** The bytes of a small checksummed file. */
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

/** The level that a file's version states; files of the first formats have the first. */
export function readLevel(disk: Disk, path: string, magic: Magic): number {
  const version = checkPreamble(readWhole(disk, path), magic, path);
  return Math.max(FIRST_LEVEL, version - versionOfLevel(0));
}

/** The payload of a small checksummed file; throws `corrupt` or `unsupported_version`. */
export function readChecked(disk: Disk, path: string, magic: Magic, seed: number): Uint8Array {
  return checkedPayload(readWhole(disk, path), path, magic, seed);
}

/** The same of a file's bytes. */
export function checkedPayload(
  bytes: Uint8Array,
  path: string,
  magic: Magic,
  seed: number,
): Uint8Array {
  checkPreamble(bytes, magic, path);
  const whole = bytes.length >= CHECKED_HEADER_BYTES &&
    viewOf(bytes).getUint32(PREAMBLE_BYTES, true) === bytes.length - CHECKED_HEADER_BYTES;
  if (!whole) throw corrupt(path, PREAMBLE_BYTES, "its length is wrong");
  const payload = bytes.subarray(CHECKED_HEADER_BYTES);
  if (viewOf(bytes).getUint32(PREAMBLE_BYTES + 4, true) !== crc32(payload, seed)) {
    throw corrupt(path, CHECKED_HEADER_BYTES, "its content fails its checksum");
  }
  return payload;
}

/** Replaces a file durably: at every moment either the old content or the new one is there. */
export function replaceFile(disk: Disk, directory: string, name: string, bytes: Uint8Array): void {
  writeAndRename(disk, joinPath(directory, name), (file) => file.writeAt(0, bytes)).close();
  disk.syncDirectory(directory);
}

/**
 * Writes a file under a temporary name, syncs it and names it `path`; it stays open. The caller syncs
 * the directory. A failure leaves nothing behind.
 */
export function writeAndRename(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => void,
): DiskFile {
  return finish(writeInSteps(disk, path, (file) => {
    write(file);
    return [];
  }));
}

/** Runs all steps at once. */
export function finish<T>(steps: Generator<unknown, T, void>): T {
  for (let step = steps.next();; step = steps.next()) if (step.done) return step.value;
}

/** {@link writeAndRename} with a pause at each item of `write`. To end it early is a failure. */
export function* writeInSteps(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => Iterable<void>,
): Generator<void, DiskFile, void> {
  const temporary = path + TEMPORARY_SUFFIX;
  let isNamed = false;
  disk.remove(temporary);
  const file = disk.open(temporary, "create");
  try {
    yield* write(file);
    file.syncNow();
    disk.rename(temporary, path);
    isNamed = true;
    return file;
  } finally {
    if (!isNamed) {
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
