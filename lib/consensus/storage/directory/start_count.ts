/**
 * This module manages the file `starts` in the root of a data directory, which holds a second copy
 * of the identity's start counter. Replacing the identity file needs free space. On a full disk,
 * the counter is instead durably overwritten in this file, so that the server can still start.
 *
 *      0  preamble, length and checksum as in every small file (file_format.ts)
 *     24  u64  start counter
 *     32  u64  CRC-32 of the replica id that it belongs to
 *
 * The higher of the two counters applies. The 40 bytes lie within one sector, so a crash leaves
 * either the old or the new counter, and the new one is used only after the sync. A file that is
 * missing, corrupt or from another replica counts as 0.
 *
 * A start is one run of a server process on a data directory, and the start counter numbers these
 * runs.
 */

import { crc32 } from "node:zlib";
import { utf8, viewOf } from "../../../base/encoding/bytes.ts";
import { type Disk, tryWrite, withFile } from "../disks/disk.ts";
import { encodeChecked, Magic, readChecked } from "../file_format.ts";
import { STARTS_FILE } from "./layout.ts";
import { getUint64, packUint64s } from "../record.ts";

/** One start of a replica's data directory. */
export interface Start {
  readonly replicaId: string;
  readonly startCounter: number;
}

/** Returns the counter in the file, or 0 if there is none for this replica. Throws `corrupt`. */
export function readStartCount(disk: Disk, replicaId: string): number {
  if (!disk.exists(STARTS_FILE)) return 0;
  const view = viewOf(readChecked(disk, STARTS_FILE, Magic.starts, 0));
  return getUint64(view, 8) === crc32(utf8(replicaId)) ? getUint64(view, 0) : 0;
}

/** Returns the last start, using the higher of the two counters. Throws `corrupt`. */
export function lastStart(disk: Disk, { replicaId, startCounter }: Start): Start {
  return { replicaId, startCounter: Math.max(startCounter, readStartCount(disk, replicaId)) };
}

/** Creates the file if it is missing and the disk has space. */
export function reserveStartCount(disk: Disk, start: Start, mode: "synced" | "unsynced"): void {
  if (disk.exists(STARTS_FILE)) return;
  const isCreated = tryWrite(() => {
    writeStartCount(disk, start, mode);
    if (mode === "synced") disk.syncDirectory("");
  });
  if (!isCreated) disk.remove(STARTS_FILE);
}

/** Stores the counter. This needs no free space if the file exists. */
export function writeStartCount(
  disk: Disk,
  { replicaId, startCounter }: Start,
  mode: "synced" | "unsynced" = "synced",
): void {
  const payload = packUint64s(startCounter, crc32(utf8(replicaId)));
  withFile(disk, STARTS_FILE, "either", (file) => {
    file.writeAt(0, encodeChecked(Magic.starts, 0, payload));
    if (mode === "synced") file.syncNow();
  });
}

/** Syncs the file if it exists. The caller must sync the root directory. */
export function syncStartCount(disk: Disk): void {
  if (disk.exists(STARTS_FILE)) withFile(disk, STARTS_FILE, "write", (file) => file.syncNow());
}
