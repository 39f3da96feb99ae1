/** The signs of a copy come from the birth times and inode numbers of the real file system. */

import { existsSync, statfsSync, statSync } from "node:fs";
import { join } from "@std/path";
import { OS } from "../../base/platform/deno_os.ts";
import {
  IDENTITY_FILE,
  JOURNAL_DIRECTORY,
  RUN_FILE,
} from "../../consensus/storage/directory/layout.ts";
import type { FileStamp } from "./run_file.ts";
import type { CopySigns } from "./server_run.ts";

const EXT = 0xef53;
const XFS = 0x58465342;
const BTRFS = 0x9123683e;
const TMPFS = 0x01021994;
/** The types of Linux's `statfs` on which a server acts. `deno task suite file-systems` tries them. */
const RELIABLE_TYPES = [EXT, XFS, BTRFS, TMPFS];

/** A file is created and written within this time, unless its disk stalls. */
const CREATION_MS = 100;

/** `manager` and `brokers` are the paths of the data directories of one server. */
export function systemCopySigns(manager: string, brokers: readonly string[]): CopySigns {
  return {
    stampOfRunFile: () => stampOf(join(manager, RUN_FILE)),
    hasCopiedJournal: () => brokers.some(hasCopiedJournal),
  };
}

function stampOf(path: string): FileStamp {
  const type = fileSystemTypeOf(path);
  return {
    // Btrfs can lose the birth time of a new file in a power failure, but never reuses an inode number.
    bornAtMs: type === BTRFS ? null : birthTimeOf(Deno.statSync(path)),
    inode: String(statSync(path, { bigint: true }).ino),
    isReliable: RELIABLE_TYPES.includes(type),
  };
}

/** Returns 0 if the type is unknown. Other systems do not give their types stable numbers. */
function fileSystemTypeOf(path: string): number {
  try {
    return OS === "linux" ? statfsSync(path).type >>> 0 : 0;
  } catch {
    return 0;
  }
}

function birthTimeOf({ birthtime }: Deno.FileInfo): number | null {
  const timeMs = birthtime?.getTime() ?? 0;
  return timeMs > 0 ? timeMs : null;
}

/** A clean stop removes the journal, and `tar` and `rsync -a` restore the time of the last change. */
function hasCopiedJournal(broker: string): boolean {
  const identity = join(broker, IDENTITY_FILE);
  if (!existsSync(join(broker, JOURNAL_DIRECTORY)) || !existsSync(identity)) return false;
  const info = Deno.statSync(identity);
  return (birthTimeOf(info) ?? 0) > (info.mtime?.getTime() ?? Infinity) + CREATION_MS;
}
