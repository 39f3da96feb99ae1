/** The file `run` and its present stamp show how the server's previous run is related to this one. */

import type { FileStamp, RunRecord } from "./run_file.ts";

/**
 * `copy` and `possible_copy` mean that the file of a running server is not the one that it wrote. The
 * second is on a file system that may change a stamp by itself.
 */
export type StartKind = "unknown" | "restart" | "move" | "crash" | "possible_copy" | "copy";

export function startKindOf({ state, stamp }: RunRecord, present: FileStamp): StartKind {
  const isSameFile = stamp.bornAtMs !== null && present.bornAtMs !== null
    ? stamp.bornAtMs === present.bornAtMs
    : stamp.inode === present.inode;
  if (state === "stopped") return isSameFile ? "restart" : "move";
  if (isSameFile) return "crash";
  return stamp.isReliable && present.isReliable ? "copy" : "possible_copy";
}
