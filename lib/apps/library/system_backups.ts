/** Backups are written to, and restored from, the paths of the system that a user names. */

import { statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { yieldToEventLoop } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { openSystemDisk } from "../../consensus/storage/disks/system_disk.ts";
import { BackupReader } from "./backup_file.ts";
import { checkRestoreOptions, requireFile } from "./options.ts";
import { checkBackup, restoreInto } from "./restore.ts";
import type { RestoreOptions } from "./types.ts";

/** Calls `write` with the folder and the name of the file that a user has named for a backup. */
export type WithBackupFile = (
  file: string,
  write: (folder: Disk, name: string) => Promise<void>,
) => Promise<void>;

/** Refuses files in the node's `directory`, which they could damage, and with which they would be lost. */
export function backupFilesOutside(directory: string): WithBackupFile {
  const prefix = join(resolve(directory), "/");
  return async (file, write) => {
    requireFile(file);
    const path = resolve(file);
    const refusal = (reason: string) =>
      new TrilogError("invalid_argument", `Cannot write the backup ${file}: ${reason}`);
    if (path.startsWith(prefix)) {
      throw refusal("it is in the node's directory. Name another folder");
    }
    if (kindOf(path) === "directory") throw refusal("it is a directory. Name a file");
    await withDisk(dirname(path), (folder) => write(folder, basename(path)));
  };
}

export async function restoreOnSystem(file: string, options: RestoreOptions): Promise<void> {
  requireFile(file);
  checkRestoreOptions(options);
  const { name, address, directory, machine } = options;
  const path = resolve(file);
  // Opening a disk would create the missing folder.
  if (kindOf(path) !== "file") {
    const reason = "there is no such file, or it is inaccessible. Check the path";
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

function kindOf(path: string): "file" | "directory" | "inaccessible" {
  try {
    return statSync(path).isDirectory() ? "directory" : "file";
  } catch {
    return "inaccessible";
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
