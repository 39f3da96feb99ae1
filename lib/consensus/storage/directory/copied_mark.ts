/**
 * The empty file `copied` in the root of a data directory orders its manager or broker to make the
 * jump that follows a start on a copy (`lib/server/copies/DESIGN.md`). It is removed last, so an
 * interrupted jump is repeated.
 */

import { type Disk, withFile } from "../disks/disk.ts";
import { COPIED_FILE } from "./layout.ts";

export function isMarkedAsCopied(disk: Disk): boolean {
  return disk.exists(COPIED_FILE);
}

/**
 * Creates the file durably. Throws `disk_full`. An existing file is not opened, because it belongs to
 * root after `sudo trilog recover`.
 */
export function markAsCopied(disk: Disk): void {
  if (!isMarkedAsCopied(disk)) withFile(disk, COPIED_FILE, "either", (file) => file.syncNow());
  disk.syncDirectory("");
}

/** Removes the file durably, because a mark that reappeared would make a crash look like a copy. */
export function clearCopiedMark(disk: Disk): void {
  disk.remove(COPIED_FILE);
  disk.syncDirectory("");
}
