/** The signs of a copy come from the birth times and inode numbers of the real file system. */

import { existsSync } from "node:fs";
import { join } from "@std/path";
import {
  birthTimeOf,
  CREATION_MS,
  fileIdentityOf,
} from "../../base/platform/deno_file_identity.ts";
import { IDENTITY_FILE, JOURNAL_DIRECTORY } from "../../consensus/storage/directory/layout.ts";
import type { CopySigns } from "./server_run.ts";

/** `manager` and `brokers` are the paths of the data directories of one server. */
export function systemCopySigns(manager: string, brokers: readonly string[]): CopySigns {
  return {
    fileIdentityOf: (name) => fileIdentityOf(join(manager, name)),
    hasCopiedJournal: () =>
      brokers.some((broker) => existsSync(join(broker, JOURNAL_DIRECTORY))) &&
      // A broker rewrites its identity for each new partition, perhaps a moment before it is copied.
      [manager, ...brokers].some(hasCopiedIdentity),
  };
}

/** `tar` and `rsync -a` restore the time of a file's last change, but not that of its birth. */
function hasCopiedIdentity(directory: string): boolean {
  const identity = join(directory, IDENTITY_FILE);
  if (!existsSync(identity)) return false;
  const info = Deno.statSync(identity);
  return (birthTimeOf(info) ?? 0) > (info.mtime?.getTime() ?? Infinity) + CREATION_MS;
}
