/**
 * This module reads and writes the manifest that a broker keeps next to the log of each
 * replica. It is a small checksummed file that is always replaced atomically. It identifies the
 * Raft group and epoch of the directory even if the log is unreadable, and it records the state of
 * the replica, so that the next start can complete any operation that a crash interrupted.
 *
 * A replica is "listed" if the identity file of the data directory names its Raft group. The states
 * are:
 *
 * - No manifest. If the replica is not listed, it has never voted or acknowledged anything, so
 *   its directory is removed and created again. If it is listed, the file was lost, and the replica
 *   is quarantined.
 * - `open`. The replica participates in its group as soon as the process starts.
 * - `quarantined`. The log is corrupt. The replica may have forgotten a vote or entries that it
 *   acknowledged, so it never participates again. Only its group can allow it to be rebuilt (see
 *   `rebuilding.ts`). A group's only voter cannot be rebuilt, so each start tries to open it again.
 * - `deleting`. A tombstone from the managers has allowed the deletion, and the remaining files are
 *   removed.
 *
 * At startup, the broker treats each replica as follows:
 *
 * - A newly created replica (`open`, not listed) is removed, because it has never participated.
 * - A normal replica (`open`, listed) is opened.
 * - A damaged replica (listed, but its directory is missing, empty, unreadable or belongs to
 *   another replica) is quarantined. The files of another replica are set aside.
 * - A quarantined replica (listed) stays closed until its group has removed it from the membership.
 * - A lost replica (not listed, although the managers have recorded that it started) gets an empty
 *   quarantined directory.
 * - A partly deleted replica (`deleting`) is deleted completely.
 * - A superseded replica (not listed, but used earlier or copied there by hand) is moved to
 *   `set-aside-N`.
 *
 * Crash windows, with the order in which each operation writes to the disk:
 * - Creation writes the directory, the log, the manifest and the list, and then starts the replica.
 *   A creation record may stand in for the syncs of its files (`creation_records.ts`).
 *   After a crash the replica is either unlisted and removed, or listed, open and empty.
 * - Quarantine writes the manifest. After a crash the replica is either quarantined, or its damage
 *   is detected again.
 * - A rebuild writes a new directory with its log and manifest, replaces the old replica with the
 *   new one in the list, and sets the old one aside. After a crash there is either the old
 *   quarantined replica or the new empty one.
 * - Deletion after a tombstone writes `deleting` to the manifest, updates the list and removes the
 *   directory. After a crash the remaining files are removed.
 * - Abandoning an epoch updates the list and sets the old directory aside. After a crash the
 *   replica is either open or set aside.
 * - Moving to the next epoch copies the log under a temporary name, renames the copy, updates the
 *   list and sets the old directory aside. After a crash there is either the new epoch, or the old
 *   epoch, which is then copied again.
 * - Reporting a bootstrapped replica updates the list and sends a heartbeat, after which the
 *   managers record that it has started. After a crash the next heartbeat reports it.
 * - If the broker returns without its data directory, it has a new identity. Its replicas join
 *   their groups empty, and never bootstrap a group.
 * - If the broker returns with an older list, that record of the managers reveals the missing
 *   replica. The replica counts as lost, and its group removes it.
 * - If a partition is moved away from one of its initial members before that member has
 *   bootstrapped, the member bootstraps anyway, so that the others can get its vote. It is removed
 *   afterwards.
 * - If two of three initial members return with new identities, the group has no majority. `cluster
 *   recover` restores it from the third member.
 */

import * as t from "../../base/encoding/codec.ts";
import { unpack } from "../../base/encoding/msgpack.ts";
import { packStandard } from "../../base/encoding/standard_msgpack.ts";
import type { LogId } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import {
  encodeChecked,
  Magic,
  readChecked,
  replaceFile,
} from "../../consensus/storage/file_format.ts";
import { partitionFields } from "../../protocol/method.ts";
import { HOSTING_FILE, joinPath } from "../../consensus/storage/directory/layout.ts";
import { OFFSET_RANGES_LEVEL, WORKFLOWS_LEVEL } from "../../base/stored_levels.ts";

export type HostingState = "open" | "quarantined" | "deleting";

/** On the disk, the state `quarantined` is stored as `fenced` in every format version. */
const storedState = t.word("open", "fenced", "deleting");
const hostingState: t.Codec<HostingState> = {
  encode: (state) => storedState.encode(state === "quarantined" ? "fenced" : state),
  decode(packed, description) {
    const state = storedState.decode(packed, description);
    return state === "fenced" ? "quarantined" : state;
  },
};

const manifestRecord = t.record({
  ...partitionFields,
  topic: t.name,
  partition: t.whole,
  state: hostingState,
  /**
   * The version of the managers' replica assignments that created this replica. Tombstones
   * (instructions to delete a replica) of older versions do not apply to this replica.
   */
  assignedVersion: t.whole,
  /**
   * The point in the log after which this replica may participate in its Raft group (see
   * `lib/consensus/multiraft/repair/rejoin_fence.ts`). Both numbers are zero if there is no such
   * restriction.
   */
  rejoinFence: t.record<LogId>({ index: t.whole, term: t.whole }),
  /** The replica id of the broker that owns this directory. It is null in format version 1. */
  replica: t.nullable(t.token),
  /** It is stored here because a replica may lead before its broker has heard from the managers. */
  firstOffset: t.since(OFFSET_RANGES_LEVEL, t.whole, 0),
  /** The topic's option `holdIds` in the last assignment, which is stored for the same reason. */
  holdsIds: t.since(WORKFLOWS_LEVEL, t.flag, false),
});
export type ReplicaManifest = t.Decoded<typeof manifestRecord>;
const codec = t.extended(manifestRecord, { fields: 7, added: [null] });

/**
 * Returns the manifest in a replica's directory, or null if there is none. Throws `corrupt` if it
 * is damaged.
 */
export function readReplicaManifest(disk: Disk, directory: string): ReplicaManifest | null {
  const path = joinPath(directory, HOSTING_FILE);
  if (!disk.exists(path)) return null;
  return codec.decode(unpack(readChecked(disk, path, Magic.hosting, 0)), "hosting notes");
}

/** Replaces the manifest durably. */
export function writeReplicaManifest(
  disk: Disk,
  directory: string,
  manifest: ReplicaManifest,
): void {
  const bytes = encodeChecked(Magic.hosting, 0, packStandard(codec.encode(manifest)));
  replaceFile(disk, directory, HOSTING_FILE, bytes);
}

/**
 * Returns the name `GROUP@EPOCH`, which identifies a Raft group in logs and messages. Each epoch is
 * therefore a separate Raft group.
 */
export function raftGroupName(
  { raftGroupId, epoch }: { raftGroupId: string; epoch: number },
): string {
  return `${raftGroupId}@${epoch}`;
}

/**
 * Returns a substitute manifest in the state `quarantined` for a replica whose manifest is lost.
 * `group` has the form `GROUP@EPOCH`.
 */
export function manifestForLostReplica(group: string, replica: string): ReplicaManifest {
  const at = group.lastIndexOf("@");
  return {
    raftGroupId: group.slice(0, at),
    epoch: Number(group.slice(at + 1)),
    topic: "unknown",
    partition: 0,
    state: "quarantined",
    assignedVersion: 0,
    rejoinFence: { index: 0, term: 0 },
    replica,
    firstOffset: 0,
    holdsIds: false,
  };
}
