/**
 * This module implements the last resort for a node whose majority is permanently lost. Offline, it
 * converts the data directory into a cluster of one member that keeps all entries of the log,
 * committed or not.
 *
 * The recovered node can never form a group with the old members again. It has a new replica id and
 * refuses their identities, and their messages address an identity that no longer exists. The bank
 * and the key-value store also get a new cluster id, so that even a handshake with an old member
 * fails. The managers keep their cluster id, because the brokers' data is bound to it.
 *
 * A crash after each step, in the order of the disk operations, has this effect:
 * - The log is copied under a temporary name: The node is unchanged, and the next attempt removes
 *   the copy.
 * - The identity is moved to `set-aside-N`: The node cannot start. Running the command again
 *   restores everything and starts over.
 * - The old log is moved there and the copy is renamed: The effect is the same as in the previous
 *   step.
 * - The new identity is stored: The node is the only member of the new cluster and refuses the old
 *   members.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { NO_MEMBERS } from "../raft/membership.ts";
import type { Membership } from "../raft/types.ts";
import type { Disk } from "../storage/disks/disk.ts";
import { listGroups } from "../storage/directory/groups.ts";
import { DataDirectory, type Identity, readIdentity } from "../storage/directory/identity.ts";
import { inspectDirectory, type LogInspection } from "../storage/recovery/inspect.ts";
import {
  groupDirectory,
  GROUPS_DIRECTORY,
  IDENTITY_FILE,
  joinPath,
  lastSetAsideDirectory,
  LOCK_FILE,
  makeDurableDirectory,
  nextSetAsideDirectory,
  TEMPORARY_SUFFIX,
} from "../storage/directory/layout.ts";
import { copyLog, firstMembership } from "../storage/recovery/log_copy.ts";
import { openSegmentLog } from "../storage/segment_log.ts";
import type { GroupIdentity } from "../storage/store.ts";

/**
 * A marker file that stays in the set-aside directory, which receives the old files, until the new
 * identity is stored. It distinguishes an interrupted recovery from a node that has lost its
 * identity file and has an older set-aside directory, such as one with a corrupt log.
 */
const UNFINISHED_RECOVERY_FILE = "unfinished-recovery";

/** The contents of a node's data directory. */
export interface StoredNode {
  readonly identity: Identity;
  readonly group: GroupIdentity;
  readonly directory: string;
  readonly log: LogInspection;
}

export interface SingleNodeRecoveryOptions {
  readonly newIdentity: () => string;
  readonly segmentBytes: number;
  /** Whether the group's cluster keeps its id. */
  readonly keepsCluster: (group: string) => boolean;
  /** Returns application commands to append after the entry `lastIndex`. */
  readonly commands: (node: StoredNode, lastIndex: number) => readonly Uint8Array[];
}

/** The result of a recovery. */
export interface SingleNodeRecovery {
  readonly node: StoredNode;
  readonly cluster: string;
  readonly replicaId: string;
  /** The directory that holds the old files. */
  readonly setAside: string;
}

/** Reads a data directory without changing it. Throws if it cannot be recovered. */
export function readStoredNode(disk: Disk): StoredNode {
  const { identity, groups, faults } = inspectDirectory(disk);
  const fault = [...faults, ...groups.flatMap((group) => group.faults)]
    .find(({ harmless }) => !harmless);
  if (fault !== undefined) {
    // Cutting this log at the fault could undo any number of topics, permissions or transfers.
    const advice = "A corrupt log of a node cannot be salvaged. Recover another node, or restore " +
      "a backup";
    throw refused(`${fault.file}: ${fault.problem}. ${advice}`, "corrupt");
  }
  if (identity === null || identity.cluster === null) throw refused("it belongs to no cluster");
  const [found] = groups;
  if (groups.some((group) => group.identity?.group.startsWith("p/"))) {
    throw refused("it belongs to a broker, whose partitions are recovered one by one");
  }
  if (groups.length !== 1 || found.identity === null || found.log === null) {
    throw refused("the data directory does not hold the log of a single node");
  }
  return { identity, group: found.identity, directory: found.directory, log: found.log };
}

/**
 * Performs the recovery. Throws the errors of {@link readStoredNode}, `data_directory_locked` or
 * `disk_full`.
 */
export async function recoverSingleNode(
  disk: Disk,
  options: SingleNodeRecoveryOptions,
): Promise<SingleNodeRecovery> {
  const lock = disk.lock(LOCK_FILE);
  try {
    undoUnfinished(disk);
    const node = readStoredNode(disk);
    const { group } = node.group;
    const replicaId = options.newIdentity();
    const cluster = options.keepsCluster(group) ? node.group.cluster : options.newIdentity();
    const membership = singleMemberMembership(node, replicaId);
    const target = { cluster, group, replica: replicaId };
    const number = Math.max(...listGroups(disk).map((found) => found.number)) + 1;
    const copy = groupDirectory(number) + TEMPORARY_SUFFIX;
    let setAside: string;
    try {
      await copyGroup(disk, node, copy, target, membership, options);
      setAside = swapInCopy(disk, node, copy);
    } catch (thrown) {
      // If the identity has not been moved, nothing has changed, and the copy would only waste
      // space.
      if (disk.exists(IDENTITY_FILE)) disk.remove(copy);
      throw thrown;
    }
    const groups = [{ number, group }];
    const identity = { ...recoveredIdentity(node, replicaId, cluster, membership), groups };
    // The constructor stores the identity, after which the directory belongs to the new node.
    const { hasUnstored } = new DataDirectory(disk, lock, identity);
    if (hasUnstored) {
      throw refused(
        "no space left for its new identity; free some space and run the command again",
        "disk_full",
      );
    }
    disk.remove(joinPath(setAside, UNFINISHED_RECOVERY_FILE));
    disk.syncDirectory(setAside);
    return { node, cluster, replicaId, setAside };
  } finally {
    lock.release();
  }
}

function singleMemberMembership({ identity, log }: StoredNode, replicaId: string): Membership {
  const entry = log.membership.nodes[identity.replicaId];
  if (entry === undefined) throw refused("its log does not list it as a member");
  const node = { name: identity.name, address: entry.address };
  return { ...NO_MEMBERS, voters: [replicaId], nodes: { [replicaId]: node } };
}

function recoveredIdentity(
  { identity, log }: StoredNode,
  replicaId: string,
  cluster: string,
  membership: Membership,
): Identity {
  const formerIds = [
    ...identity.superseded,
    identity.replicaId,
    ...Object.keys(log.membership.nodes),
  ];
  return {
    ...identity,
    replicaId,
    cluster,
    startCounter: 0,
    founding: { cluster, membership }, // The stored name of the bootstrap record.
    superseded: [...new Set(formerIds)],
  };
}

/** Copies the log into the directory `copy`. */
async function copyGroup(
  disk: Disk,
  node: StoredNode,
  copy: string,
  group: GroupIdentity,
  membership: Membership,
  { segmentBytes, commands }: SingleNodeRecoveryOptions,
): Promise<void> {
  disk.remove(copy);
  disk.makeDirectory(copy);
  const old = { identity: node.group, directory: node.directory };
  const from = openSegmentLog(disk, { ...old, bootstrap: null, segmentBytes });
  const bootstrap = firstMembership(from, membership);
  const to = openSegmentLog(disk, { identity: group, directory: copy, bootstrap, segmentBytes });
  await copyLog(from, to, {
    membership,
    term: 0,
    commands: commands(node, from.lastIndex()),
    yieldNow: () => Promise.resolve(),
  });
  to.close();
  from.close();
  disk.syncDirectory(GROUPS_DIRECTORY);
}

/** Sets the old identity and log aside, and moves the copy to its final name. */
function swapInCopy(disk: Disk, { directory }: StoredNode, copy: string): string {
  const setAsideDirectory = nextSetAsideDirectory(disk);
  makeDurableDirectory(disk, joinPath(setAsideDirectory, GROUPS_DIRECTORY));
  disk.open(joinPath(setAsideDirectory, UNFINISHED_RECOVERY_FILE), "create").close();
  disk.syncDirectory(setAsideDirectory);
  const moves = [
    [IDENTITY_FILE, joinPath(setAsideDirectory, IDENTITY_FILE)],
    [directory, joinPath(setAsideDirectory, directory)],
    [copy, copy.slice(0, -TEMPORARY_SUFFIX.length)],
  ];
  for (const [from, to] of moves) {
    disk.rename(from, to);
    for (
      const changed of [
        setAsideDirectory,
        joinPath(setAsideDirectory, GROUPS_DIRECTORY),
        GROUPS_DIRECTORY,
        "",
      ]
    ) {
      disk.syncDirectory(changed);
    }
  }
  return setAsideDirectory;
}

/** Rolls back a recovery that a crash interrupted. */
function undoUnfinished(disk: Disk): void {
  if (disk.exists(IDENTITY_FILE)) return;
  const setAsideDirectory = lastSetAsideDirectory(disk);
  if (
    setAsideDirectory === undefined ||
    !disk.exists(joinPath(setAsideDirectory, UNFINISHED_RECOVERY_FILE))
  ) return;
  const groups = disk.list(joinPath(setAsideDirectory, GROUPS_DIRECTORY));
  for (const name of disk.list(GROUPS_DIRECTORY)) {
    const isCopy = groups.length > 0 || name.endsWith(TEMPORARY_SUFFIX);
    if (isCopy) disk.remove(joinPath(GROUPS_DIRECTORY, name));
  }
  for (const name of groups) {
    const path = joinPath(GROUPS_DIRECTORY, name);
    disk.rename(joinPath(setAsideDirectory, path), path);
  }
  disk.syncDirectory(GROUPS_DIRECTORY);
  disk.rename(joinPath(setAsideDirectory, IDENTITY_FILE), IDENTITY_FILE);
  disk.syncDirectory("");
  disk.remove(setAsideDirectory);
  readIdentity(disk);
}

/** Returns the number of entries after the commit index in the node's log. */
export function uncertainEntries({ log: { last, hardState } }: StoredNode): number {
  return Math.max(0, last.index - hardState.commit);
}

function refused(reason: string, code: ErrorCode = "invalid_argument"): TrilogError {
  return new TrilogError(code, `Cannot recover node: ${reason}`);
}
