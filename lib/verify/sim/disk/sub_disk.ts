/**
 * This module presents a directory of a disk as a separate disk, because one process may have
 * several data directories.
 */

import type { Disk } from "../../../consensus/storage/disks/disk.ts";
import { joinPath } from "../../../consensus/storage/directory/layout.ts";

/** Returns the disk that is rooted at `root`. An empty `root` selects the whole disk. */
export function subDisk(disk: Disk, root: string): Disk {
  const at = (path: string) => path === "" ? root : joinPath(root, path);
  return {
    makeDirectory: (path) => disk.makeDirectory(at(path)),
    list: (path) => disk.list(at(path)),
    exists: (path) => disk.exists(at(path)),
    inodeOf: (path) => disk.inodeOf(at(path)),
    remove: (path) => disk.remove(at(path)),
    rename: (from, to) => disk.rename(at(from), at(to)),
    syncDirectory: (path) => disk.syncDirectory(at(path)),
    syncDirectories: (paths) => disk.syncDirectories(paths.map(at)),
    open: (path, mode) => disk.open(at(path), mode),
    lock: (path) => disk.lock(at(path)),
    freeBytes: () => disk.freeBytes(),
  };
}
