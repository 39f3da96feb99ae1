/** A requested snapshot covers every command that was acknowledged before it, and a backup is its copy. */

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { levelOf } from "../../base/levels.ts";
import { yieldToEventLoop } from "../../base/time/clock.ts";
import { SYNC_BYTES } from "../../consensus/multiraft/snapshots/snapshot_task.ts";
import { withLevel } from "../../consensus/raft/membership.ts";
import { TEMPORARY_SUFFIX } from "../../consensus/storage/directory/layout.ts";
import type { Disk, DiskFile } from "../../consensus/storage/disks/disk.ts";
import type { SnapshotReader } from "../../consensus/storage/store.ts";
import { type BackupHeader, encodeBackup } from "./backup_file.ts";
import type { Machine } from "./machine.ts";
import type { Member } from "./member.ts";
import { timeoutOf } from "./options.ts";
import type { CallOptions } from "./types.ts";

/** A large state takes longer than other calls may, and may first wait for the turns of other members. */
const DEFAULT_SNAPSHOT_TIMEOUT_MS = 600_000;

/** A temporary file is named after its writer's replica id, because members may share a folder. */
const TEMPORARY_PREFIX = "trilog-backup.";

/** The temporary files that each member is writing now. */
const activeFiles = new WeakMap<Member<Machine>, Set<string>>();

export function isTemporaryBackup(name: string): boolean {
  return name.startsWith(TEMPORARY_PREFIX) && /^[^.]+(\.[0-9a-f]{16}){2}\.tmp$/.test(name);
}

export async function takeSnapshot(member: Member<Machine>, options?: CallOptions): Promise<void> {
  member.requireRunning();
  const barrierMs = timeoutOf(options);
  const endMs = member.clock.monotonicMs() + (options?.timeoutMs ?? DEFAULT_SNAPSHOT_TIMEOUT_MS);
  await member.node.service.query(EMPTY_BYTES, false, barrierMs);
  member.requireRunning();
  await member.snapshots.coverApplied(endMs);
}

/** Replaces the file `name` of `disk` atomically. A failure leaves the previous file. */
export async function writeBackup(
  member: Member<Machine>,
  disk: Disk,
  name: string,
  options?: CallOptions,
): Promise<void> {
  await takeSnapshot(member, options);
  member.requireRunning();
  const { checkpoints, store } = member.node.replica!;
  const { directory, options: { newIdentity } } = member.node.process;
  const ownPrefix = `${TEMPORARY_PREFIX}${directory.replicaId}.`;
  const active = activeFiles.get(member) ?? new Set();
  activeFiles.set(member, active);
  // Only one process runs a replica, so its other files are left from a crash.
  for (const file of disk.list("")) {
    if (file.startsWith(ownPrefix) && !active.has(file)) disk.remove(file);
  }
  const temporary = `${ownPrefix}${newIdentity()}${TEMPORARY_SUFFIX}`;
  const snapshot = store.openSnapshot(checkpoints.list().at(-1)!.last.index)!;
  const unblockTrimming = checkpoints.blockTrimming();
  active.add(temporary);
  try {
    await copy(member, snapshot, disk.open(temporary, "create"));
    disk.rename(temporary, name);
    disk.syncDirectory("");
  } finally {
    active.delete(temporary);
    unblockTrimming();
    snapshot.close();
    disk.remove(temporary);
  }
}

/** Closes `file`. */
async function copy(member: Member<Machine>, snapshot: SnapshotReader, file: DiskFile) {
  try {
    let [position, syncedBytes] = [0, 0];
    for (const part of encodeBackup(headerOf(member, snapshot), snapshot.parts())) {
      file.writeAt(position, part);
      position += part.length;
      // A sync of the log may have to wait for this file's unsynced data.
      if (position - syncedBytes >= SYNC_BYTES) {
        await file.sync();
        syncedBytes = position;
      }
      await yieldToEventLoop(member.clock);
      member.requireRunning();
    }
    await file.sync();
  } finally {
    file.close();
  }
}

function headerOf({ node }: Member<Machine>, { meta, size }: SnapshotReader): BackupHeader {
  const { replicaId, superseded } = node.process.directory.stored;
  const members = { ...meta.membership.nodes, ...node.replica!.raft.membership.nodes };
  // The first entries of a new cluster precede the one that raises it to its level.
  const level = Math.max(levelOf(meta.membership), node.bootstrapLevel);
  return {
    meta: { ...meta, membership: withLevel(meta.membership, level) },
    replicaIds: [...new Set([...superseded, replicaId, ...Object.keys(members)])],
    stateBytes: size,
  };
}
