/** Backups are written to, and restored from, the paths of the system that a user names. */

import { readlinkSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve, sep } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { yieldToEventLoop } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { openSystemDisk } from "../../consensus/storage/disks/system_disk.ts";
import { isTemporaryBackup } from "./backup.ts";
import { BackupReader } from "./backup_file.ts";
import { checkRestoreOptions, requireFile } from "./options.ts";
import { checkBackup, restoreInto } from "./restore.ts";
import type { RestoreOptions } from "./types.ts";

/** Calls `write` with the folder and the name of the file that a user has named for a backup. */
export type WithBackupFile = (
  file: string,
  write: (folder: Disk, name: string) => Promise<void>,
) => Promise<void>;

/** A running backup writes to its file all the time. A day also allows for a file server's wrong clock. */
const ABANDONED_AFTER_MS = 24 * 3_600_000;
/** Linux follows as many symbolic links in one path. */
const MAX_LINKS = 40;

/**
 * Follows symbolic links. Refuses files in the node's `directory`, which they could damage, and with
 * which they would be lost.
 */
export function backupFilesOutside(directory: string): WithBackupFile {
  // The application may change its working directory later.
  const root = resolve(directory);
  return async (file, write) => {
    requireFile(file);
    const refusal = (reason: string) =>
      new TrilogError("invalid_argument", `Cannot write the backup ${file}: ${reason}`);
    const path = realPathOf(resolve(file));
    if (path === null) throw refusal("its symbolic links form a loop. Name another file");
    if (path.startsWith(join(realPathOf(root) ?? root, "/"))) {
      throw refusal("it is in the node's directory. Name another folder");
    }
    const kind = kindOf(resolve(file));
    const lastPart = file.replaceAll(sep, "/").split("/").at(-1)!;
    if (kind === "directory" || ["", ".", ".."].includes(lastPart)) {
      throw refusal("it is a directory. Name a file");
    }
    if (kind === "special") {
      throw refusal("it is a pipe, a socket or a device. Name a regular file");
    }
    await withDisk(dirname(path), (folder) => {
      removeAbandonedFiles(folder, dirname(path));
      return write(folder, basename(path));
    });
  };
}

/** Resolves the links of an absolute path whose last parts may be missing. Returns null for a loop. */
function realPathOf(path: string, links = 0): string | null {
  if (links > MAX_LINKS) return null;
  const real = unlessInaccessible(() => realpathSync(path));
  if (real !== null || dirname(path) === path) return real ?? path;
  const parent = realPathOf(dirname(path), links);
  if (parent === null) return null;
  const target = unlessInaccessible(() => readlinkSync(path));
  if (target === null) return join(parent, basename(path));
  return realPathOf(resolve(parent, target), links + 1);
}

/** A member that crashed during a backup may never write to this folder again. */
function removeAbandonedFiles(folder: Disk, path: string): void {
  for (const name of folder.list("").filter(isTemporaryBackup)) {
    // The file may belong to another user, or may have been renamed meanwhile.
    unlessInaccessible(() => {
      const ageMs = systemClock.wallMs() - statSync(join(path, name)).mtimeMs;
      if (ageMs > ABANDONED_AFTER_MS) folder.remove(name);
    });
  }
}

export async function restoreOnSystem(file: string, options: RestoreOptions): Promise<void> {
  requireFile(file);
  checkRestoreOptions(options);
  const { name, address, directory, machine } = options;
  const path = resolve(file);
  // Opening a disk would create the missing folder.
  const kind = kindOf(path);
  if (kind !== "file") {
    const reason = kind !== "inaccessible"
      ? "it is not a regular file. Check the path"
      : "there is no such file, or it is inaccessible. Check the path";
    throw new TrilogError("invalid_argument", `Cannot restore ${file}: ${reason}`);
  }
  const yieldNow = () => yieldToEventLoop(systemClock);
  await withDisk(dirname(path), async (folder) => {
    const opened = folder.open(basename(path), "read");
    try {
      const backup = new BackupReader(opened, file);
      await checkBackup(backup, machine, yieldNow);
      const target = { name, address, directory, newIdentity: randomIdentity, yieldNow };
      await withDisk(directory, (disk) => restoreInto(backup, { ...target, disk }));
    } finally {
      opened.close();
    }
  });
}

function kindOf(path: string): "file" | "directory" | "special" | "inaccessible" {
  const stats = unlessInaccessible(() => statSync(path));
  if (stats === null) return "inaccessible";
  return stats.isFile() ? "file" : stats.isDirectory() ? "directory" : "special";
}

function unlessInaccessible<Value>(access: () => Value): Value | null {
  try {
    return access();
  } catch {
    return null;
  }
}

async function withDisk(directory: string, use: (disk: Disk) => Promise<void>): Promise<void> {
  const files = await openSystemDisk(directory);
  try {
    await use(files.disk);
  } finally {
    await files.close();
  }
}
