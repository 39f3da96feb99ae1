/** The file `run` and its present identity show how the server's previous run is related to this one. */

import type { FileIdentity, RunRecord } from "./run_file.ts";

/**
 * `copy` and `possible_copy` mean that the file of a running server is not the one that it wrote. The
 * second is on a file system that may change a file's identity by itself.
 */
export type StartKind = "unknown" | "restart" | "move" | "crash" | "possible_copy" | "copy";

export function startKindOf({ state, fileIdentity }: RunRecord, present: FileIdentity): StartKind {
  const isSameFile = fileIdentity.bornAtMs !== null && present.bornAtMs !== null
    ? fileIdentity.bornAtMs === present.bornAtMs
    : fileIdentity.inode === present.inode;
  if (state === "stopped") return isSameFile ? "restart" : "move";
  if (isSameFile) return "crash";
  return fileIdentity.isReliable && present.isReliable ? "copy" : "possible_copy";
}
