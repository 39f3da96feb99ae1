/**
 * This module revokes the runtime's permissions to run programs and to load libraries. A compiled
 * binary has one set of permissions for all commands, so it starts with both.
 */

import { loadStatvfs } from "../base/platform/deno_block_size.ts";
import { loadSystemLibraries } from "../base/platform/deno_win32.ts";
import type { Permission } from "./command.ts";
import { loadSocketCalls } from "../base/platform/deno_no_delay.ts";

const PERMISSIONS: readonly Permission[] = ["run", "ffi"];

/** Revokes every permission that is not in `kept`, for the rest of the life of this process. */
export function keepOnlyPermissions(kept: readonly Permission[]): void {
  if (hasAllPermissions()) return;
  loadSystemLibraries();
  loadSocketCalls();
  loadStatvfs();
  for (const name of PERMISSIONS) {
    if (!kept.includes(name)) Deno.permissions.revokeSync({ name });
  }
}

/**
 * No build may read the whole environment, so this is true only for `deno run --allow-all`. Such a
 * process keeps its permissions, because Deno allows paths under /dev and /proc only while it has
 * all of them.
 */
function hasAllPermissions(): boolean {
  return Deno.permissions.querySync({ name: "env" }).state === "granted";
}
