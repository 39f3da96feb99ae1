/**
 * `trilog recover` on a stopped lone server marks its data as a copy, so that the next start jumps. It
 * also salvages the managers' log, because a server cannot start while files of that log are missing.
 */

import { TrilogError } from "../../base/errors.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";
import { listed } from "../../base/text/listed.ts";
import { planSalvage } from "../../broker/recovery/salvage.ts";
import { markAsCopied } from "../../consensus/storage/directory/copied_mark.ts";
import { compareGroups } from "../../consensus/storage/directory/groups.ts";
import { DataDirectory, readIdentity } from "../../consensus/storage/directory/identity.ts";
import {
  groupDirectory,
  groupNumbers,
  GROUPS_DIRECTORY,
  joinPath,
  LOCK_FILE,
  makeDurableDirectory,
  SET_ASIDE_DIRECTORY,
} from "../../consensus/storage/directory/layout.ts";
import type { Disk, DiskLock } from "../../consensus/storage/disks/disk.ts";
import { unlessCorrupt } from "../../consensus/storage/recovery/corrupt_file.ts";
import { copyLog, firstMembership } from "../../consensus/storage/recovery/log_copy.ts";
import { RecoveryPlanner } from "../../consensus/storage/recovery/recovery_plan.ts";
import { removeFilesAheadOfSegments } from "../../consensus/storage/recovery/torn_copy.ts";
import { openSegmentLog } from "../../consensus/storage/segment_log.ts";
import { readStoredCluster, type StoredCluster } from "./stored_cluster.ts";

const SEGMENT_BYTES = 16 * 2 ** 20;
const RESTORE_ADVICE = "Use another copy, or restore a backup";

/** Reads the manager's disk without changing it. Throws unless the server can jump. */
export function readLoneServer(manager: Disk): StoredCluster {
  const cluster = readStoredCluster(manager);
  if (cluster === null) throw refusal(`its manager has no readable log. ${RESTORE_ADVICE}`);
  if (cluster.others.length > 0) {
    throw refusal(
      `its cluster also has ${listed(cluster.others)}. If most servers are lost, run the command ` +
        "on its subdirectory manager. Otherwise start this server with an empty directory",
    );
  }
  return cluster;
}

/** Throws the errors of {@link readLoneServer}, `data_directory_locked`, `disk_full` or `corrupt`. */
export async function recoverLoneServer(manager: Disk): Promise<StoredCluster> {
  const lock = manager.lock(LOCK_FILE);
  try {
    const cluster = readLoneServer(manager);
    markAsCopied(manager);
    removeFilesAheadOfSegments(manager);
    await salvageManagersLog(manager, lock, cluster);
    return cluster;
  } finally {
    lock.release();
  }
}

/** The copy takes effect when the identity file lists it. A repetition removes an unlisted one. */
async function salvageManagersLog(
  disk: Disk,
  lock: DiskLock,
  { membership }: StoredCluster,
): Promise<void> {
  const identity = readIdentity(disk)!;
  const [found] = compareGroups(disk, identity).intact;
  const logDir = { disk, directory: found.directory, identity: found.identity! };
  if (unlessCorrupt(() => new RecoveryPlanner(logDir, "opening").plan()) !== null) return;
  const yieldNow = () => Promise.resolve();
  const { source, outcome } = await planSalvage(logDir, false, yieldNow, DEFAULT_LIMITS);
  if (outcome.lastIndex === 0 || outcome.droppedEntries > 0) {
    throw refusal(
      `entries in the middle of its manager's log are lost. ${RESTORE_ADVICE}`,
      "corrupt",
    );
  }
  for (const number of groupNumbers(disk)) {
    if (number > found.number) disk.remove(groupDirectory(number));
  }
  const number = found.number + 1;
  const directory = groupDirectory(number);
  const bootstrap = firstMembership(source, membership);
  const options = { ...logDir, directory, bootstrap, segmentBytes: SEGMENT_BYTES };
  const copy = openSegmentLog(disk, options);
  await copyLog(source, copy, { membership, term: 0, commands: [], yieldNow })
    .finally(() => copy.close());
  const groups = [{ number, group: logDir.identity.group }];
  new DataDirectory(disk, lock, identity).setGroups(groups);
  const aside = joinPath(directory, SET_ASIDE_DIRECTORY);
  makeDurableDirectory(disk, aside);
  disk.rename(found.directory, joinPath(aside, "torn-log"));
  for (const changed of [aside, GROUPS_DIRECTORY]) disk.syncDirectory(changed);
}

function refusal(reason: string, code: "corrupt" | "invalid_argument" = "invalid_argument") {
  return new TrilogError(code, `Cannot recover the server: ${reason}`);
}
