/**
 * The file `starts` in the root of a data directory: the start counter of the identity once more,
 * in bytes that are there already. Replacing the identity file needs room for a second one; on a
 * disk without room the counter is overwritten here, in place and durably, so that a server starts.
 *
 *   0  preamble, length and checksum as in every small file (file_format.ts)
 *  24  u64  start counter
 *  32  u64  CRC-32 of the replica id that it belongs to
 *
 * The greater of the two counters counts. The 40 bytes lie within one sector: a crash leaves the
 * old counter or the new one, and the new one is used only after the sync. A file that is missing,
 * damaged or another replica's counts as 0.
 */

import { crc32 } from "node:zlib";
import { utf8, viewOf } from "../../base/bytes.ts";
import { type Disk, fits, withFile } from "./disk.ts";
import { encodeChecked, Magic, readChecked } from "./file_format.ts";
import { STARTS_FILE } from "./layout.ts";
import { getUint64, packUint64s } from "./record.ts";

/** One start of a replica's data directory. */
export interface Start {
  readonly replicaId: string;
  readonly startCounter: number;
}

/** The counter in the file; 0 where there is none for this replica. Throws `corrupt`. */
export function readStartCount(disk: Disk, replicaId: string): number {
  if (!disk.exists(STARTS_FILE)) return 0;
  const view = viewOf(readChecked(disk, STARTS_FILE, Magic.starts, 0));
  return getUint64(view, 8) === crc32(utf8(replicaId)) ? getUint64(view, 0) : 0;
}

/** The last start, by the greater of the two counters. Throws `corrupt`. */
export function lastStart(disk: Disk, { replicaId, startCounter }: Start): Start {
  return { replicaId, startCounter: Math.max(startCounter, readStartCount(disk, replicaId)) };
}

/** Makes the file if it is missing and there is room for it. */
export function reserveStartCount(disk: Disk, start: Start): void {
  if (disk.exists(STARTS_FILE)) return;
  const isMade = fits(() => {
    writeStartCount(disk, start);
    disk.syncDirectory("");
  });
  if (!isMade) disk.remove(STARTS_FILE);
}

/** Stores the counter durably in the file; where that is there, it needs no room. */
export function writeStartCount(disk: Disk, { replicaId, startCounter }: Start): void {
  const payload = packUint64s(startCounter, crc32(utf8(replicaId)));
  withFile(disk, STARTS_FILE, "either", (file) => {
    file.writeAt(0, encodeChecked(Magic.starts, 0, payload));
    file.syncNow();
  });
}
