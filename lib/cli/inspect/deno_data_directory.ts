/**
 * This module gives `trilog inspect`, `trilog verify` and `trilog up` read-only access to data
 * directories.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { raftGroupName, readReplicaManifest } from "../../broker/replicas/replica_manifest.ts";
import { readUsers } from "../../broker/links/user_cache.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { DenoDisk, lockHolder } from "../../consensus/storage/disks/deno_disk.ts";
import type { Checks, Fault, GroupCheck } from "../../consensus/storage/recovery/inspect.ts";
import { withJournal } from "../../consensus/storage/journal/journal_view.ts";
import {
  GROUPS_DIRECTORY,
  HOSTING_FILE,
  IDENTITY_FILE,
  joinPath,
  LOCK_FILE,
} from "../../consensus/storage/directory/layout.ts";
import { corrupt, CorruptFileError } from "../../consensus/storage/recovery/corrupt_file.ts";
import { readIdentity } from "../../consensus/storage/directory/identity.ts";

/**
 * Opens a data directory as a server would see it at its next start. That includes the recent
 * writes in the journal, which is the write-ahead file that the Raft groups share. Throws
 * `invalid_argument` if the path is not a data directory. This function never creates a directory.
 */
export function existingDataDirectory(directory: string): Disk {
  return withJournal(storedDataDirectory(directory));
}

/** Like {@link existingDataDirectory}, but shows the files as they are. */
export function storedDataDirectory(directory: string): Disk {
  const refuse = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot read ${directory}: ${reason}`);
  try {
    if (!Deno.statSync(directory).isDirectory) throw refuse("it is not a directory");
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) throw refuse("there is no such directory");
    throw thrown;
  }
  if (isNodeDirectory(directory)) return new DenoDisk(directory);
  const subdirectories = serverSubdirectoriesOf(directory).map((part) => join(directory, part));
  throw refuse(
    subdirectories.length > 0
      ? `it belongs to trilog server; use its subdirectories ${listed(subdirectories)}`
      : "it is not the data directory of a node (use the path that was passed to --data)",
  );
}

function isNodeDirectory(directory: string): boolean {
  return existsSync(directory, { isDirectory: true }) &&
    [IDENTITY_FILE, GROUPS_DIRECTORY].some((name) => existsSync(join(directory, name)));
}

/** Returns the names of the directories of a server's manager and brokers, or none for any other path. */
export function serverSubdirectoriesOf(directory: string): string[] {
  if (!existsSync(directory, { isDirectory: true }) || isNodeDirectory(directory)) return [];
  const cores = [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => /^broker-\d+$/.test(name)).sort();
  return [...SERVER_SUBDIRECTORIES, ...cores].filter((name) =>
    isNodeDirectory(join(directory, name))
  );
}

/** The subdirectories of the data directory of `trilog server`. */
export const SERVER_SUBDIRECTORIES = ["manager", "broker"];

export function hasIdentity(directory: string): boolean {
  // `existsSync` throws for a path below a regular file.
  return existsSync(directory, { isDirectory: true }) && existsSync(join(directory, IDENTITY_FILE));
}

/** Returns the id of the directory's owner if this process runs as root, and the owner is not root. */
export function otherOwnerOf(directory: string): number | null {
  const { uid } = Deno.statSync(directory);
  return uid !== null && uid !== 0 && Deno.uid() === 0 ? uid : null;
}

/**
 * Throws `data_directory_locked` if servers are running in subdirectories of `parent`. Servers are
 * left running if the `trilog up` that started them was killed.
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
      `${listed(servers)}; stop them with: kill ${running.map(({ pid }) => pid).join(" ")}`,
  );
}

/** Returns whether the server with this data directory is or was a member of a cluster. */
export function belongsToCluster(directory: string): boolean {
  try {
    return (readIdentity(new DenoDisk(directory))?.cluster ?? null) !== null;
  } catch (thrown) {
    if (thrown instanceof CorruptFileError) return true;
    throw thrown;
  }
}

/**
 * Checks that the metadata file of a broker's replica is readable, and names the same Raft group as
 * the log in the same directory.
 */
const checkReplicaMetadata: GroupCheck = (disk, { directory, identity }) => {
  const replicaMetadata = readReplicaManifest(disk, directory);
  if (
    replicaMetadata === null || identity === null ||
    raftGroupName(replicaMetadata) === identity.group
  ) return;
  const reason =
    `it belongs to group ${raftGroupName(replicaMetadata)}, but the log next to it belongs to ` +
    `${identity.group}`;
  throw corrupt(joinPath(directory, HOSTING_FILE), 0, reason);
};

/** The checks that run in addition to those of the storage layer. */
export const checks: Checks = { groups: [checkReplicaMetadata], auxiliaryFiles: [readUsers] };

/**
 * Formats a problem that was found in a data directory. The file and offset are added only if the
 * problem text does not include them.
 */
export function faultLine({ file, offset, problem }: Fault): string {
  if (problem.includes(file)) return problem;
  return `${offset === null ? file : `${file} at offset ${offset}`}: ${problem}`;
}
