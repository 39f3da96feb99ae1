/**
 * This module combines the state of the local disk with the reports of the peers, to decide whether
 * a Raft group has space for new data and for cleanup.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import { SIGNIFICANT_ROOM_BYTES } from "../../consensus/net/reports/disk_report.ts";
import { quorumValue } from "../../consensus/raft/quorum.ts";
import { type Entry, EntryKind, type ReplicaId } from "../../consensus/raft/types.ts";
import { tryWrite } from "../../consensus/storage/disks/disk.ts";
import { commandKindOf, type PartitionCommand } from "../../partition/commands.ts";
import { isWorthATrim } from "../../partition/retention_plan.ts";
import type { ReplicaSpace } from "../../partition/replica/replica_space.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import type { DiskSpace } from "./disk_space.ts";
import type { ServedPartition } from "../served_partition.ts";
import { type ReportingPeers, VoterRoom } from "./voter_room.ts";
import { isAmongFirst, type Writer } from "../../protocol/cluster/disk_writers.ts";
import { COORDINATOR_TOPIC } from "../../protocol/mod.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

export interface BrokerSpace {
  readonly local: DiskSpace;
  readonly peers: ReportingPeers;
  readonly isReadByWorkGroup: (topic: string) => boolean;
}

/**
 * The commands that free space, and the small ones that such a command may have to follow. The jobs
 * of a queue, which free space by finishing, wait for its fence.
 */
const CLEANUP_COMMANDS: ReadonlySet<PartitionCommand["kind"] | null> = new Set([
  "trim",
  "delete_before",
  "place",
  "stamp",
  "close",
  "pin",
  "forget_ids",
  "fence_earmarks",
]);

/** On a full disk, the log of a coordinator or of the store is replaced by a checkpoint at this size. */
const SHORT_LOG_BYTES = 32 * 1024;

export class GroupSpace implements ReplicaSpace {
  private readonly replica: Replica;
  private readonly rooms: Partial<Record<Writer, VoterRoom>> = {};

  constructor(private readonly served: ServedReplica, private readonly broker: BrokerSpace) {
    this.replica = served.replica;
  }

  isFull(): boolean {
    return this.broker.local.isFull || !this.votersFor("transit").hasMajority(true);
  }

  isShort(): boolean {
    return this.broker.local.isShort || !this.votersFor("streams").hasMajority(true);
  }

  keepsMargin(): boolean {
    return this.broker.local.hasMargin;
  }

  /**
   * A replica that has room never lags, and neither do those that have committed an entry, which are
   * a majority. The group therefore keeps committing in both cases.
   */
  mayLagAt(index: number): boolean {
    const { replica, broker: { local, peers } } = this;
    if (!local.isInMargin || replica.isLeader || this.ownWriter() !== "streams") return false;
    const { membership, commitIndex } = replica.raft;
    const isMajority = (room: VoterRoom) =>
      quorumValue(membership, (id) => Number(room.peerHasRoom(id))) === 1;
    if (isMajority(this.votersFor("streams"))) return true;
    const storing = this.votersFor("transit");
    return index <= commitIndex && isMajority(storing) &&
      membership.voters.every((id) => id === peers.self || storing.peerHasRoom(id));
  }

  cleanupRoomBytes(): number {
    const { local, peers } = this.broker;
    const own = local.report().roomBytes;
    const roomOf = (id: ReplicaId) =>
      id === peers.self ? own : peers.isConnected(id) ? peers.diskOf(id).roomBytes : 0;
    return Math.min(own, quorumValue(this.replica.raft.membership, roomOf));
  }

  optionalRoomBytes(): number {
    const { local } = this.broker;
    // A peer that is briefly disconnected has no room for cleanup, but its disk is not full.
    const roomBytes = this.isFull() ? this.cleanupRoomBytes() : local.recentRoomBytes();
    return roomBytes - local.disk.targetBytes / 2;
  }

  othersRoomBytes(): number {
    const { local, peers } = this.broker;
    const voters = this.votersFor("transit");
    const roomOf = (id: ReplicaId) => voters.peerHasRoom(id) ? peers.diskOf(id).roomBytes : 0;
    const roomBytes = quorumValue(this.replica.raft.membership, roomOf);
    const hasMoreRoom = roomBytes >= local.recentRoomBytes() + SIGNIFICANT_ROOM_BYTES;
    return hasMoreRoom ? roomBytes - local.disk.targetBytes / 2 : -Infinity;
  }

  requireBestLeader(action: string, bytes: number): void {
    if (bytes <= this.optionalRoomBytes() || this.othersRoomBytes() <= 0) return;
    this.broker.local.recordShortage(bytes);
    this.served.requireSpace(action, bytes, "transit");
  }

  refusal(action: string, bytes: number, writer: Writer = this.ownWriter()): TrilogError | null {
    const voters = this.votersFor(writer);
    const hasSpace = this.broker.local.tryReserve(
      bytes,
      this.replica.raft.membership.voters.length,
      writer,
    );
    const hasMajority = voters.hasMajority(hasSpace);
    if (hasSpace && hasMajority) return null;
    if (hasMajority) voters.transferLeadership();
    const reason = hasSpace ? "the disks of too many replicas are full" : "the disk is full";
    const purpose = writer === "streams" ? "jobs and keys" : "finishing jobs";
    const exception = this.isFull() ? "" : `, apart from a margin for ${purpose}`;
    const advice = "Free disk space, lower a retention limit or delete a topic";
    return new TrilogError(
      "disk_full",
      sentence`Cannot ${action} ${
        partitionNoun(this.served.label)
      }: ${reason}${exception}. ${advice}`,
    );
  }

  private ownWriter(): Writer {
    const { topic } = this.served;
    return topic === COORDINATOR_TOPIC || this.broker.isReadByWorkGroup(topic) ? "jobs" : "streams";
  }

  private votersFor(writer: Writer): VoterRoom {
    const { peers } = this.broker;
    return this.rooms[writer] ??= new VoterRoom(this.replica, peers, (id) => {
      const { isFull, margin } = peers.diskOf(id);
      return isFull || isAmongFirst(margin?.refused ?? 0, writer);
    });
  }
}

/** Lets a partition's cleanup use the whole spare file, and roll the active segment on a full disk. */
export function prioritizeCleanup(partition: ServedPartition, { local }: BrokerSpace): void {
  const { store, checkpoints } = partition.replica;
  checkpoints.isShortOfSpace = () => hasCleanup(partition) && partition.space.isShort();
  store.wrapAppends((entries, append) => {
    if (!entries.every(isCleanup)) {
      if (!partition.space.mayLagAt(entries.at(-1)!.index)) {
        return local.disk.writeFor("data", append);
      }
      const reason = "the rest of the disk is kept for jobs and keys. Free disk space";
      throw new TrilogError(
        "disk_full",
        sentence`Cannot replicate ${partitionNoun(partition.label)}: ${reason}`,
      );
    }
    local.disk.writeFor("cleanup", () => {
      const isRollEntry = entries.length > 0 && commandKindOf(entries[0].data) === "stamp";
      if (isRollEntry && needsEarlyRoll(partition)) tryWrite(() => store.roll());
      append();
    });
  });
}

/**
 * Keeps the log of a coordinator or of the store short while any writer is refused. Job outcomes, offsets
 * and the renewals of locks would otherwise use up the margin and the spare file long before a
 * segment is full.
 */
export function shortenLogWhenFull({ store, checkpoints }: Replica, { local }: BrokerSpace): void {
  let [rollBytes, rolledIndex] = [SHORT_LOG_BYTES, 0];
  checkpoints.keepsOnlyNewest = () => local.isShort;
  store.wrapAppends((entries, append, isElection) => {
    // An election must succeed even if the log has no reserve and job outcomes have used their share.
    if (isElection) return local.disk.writeFor("cleanup", append);
    const isDue = local.isShort && entries.length > 0 &&
      store.activeSegmentBytes() >= Math.max(rollBytes, checkpoints.newestBytes / 2);
    if (isDue) {
      // If the last roll has freed nothing, its checkpoint may not fit, so the next one waits longer.
      rollBytes = store.firstIndex() < rolledIndex ? 2 * rollBytes : SHORT_LOG_BYTES;
      rolledIndex = entries[0].index;
      local.disk.writeFor("cleanup", () => tryWrite(() => store.roll()));
    }
    append();
  });
}

/**
 * Returns whether the next `stamp` command should start a segment. Cleanup skips the active segment,
 * which would never fill up while new data is refused. Every replica rolls at the same entry, so
 * that a trim to that entry frees space on all of them.
 */
export function needsEarlyRoll(partition: ServedPartition): boolean {
  const { replica: { store, checkpoints }, space } = partition;
  // A trim needs a checkpoint, which is taken only at the start of a segment.
  if (checkpoints.isPostponed && checkpoints.isShortOfSpace()) return true;
  if (!partition.isUntilDone() && partition.compaction() === null) return false;
  return space.isShort() && isWorthATrim(0, store.activeSegmentBytes());
}

/** Retention by age is not included, because it has its own schedule of checkpoints. */
function hasCleanup(partition: ServedPartition): boolean {
  return partition.isUntilDone() || partition.compaction() !== null ||
    partition.retention().retentionBytes > 0;
}

function isCleanup({ kind, data }: Entry): boolean {
  // The no-ops of a salvaged log carry its batches.
  if (kind === EntryKind.membership || data.length === 0) return true;
  return CLEANUP_COMMANDS.has(commandKindOf(data));
}
