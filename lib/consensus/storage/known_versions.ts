/**
 * A start looks at all version numbers of a data directory before it writes anything. So one that
 * is refused leaves the directory as it was, for the trilog that can open it.
 *
 * With thousands of groups that takes seconds. The file `opened` spares them where the last start
 * was one of a trilog with the same formats:
 *
 *   0  preamble, length and checksum as in every small file (file_format.ts)
 *  24  u64  start counter
 *  32  u32  CRC-32 of the replica id
 *  36  u32  format version
 *  40  u32  highest level
 *
 * It is written when its start is counted durably, and never synced: without it all is looked at.
 */

import { crc32 } from "node:zlib";
import { equalBytes, utf8, viewOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL } from "../../base/levels.ts";
import { type Disk, fits, withFile } from "./disk.ts";
import { checkStart, encodeChecked, FORMAT_VERSION, Magic, readChecked } from "./file_format.ts";
import { type GroupDirectory, listGroups } from "./groups.ts";
import {
  IDENTITY_FILE,
  joinPath,
  JOURNAL_DIRECTORY,
  NOTES_FILE,
  OPENED_FILE,
  parseSnapshotName,
  STARTS_FILE,
  SYNC_MARK_FILE,
} from "./layout.ts";
import { setUint64 } from "./record.ts";
import { BLOCK_BYTES, openSnapshotFile } from "./snapshot_format.ts";
import type { Start } from "./start_count.ts";

/** Whether the last start was one of this trilog, or of one with the same formats. Throws `corrupt`. */
export function wasOpenedHere(disk: Disk, start: Start): boolean {
  const stored = readOpened(disk);
  return stored !== null && equalBytes(stored, statementOf(start));
}

/** What the file says; null where there is none. Throws `corrupt`. */
export function readOpened(disk: Disk): Uint8Array | null {
  return disk.exists(OPENED_FILE) ? readChecked(disk, OPENED_FILE, Magic.opened, 0) : null;
}

/** Notes that everything here is known. */
export function noteOpened(disk: Disk, start: Start): void {
  const content = encodeChecked(Magic.opened, 0, statementOf(start));
  fits(() => {
    disk.remove(OPENED_FILE);
    withFile(disk, OPENED_FILE, "create", (file) => file.writeAt(0, content));
  });
}

function statementOf({ replicaId, startCounter }: Start): Uint8Array {
  const bytes = new Uint8Array(20);
  const view = viewOf(bytes);
  setUint64(view, 0, startCounter);
  [crc32(utf8(replicaId)), FORMAT_VERSION, HIGHEST_LEVEL].forEach((value, at) => {
    view.setUint32(8 + 4 * at, value, true);
  });
  return bytes;
}

/** Throws `unsupported_version` where this state cannot be restored; reads no more than needed. */
export type RequireKnownState = (parts: Iterable<Uint8Array>) => void;

/**
 * Throws `unsupported_version` where the directory holds anything that is not known here. What
 * cannot be read is judged when it is opened.
 */
export function requireKnownVersions(
  disk: Disk,
  requireKnownState: RequireKnownState = () => {},
): void {
  const journal = disk.list(JOURNAL_DIRECTORY).map((name) => joinPath(JOURNAL_DIRECTORY, name));
  for (const path of [IDENTITY_FILE, STARTS_FILE, ...journal]) checkFile(disk, path);
  for (const group of listGroups(disk)) {
    for (const name of [NOTES_FILE, SYNC_MARK_FILE]) {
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
  using reader = openSnapshotFile({ disk, directory, identity }, last);
  requireKnownState(reader.parts(BLOCK_BYTES));
}
