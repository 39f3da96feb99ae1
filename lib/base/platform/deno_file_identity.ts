/** A file's birth time and inode number tell it from its copies, if its file system keeps them. */

import { statfsSync, statSync } from "node:fs";
import { OS } from "./deno_os.ts";

const EXT = 0xef53;
const XFS = 0x58465342;
const BTRFS = 0x9123683e;
/** The type of tmpfs. */
const IN_MEMORY = 0x01021994;
/**
 * The types of Linux's `statfs` whose file identities last. `deno task suite file-systems` tries those
 * on disks.
 */
const RELIABLE_TYPES = [EXT, XFS, BTRFS, IN_MEMORY];

/** A file is created and written within this time, unless its disk stalls. */
export const CREATION_MS = 100;

export function fileIdentityOf(
  path: string,
): { bornAtMs: number | null; inode: string; isReliable: boolean } {
  const type = fileSystemTypeOf(path);
  const info = Deno.statSync(path);
  return {
    bornAtMs: type === BTRFS && !hasPlausibleBirth(info) ? null : birthTimeOf(info),
    inode: String(statSync(path, { bigint: true }).ino),
    isReliable: RELIABLE_TYPES.includes(type),
  };
}

/**
 * Btrfs can lose the birth time of a new file in a power failure. A file that is written only once, and
 * any copy of it, is born between the times of its last write and of the last change of its inode.
 */
function hasPlausibleBirth(info: Deno.FileInfo): boolean {
  const bornAtMs = birthTimeOf(info) ?? 0;
  // Deno reports the last of these times in whole seconds.
  return bornAtMs >= Number(info.mtime) - CREATION_MS && bornAtMs < Number(info.ctime) + 1_000;
}

export function birthTimeOf({ birthtime }: Deno.FileInfo): number | null {
  const timeMs = birthtime?.getTime() ?? 0;
  return timeMs > 0 ? timeMs : null;
}

/** Returns 0 if the type is unknown. Other systems do not give their types stable numbers. */
function fileSystemTypeOf(path: string): number {
  try {
    return OS === "linux" ? statfsSync(path).type >>> 0 : 0;
  } catch {
    return 0;
  }
}
