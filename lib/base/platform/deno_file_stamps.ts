/** A file's birth time and inode number tell it from its copies, if its file system keeps them. */

import { statfsSync, statSync } from "node:fs";
import { OS } from "./deno_os.ts";

const EXT = 0xef53;
const XFS = 0x58465342;
const BTRFS = 0x9123683e;
/** The type of tmpfs. */
const IN_MEMORY = 0x01021994;
/** The types of Linux's `statfs` whose stamps last. `deno task suite file-systems` tries those on disks. */
const RELIABLE_TYPES = [EXT, XFS, BTRFS, IN_MEMORY];

export function stampOf(
  path: string,
): { bornAtMs: number | null; inode: string; isReliable: boolean } {
  const type = fileSystemTypeOf(path);
  return {
    // Btrfs can lose the birth time of a new file in a power failure, but never reuses an inode number.
    bornAtMs: type === BTRFS ? null : birthTimeOf(Deno.statSync(path)),
    inode: String(statSync(path, { bigint: true }).ino),
    isReliable: RELIABLE_TYPES.includes(type),
  };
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
