/**
 * A restore turns a backup into the directory of a new cluster with one member. That member has new ids
 * and has superseded all replicas of the old cluster, even if there was only one, so a recall never
 * stops it. The identity file is written last, and no node starts on a log without it.
 */

import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import type { Membership, NodeInfo } from "../../consensus/raft/types.ts";
import { DataDirectory, type Identity } from "../../consensus/storage/directory/identity.ts";
import {
  groupDirectory,
  GROUPS_DIRECTORY,
  IDENTITY_FILE,
  LOCK_FILE,
  STARTS_FILE,
} from "../../consensus/storage/directory/layout.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import {
  copyLog,
  firstMembership,
  type LogSource,
} from "../../consensus/storage/recovery/log_copy.ts";
import { openSegmentLog } from "../../consensus/storage/segment_log.ts";
import { MachineAdapter } from "./adapter.ts";
import type { BackupReader } from "./backup_file.ts";
import { APP_GROUP } from "./commands.ts";
import type { Machine } from "./machine.ts";

export interface RestoreTarget extends NodeInfo {
  readonly disk: Disk;
  /** The directory as the user has named it. */
  readonly directory: string;
  readonly newIdentity: () => string;
  /** Lets other work of the program run between two parts. */
  readonly yieldNow: () => Promise<void>;
}

/** A new volume may have `lost+found`, and a failed restore leaves the lock file. */
const HARMLESS_NAMES = [LOCK_FILE, "lost+found"];
const GROUP_NUMBER = 1;
/** The log has no entries, so its segment never fills during the restore. */
const SEGMENT_BYTES = 16 * 1024 * 1024;

/** Reads the whole backup, and loads it into a machine. It writes nothing. */
export async function checkBackup(
  backup: BackupReader,
  factory: () => Machine,
  yieldNow: () => Promise<void>,
): Promise<void> {
  for (const _ of backup.parts()) await yieldNow();
  const adapter = new MachineAdapter(factory);
  const replicated = new SessionMachine(adapter);
  replicated.requireKnown(backup.parts());
  try {
    replicated.restoreParts(backup.parts());
  } finally {
    adapter.dispose();
  }
}

/** Throws `invalid_argument` unless the directory is empty. A failure removes what it has written. */
export async function restoreInto(backup: BackupReader, target: RestoreTarget): Promise<void> {
  const { disk } = target;
  requireEmpty(target);
  const lock = disk.lock(LOCK_FILE);
  try {
    // A node may have used the directory before the lock was taken.
    requireEmpty(target);
    try {
      const identity = newIdentityOf(backup, target);
      await writeLog(backup, identity, target);
      // The constructor stores the identity.
      new DataDirectory(disk, lock, identity);
    } catch (thrown) {
      for (const name of [IDENTITY_FILE, STARTS_FILE, GROUPS_DIRECTORY]) disk.remove(name);
      throw thrown;
    }
  } finally {
    lock.release();
  }
}

function requireEmpty({ disk, directory }: RestoreTarget): void {
  const found = disk.list("").find((name) => !HARMLESS_NAMES.includes(name));
  if (found === undefined) return;
  const reason = `it is not empty, but contains ${found}. Name a new directory`;
  throw new TrilogError("invalid_argument", `Cannot restore into ${directory}: ${reason}`);
}

function newIdentityOf({ header }: BackupReader, target: RestoreTarget): Identity {
  const { name, address, newIdentity } = target;
  const [replicaId, cluster] = [newIdentity(), newIdentity()];
  const membership = {
    ...NO_MEMBERS,
    voters: [replicaId],
    nodes: { [replicaId]: { name, address } },
  };
  return {
    replicaId,
    name,
    cluster,
    startCounter: 0,
    founding: { cluster, membership },
    peerStarts: [],
    superseded: header.replicaIds,
    groups: [{ number: GROUP_NUMBER, group: APP_GROUP }],
    role: APP_GROUP,
    level: levelOf(header.meta.membership),
  };
}

async function writeLog(
  backup: BackupReader,
  { replicaId, founding }: Identity,
  { disk, yieldNow }: RestoreTarget,
): Promise<void> {
  const { cluster, membership } = founding as { cluster: string; membership: Membership };
  const from = logSourceOf(backup);
  const directory = groupDirectory(GROUP_NUMBER);
  disk.makeDirectory(directory);
  const to = openSegmentLog(disk, {
    identity: { cluster, group: APP_GROUP, replica: replicaId },
    directory,
    bootstrap: firstMembership(from, membership),
    segmentBytes: SEGMENT_BYTES,
  });
  try {
    await copyLog(from, to, { membership, term: 0, commands: [], yieldNow });
  } finally {
    to.close();
  }
  for (const parent of [GROUPS_DIRECTORY, ""]) disk.syncDirectory(parent);
}

/** Presents a backup as a log that has a snapshot and no entries. */
function logSourceOf(backup: BackupReader): LogSource {
  const { meta, meta: { last, timeMs, membership } } = backup.header;
  return {
    recovered: {
      hardState: { term: last.term, vote: null, commit: last.index },
      snapshot: meta,
      last,
      lastTimeMs: timeMs,
      baseMembership: membership,
    },
    firstIndex: () => last.index + 1,
    read: () => [],
    exportSnapshot: () => ({ meta, parts: () => backup.parts(), close() {} }),
    close() {},
  };
}
