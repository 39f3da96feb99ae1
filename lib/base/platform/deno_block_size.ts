/**
 * Linux counts a file system's blocks in units of `f_frsize`, but Deno's `statfs` returns
 * `f_bsize`, the preferred size of a transfer, even as `frsize`. They differ on some FUSE mounts. On
 * virtiofs, which Docker Desktop uses for bind mounts, the free space would be 256 times too large.
 */

import { utf8 } from "../encoding/bytes.ts";
import { OS } from "./deno_os.ts";

const SYMBOLS = { statvfs: { parameters: ["buffer", "buffer"], result: "i32" } } as const;
/** `struct statvfs` has 14 words on 64-bit systems, and `f_frsize` is the second. */
const [RESULT_WORDS, FRSIZE_WORD] = [32, 1];

let loaded: Deno.DynamicLibrary<typeof SYMBOLS>["symbols"] | null = null;

/** Call it before the permission to load libraries is revoked. The loaded function keeps working. */
export function loadStatvfs(): void {
  if (loaded !== null || OS !== "linux") return;
  if (Deno.permissions.querySync({ name: "ffi" }).state !== "granted") return;
  try {
    loaded = Deno.dlopen("libc.so.6", SYMBOLS).symbols;
  } catch {
    // The system has another C library.
  }
}

/** Returns the unit in which a directory's file system counts blocks, or null if that is unknown. */
export function blockBytesOf(directory: string): number | null {
  loadStatvfs();
  const result = new BigUint64Array(RESULT_WORDS);
  if (loaded?.statvfs(utf8(`${directory}\0`) as Uint8Array<ArrayBuffer>, result) !== 0) return null;
  return Number(result[FRSIZE_WORD]) || null;
}
