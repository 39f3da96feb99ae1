/**
 * This module checks all format versions in a data directory before a start writes anything. A
 * refused start therefore leaves the directory unchanged for a trilog that can open it.
 *
 * With thousands of groups, the check takes seconds. The file `opened` allows skipping it if the
 * previous start was by a trilog with the same formats:
 *
 *      0  preamble, length and checksum as in every small file (file_format.ts)
 *     24  u64  start counter
 *     32  u32  CRC-32 of the replica id
 *     36  u32  format version
 *     40  u32  highest feature level
 *
 * The file is written after the start counter is durable. It is never synced, because losing it
 * only causes a full check.
 */

import { crc32 } from "node:zlib";
import { equalBytes, utf8, viewOf } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import { type Disk, tryWrite, withFile } from "../disks/disk.ts";
import { checkStart, encodeChecked, FORMAT_VERSION, Magic, readChecked } from "../file_format.ts";
import { type GroupDirectory, listGroups } from "./groups.ts";
import {
  HOSTING_FILE,
  IDENTITY_FILE,
  joinPath,
  JOURNAL_DIRECTORY,
  OPENED_FILE,
  parseSnapshotName,
  STARTS_FILE,
  SYNC_MARK_FILE,
} from "./layout.ts";
import { setUint64 } from "../record.ts";
import { BLOCK_BYTES, openSnapshotFile } from "../snapshots/snapshot_format.ts";
import type { Start } from "./start_count.ts";

/** Whether the previous start was by a trilog with the same formats. Throws `corrupt`. */
export function wasOpenedWithSameFormats(disk: Disk, start: Start): boolean {
  const stored = readOpened(disk);
  return stored !== null && equalBytes(stored, openedPayload(start));
}

/** Returns the payload of the `opened` file, or null if there is none. Throws `corrupt`. */
export function readOpened(disk: Disk): Uint8Array | null {
  return disk.exists(OPENED_FILE) ? readChecked(disk, OPENED_FILE, Magic.opened, 0) : null;
}

/** Records that all format versions in the directory are supported. */
export function writeOpened(disk: Disk, start: Start): void {
  const content = encodeChecked(Magic.opened, 0, openedPayload(start));
  tryWrite(() => {
    disk.remove(OPENED_FILE);
    withFile(disk, OPENED_FILE, "create", (file) => file.writeAt(0, content));
  });
}

function openedPayload({ replicaId, startCounter }: Start): Uint8Array {
  const bytes = new Uint8Array(20);
  const view = viewOf(bytes);
  setUint64(view, 0, startCounter);
  [crc32(utf8(replicaId)), FORMAT_VERSION, HIGHEST_LEVEL].forEach((value, at) => {
    view.setUint32(8 + 4 * at, value, true);
  });
  return bytes;
}

/**
 * Throws `unsupported_version` if the state cannot be restored. It reads only as much as necessary.
 */
export type RequireKnownState = (parts: Iterable<Uint8Array>) => void;

/**
 * Throws `unsupported_version` if the directory contains anything that this build does not support.
 * Unreadable files are reported later, when they are opened.
 */
export function requireKnownVersions(
  disk: Disk,
  requireKnownState: RequireKnownState = () => {},
): void {
  const journal = disk.list(JOURNAL_DIRECTORY).map((name) => joinPath(JOURNAL_DIRECTORY, name));
  for (const path of [IDENTITY_FILE, STARTS_FILE, ...journal]) checkFile(disk, path);
  for (const group of listGroups(disk)) {
    for (const name of [HOSTING_FILE, SYNC_MARK_FILE]) {
      checkFile(disk, joinPath(group.directory, name));
    }
    unlessUnreadable(() => {
      if (group.fault !== null) throw group.fault;
      checkNewestSnapshot(disk, group, requireKnownState);
    });
  }
}

function unlessUnreadable(check: () => void): void {
  try {
    check();
  } catch (thrown) {
    if (!(thrown instanceof TrilogError) || thrown.code === "unsupported_version") throw thrown;
  }
}

function checkFile(disk: Disk, path: string): void {
  if (!disk.exists(path)) return;
  unlessUnreadable(() => withFile(disk, path, "read", (file) => checkStart(file, null, path)));
}

function checkNewestSnapshot(
  disk: Disk,
  { directory, identity }: GroupDirectory,
  requireKnownState: RequireKnownState,
): void {
  const last = disk.list(directory).flatMap((name) => parseSnapshotName(name) ?? []).at(-1);
  if (identity === null || last === undefined) return;
  const reader = openSnapshotFile({ disk, directory, identity }, last);
  try {
    requireKnownState(reader.parts(BLOCK_BYTES));
  } finally {
    reader.close();
  }
}
