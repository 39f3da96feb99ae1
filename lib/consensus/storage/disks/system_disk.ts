/** This module opens the real disk for a node that runs inside an application, in Deno or Node.js. */

import { resolve } from "node:path";
import { TrilogError } from "../../../base/errors.ts";
import type { RuntimeFiles } from "../../../base/platform/runtime_files.ts";
import type { Disk } from "./disk.ts";
import { FileDisk } from "./system_file_disk.ts";

export interface SystemDisk {
  readonly disk: Disk;
  /** Ends the thread for syncs, which keeps the process alive. Stop the disk's users first. */
  close(): Promise<void>;
}

/**
 * Creates `directory` if it is missing. It is locked only by `Disk.lock`. `warn` is called once if the
 * file system cannot sync directories.
 */
export async function openSystemDisk(
  directory: string,
  warn: (reason: string) => void = () => {},
): Promise<SystemDisk> {
  // The application may change its working directory later.
  const root = resolve(directory);
  const { files, close } = await openRuntimeFiles();
  try {
    return { disk: new FileDisk(root, warn, files, "the option `directory`"), close };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

async function openRuntimeFiles(): Promise<{ files: RuntimeFiles; close(): Promise<void> }> {
  if (typeof Deno !== "undefined") {
    const { denoFilesForLibrary } = await import("../../../base/platform/deno_files.ts");
    return { files: denoFilesForLibrary(), close: () => Promise.resolve() };
  }
  const { nodeFiles } = await import("../../../base/platform/system_node_files.ts");
  const { SyncThread } = await import("../../../base/platform/system_sync_thread.ts");
  const thread = await SyncThread.start().catch((cause) => {
    throw new TrilogError("disk_failed", `Cannot start the thread for syncs: ${cause}`, { cause });
  });
  return { files: nodeFiles(thread), close: () => thread.close() };
}
