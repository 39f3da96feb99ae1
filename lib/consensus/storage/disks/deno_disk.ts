/** This module provides the real disk to the `trilog` command, which always runs under Deno. */

import { type FileSystem, fileSystem } from "../../../base/platform/deno_file_system.ts";
import { denoFiles } from "../../../base/platform/deno_files.ts";
import {
  createDurableDirectories,
  FileDisk,
  holderPidPath,
  readHolderPid,
} from "./system_file_disk.ts";

/** See {@link createDurableDirectories}. */
export function createDataDirectories(
  roots: readonly string[],
  system: FileSystem = fileSystem,
): void {
  createDurableDirectories(roots, denoFiles(system));
}

/** Returns a name that is the same for all directories on one file system of this machine. */
export function deviceOf(directory: string): string {
  return String(Deno.statSync(directory).dev);
}

export class DenoDisk extends FileDisk {
  constructor(
    root: string,
    warn: (reason: string) => void = () => {},
    system: FileSystem = fileSystem,
  ) {
    super(root, warn, denoFiles(system), "--data");
  }
}

/**
 * Returns the id of the process that holds a lock file, or null if none does or it could not record
 * its id.
 */
export function lockHolder(path: string, system: FileSystem = fileSystem): number | null {
  let file;
  try {
    file = Deno.openSync(path);
  } catch {
    return null;
  }
  try {
    return file.tryLockSync(false) ? null : readHolderPid(holderPidPath(path, system));
  } finally {
    file.close();
  }
}
