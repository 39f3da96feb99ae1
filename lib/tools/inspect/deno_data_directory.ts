/** Data directories that are only looked at: for `trilog inspect`, `trilog verify` and `trilog up`. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/listed.ts";
import { raftGroup, readNotes } from "../../queue/broker/hosting_notes.ts";
import { readUsers } from "../../queue/broker/user_copy.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import { DenoDisk, lockHolder } from "../../consensus/storage/deno_disk.ts";
import type { Checks, Fault, GroupCheck } from "../../consensus/storage/inspect.ts";
import { withJournal } from "../../consensus/storage/journal_view.ts";
import {
  GROUPS_DIRECTORY,
  IDENTITY_FILE,
  joinPath,
  LOCK_FILE,
  NOTES_FILE,
} from "../../consensus/storage/layout.ts";
import { corrupt, CorruptFileError } from "../../consensus/storage/corrupt_file.ts";
import { readIdentity } from "../../consensus/storage/identity.ts";

/**
 * The disk as the next start will find it. Throws `invalid_argument` where there is no data directory: none is ever made. */
export function existingDataDirectory(directory: string): Disk {
  const refuse = (state: string) =>
    new TrilogError("invalid_argument", `Cannot look into ${directory}: ${state}`);
  try {
    if (!Deno.statSync(directory).isDirectory) throw refuse("it is not a directory");
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) throw refuse("there is no such directory");
    throw thrown;
  }
  const disk = new DenoDisk(directory);
  if (!disk.exists(IDENTITY_FILE) && !disk.exists(GROUPS_DIRECTORY)) {
    const parts = SERVER_PARTS.map((part) => join(directory, part)).filter(hasIdentity);
    throw refuse(
      parts.length > 0
        ? `it is a server's; its parts are ${listed(parts)}`
        : "it is no data directory of a node (give it what --data was given)",
    );
  }
  return withJournal(disk);
}

/** What `trilog server` has in its directory. */
const SERVER_PARTS = ["manager", "broker"];

function hasIdentity(directory: string): boolean {
  return existsSync(join(directory, IDENTITY_FILE));
}

/**
 * Throws `data_directory_locked` where servers run on directories inside `parent`: they go on when
 * the `trilog up` that started them was killed.
 */
export function refuseRunningServers(parent: string): void {
  const running = [...Deno.readDirSync(parent)].map(({ name }) => name).sort()
    .map((name) => ({ name, pid: lockHolder(join(parent, name, LOCK_FILE)) }))
    .filter(({ pid }) => pid !== null);
  if (running.length === 0) return;
  const servers = running.map(({ name, pid }) => `${name} (process ${pid})`);
  throw new TrilogError(
    "data_directory_locked",
    `Cannot use data directory ${parent}: servers of an earlier trilog up still run on it: ` +
      `${listed(servers)}; this ends them: kill ${running.map(({ pid }) => pid).join(" ")}`,
  );
}

/** Whether the server with this data directory is or was a member of a cluster. */
export function belongsToCluster(directory: string): boolean {
  try {
    return (readIdentity(new DenoDisk(directory))?.cluster ?? null) !== null;
  } catch (thrown) {
    if (thrown instanceof CorruptFileError) return true;
    throw thrown;
  }
}

/** A broker's notes on a replica must be readable and belong to the log beside them. */
const checkNotes: GroupCheck = (disk, { directory, identity }) => {
  const notes = readNotes(disk, directory);
  if (notes === null || identity === null || raftGroup(notes) === identity.group) return;
  const state = `it is of group ${raftGroup(notes)}, the log beside it is of ${identity.group}`;
  throw corrupt(joinPath(directory, NOTES_FILE), 0, state);
};

/** Checks beyond those of the storage layer. */
export const checks: Checks = { groups: [checkNotes], helpers: [readUsers] };

/** A fault for people; most problems name file and offset themselves. */
export function faultLine({ file, offset, problem }: Fault): string {
  if (problem.includes(file)) return problem;
  return `${offset === null ? file : `${file} at offset ${offset}`}: ${problem}`;
}
