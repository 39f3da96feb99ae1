/**
 * The last resort for a node whose majority is gone for good: offline, its data directory becomes
 * that of a cluster of one member, with all that its log holds, committed or not.
 *
 * It can never mix with the old members again: it has a new replica id, listens to none of theirs,
 * and their messages name an identity that no node has any more. Where nothing else is bound to
 * the cluster's id (the bank, the key-value store), the cluster is a new one as well, so that not
 * even a handshake with an old member succeeds. The managers' cluster keeps its id, since the
 * brokers' data is bound to it.
 *
 * After a crash behind each step, in the order on the disk:
 * - the log is copied under a temporary name: the node as before; the next attempt removes the copy
 * - identity moved to `set-aside-N`: no node starts; the command again puts all back and begins
 *   again
 * - old log moved there, the copy gets its name: the same
 * - new identity stored, old members superseded: alone in the new cluster; old members are refused
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { NO_MEMBERS } from "../raft/membership.ts";
import type { Membership } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import { listGroups } from "../storage/groups.ts";
import { DataDirectory, type Identity, readIdentity } from "../storage/identity.ts";
import { inspectDirectory, type LogInspection } from "../storage/inspect.ts";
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
} from "../storage/layout.ts";
import { copyLog, firstMembership } from "../storage/log_copy.ts";
import { openSegmentLog } from "../storage/segment_log.ts";
import type { GroupIdentity } from "../storage/store.ts";

/**
 * In the set-aside directory until the new identity is stored. Without it an earlier one, from a log
 * that rotted for example, would be taken for an interrupted attempt where the identity is lost.
 */
const UNFINISHED_RECOVERY_FILE = "unfinished-recovery";

/** A node as its directory shows it. */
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
  /** Commands to append, of the group's own kind; `lastIndex`: the last entry before them. */
  readonly commands: (group: string, lastIndex: number) => readonly Uint8Array[];
}

/** What became of it. */
export interface SingleNodeRecovery {
  readonly node: StoredNode;
  readonly cluster: string;
  readonly replicaId: string;
  /** Where the old files are. */
  readonly setAside: string;
}

/** Looks at a directory without changing it; throws where it is none that can be recovered. */
export function readStoredNode(disk: Disk): StoredNode {
  const { identity, groups, faults } = inspectDirectory(disk);
  const fault = [...faults, ...groups.flatMap((group) => group.faults)]
    .find(({ harmless }) => !harmless);
  if (fault !== undefined) throw refused(`${fault.file}: ${fault.problem}`, "corrupt");
  if (identity === null || identity.cluster === null) throw refused("it belongs to no cluster");
  const [found] = groups;
  if (groups.some((group) => group.identity?.group.startsWith("p/"))) {
    throw refused("it is a broker's, whose partitions are recovered one by one");
  }
  if (groups.length !== 1 || found.identity === null || found.log === null) {
    throw refused("it does not hold the log of one node");
  }
  return { identity, group: found.identity, directory: found.directory, log: found.log };
}

/** Does it; throws what {@link readStoredNode} throws, `data_directory_locked` or `disk_full`. */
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
    const membership = aloneIn(node, replicaId);
    const target = { cluster, group, replica: replicaId };
    const number = Math.max(...listGroups(disk).map((found) => found.number)) + 1;
    const copy = groupDirectory(number) + TEMPORARY_SUFFIX;
    let setAside: string;
    try {
      await copyGroup(disk, node, copy, target, membership, options);
      setAside = exchange(disk, node, copy);
    } catch (thrown) {
      // Before the identity is moved nothing has changed, and the copy would only take room.
      if (disk.exists(IDENTITY_FILE)) disk.remove(copy);
      throw thrown;
    }
    const groups = [{ number, group }];
    const identity = { ...successor(node, replicaId, cluster, membership), groups };
    // Storing it is what this is for: from here on the directory is another node's.
    const { hasUnstored } = new DataDirectory(disk, lock, identity);
    if (hasUnstored) {
      throw refused("no space left for its new identity: free some, and do it again", "disk_full");
    }
    disk.remove(joinPath(setAside, UNFINISHED_RECOVERY_FILE));
    disk.syncDirectory(setAside);
    return { node, cluster, replicaId, setAside };
  } finally {
    lock.release();
  }
}

function aloneIn({ identity, log }: StoredNode, replicaId: string): Membership {
  const known = log.membership.nodes[identity.replicaId];
  if (known === undefined) throw refused("its log does not have it as a member");
  const node = { name: identity.name, address: known.address };
  return { ...NO_MEMBERS, voters: [replicaId], nodes: { [replicaId]: node } };
}

function successor(
  { identity, log }: StoredNode,
  replicaId: string,
  cluster: string,
  membership: Membership,
): Identity {
  const former = [...identity.superseded, identity.replicaId, ...Object.keys(log.membership.nodes)];
  return {
    ...identity,
    replicaId,
    cluster,
    startCounter: 0,
    founding: { cluster, membership },
    superseded: [...new Set(former)],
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
    commands: commands(group.group, from.lastIndex()),
    pause: () => Promise.resolve(),
  });
  to.close();
  from.close();
  disk.syncDirectory(GROUPS_DIRECTORY);
}

/** Puts the copy in the old log's place, and the old identity and log aside. */
function exchange(disk: Disk, { directory }: StoredNode, copy: string): string {
  const aside = nextSetAsideDirectory(disk);
  makeDurableDirectory(disk, joinPath(aside, GROUPS_DIRECTORY));
  disk.open(joinPath(aside, UNFINISHED_RECOVERY_FILE), "create").close();
  disk.syncDirectory(aside);
  const moves = [
    [IDENTITY_FILE, joinPath(aside, IDENTITY_FILE)],
    [directory, joinPath(aside, directory)],
    [copy, copy.slice(0, -TEMPORARY_SUFFIX.length)],
  ];
  for (const [from, to] of moves) {
    disk.rename(from, to);
    for (const changed of [aside, joinPath(aside, GROUPS_DIRECTORY), GROUPS_DIRECTORY, ""]) {
      disk.syncDirectory(changed);
    }
  }
  return aside;
}

/** An exchange that a crash interrupted: everything as it was before. */
function undoUnfinished(disk: Disk): void {
  if (disk.exists(IDENTITY_FILE)) return;
  const aside = lastSetAsideDirectory(disk);
  if (aside === undefined || !disk.exists(joinPath(aside, UNFINISHED_RECOVERY_FILE))) return;
  const groups = disk.list(joinPath(aside, GROUPS_DIRECTORY));
  for (const name of disk.list(GROUPS_DIRECTORY)) {
    const isCopy = groups.length > 0 || name.endsWith(TEMPORARY_SUFFIX);
    if (isCopy) disk.remove(joinPath(GROUPS_DIRECTORY, name));
  }
  for (const name of groups) {
    const place = joinPath(GROUPS_DIRECTORY, name);
    disk.rename(joinPath(aside, place), place);
  }
  disk.syncDirectory(GROUPS_DIRECTORY);
  disk.rename(joinPath(aside, IDENTITY_FILE), IDENTITY_FILE);
  disk.syncDirectory("");
  disk.remove(aside);
  readIdentity(disk);
}

/** The entries of the node's log behind its commit index. */
export function uncertainEntries({ log: { last, hardState } }: StoredNode): number {
  return Math.max(0, last.index - hardState.commit);
}

function refused(state: string, code: ErrorCode = "invalid_argument"): TrilogError {
  return new TrilogError(code, `Cannot recover node: ${state}`);
}
