/**
 * MACHINE. This module stores what brokers report about their partitions, namely leaders,
 * memberships, offsets and deleted replicas. The leader of the managers collects heartbeats in
 * memory (`heartbeats.ts`) and proposes one `report` command for all changes.
 *
 * A partition's placement is its list of assigned replicas. A replica that is no longer assigned is
 * retired, which creates a tombstone. A tombstone instructs a broker to delete the replica.
 * Deleting a replica that a majority depends on would lose acknowledged messages, so these rules
 * apply:
 * - Only a tombstone with the right Raft group id and epoch authorises a deletion. Absence from the
 *   assignments never does. The leader sends tombstones only after a read barrier.
 * - A replica is retired only when every broker that could lead the partition has acknowledged the
 *   placement, and only if the placement has not changed since. A leader with an older placement
 *   could promote the replica again.
 * - The partition's most recent leader must also have reported a membership without the replica,
 *   under this placement and with no membership change in progress. The stored membership may be
 *   out of date.
 * - The tombstone is kept until a heartbeat shows that the replica is gone. The broker must have
 *   sent that heartbeat after receiving the tombstone, and after it has finished applying all older
 *   assignments. An earlier heartbeat might omit the replica only because the broker had not
 *   created it yet.
 * - If a broker whose replica was retired is assigned the partition again, the broker joins with an
 *   empty replica after the old one is deleted.
 */

import * as t from "../../base/encoding/codec.ts";
import { change } from "./command.ts";
import { watchingLeaders } from "./leader_rack.ts";
import { leaderReportFields } from "../../protocol/cluster/membership.ts";
import { partitionFields } from "../../protocol/method.ts";
import { type MetadataState, type Partition, tombstoneKey } from "./state.ts";

const partitionReportCodec = t.record({
  ...partitionFields,
  /** The replica id of the broker that reports itself as the leader in `term`. */
  leader: t.token,
  ...leaderReportFields,
});
/** The state that the leader of a partition reported in a heartbeat. */
export type PartitionReport = t.Decoded<typeof partitionReportCodec>;

const replicaFields = { ...partitionFields, replicaId: t.token };

const retirementCodec = t.record({ ...replicaFields, placedVersion: t.whole });
/**
 * A replica to delete, because its Raft group has committed a membership without it. Every broker
 * that could lead the partition had the placement `placedVersion` at the time, so none of them will
 * add the replica back. The retirement is ignored if the placement has changed since.
 */
export type Retirement = t.Decoded<typeof retirementCodec>;

const replicaReportCodec = t.record({
  ...replicaFields,
  quarantined: t.flag,
  placedVersion: t.whole,
});
/**
 * A report that a replica's files are durable on its broker, or that the replica is quarantined.
 * `placedVersion` is the placement that the broker had. The report is ignored if the placement has
 * changed since.
 */
export type ReplicaReport = t.Decoded<typeof replicaReportCodec>;

const completedTombstoneCodec = t.record({
  raftGroupId: t.token,
  replicaId: t.token,
  version: t.whole,
});
/** A tombstone whose replica has been deleted. `version` is the version of the tombstone. */
export type CompletedTombstone = t.Decoded<typeof completedTombstoneCodec>;

const reportFields = t.record({
  partitions: t.list(partitionReportCodec),
  retired: t.list(retirementCodec),
  tombstones: t.list(completedTombstoneCodec),
  replicas: t.list(replicaReportCodec),
});
export type ReportFields = t.Decoded<typeof reportFields>;

export const report = change({
  name: "partitions.report",
  fields: t.extended(reportFields, { fields: 3, added: [[]] }),
  apply(state, fields) {
    watchingLeaders(state, fields.partitions, () => {
      for (const update of fields.partitions) applyReport(state, update);
    });
    for (const update of fields.replicas) applyReplicaReport(state, update);
    const validRetirements = fields.retired.filter((retirement) =>
      isValidRetirement(state, retirement)
    );
    if (validRetirements.length > 0) state.touch(true);
    for (const retirement of validRetirements) retire(state, retirement);
    for (const { raftGroupId, replicaId, version } of fields.tombstones) {
      const key = tombstoneKey(replicaId, raftGroupId);
      if (state.tombstones.get(key)?.version === version) state.tombstones.delete(key);
    }
  },
});

/**
 * Returns the partition updated with a leader's report, or the same object if the report contains
 * nothing new.
 */
export function withLeaderReport(partition: Partition, update: PartitionReport): Partition {
  if (update.epoch !== partition.epoch) return partition;
  const newLeader = update.term > partition.leaderTerm;
  const newMembers = update.membershipIndex > partition.membershipIndex;
  const hasHigherOffsets = update.endOffset > partition.endOffset ||
    update.startOffset > partition.startOffset;
  if (!newLeader && !newMembers && !hasHigherOffsets) return partition;
  return {
    ...partition,
    leader: newLeader ? update.leader : partition.leader,
    leaderTerm: newLeader ? update.term : partition.leaderTerm,
    membershipIndex: newMembers ? update.membershipIndex : partition.membershipIndex,
    voters: newMembers ? update.voters : partition.voters,
    startOffset: Math.max(partition.startOffset, update.startOffset),
    endOffset: Math.max(partition.endOffset, update.endOffset),
  };
}

function applyReport(state: MetadataState, update: PartitionReport): void {
  const before = state.recordOf(update.raftGroupId);
  if (before === undefined || state.brokerOf(update.leader) === undefined) return;
  const after = withLeaderReport(before, update);
  if (after === before) return;
  const hasOnlyNewOffsets = after.leaderTerm === before.leaderTerm &&
    after.voters === before.voters;
  if (!hasOnlyNewOffsets) state.touch(false);
  state.setPartition(after, hasOnlyNewOffsets);
}

/**
 * Returns the partition updated with a replica's report, or the same object if the report contains
 * nothing new.
 */
export function withReplicaReport(partition: Partition, update: ReplicaReport): Partition {
  const { epoch, replicaId, quarantined, placedVersion } = update;
  const hasDurableFiles = partition.durableReplicas.includes(replicaId);
  const isCurrent = epoch === partition.epoch && placedVersion === partition.placedVersion &&
    partition.placed.includes(replicaId);
  if (!isCurrent) return partition;
  if (hasDurableFiles && quarantined === partition.quarantined.includes(replicaId)) {
    return partition;
  }
  const others = partition.quarantined.filter((id) => id !== replicaId);
  return {
    ...partition,
    durableReplicas: hasDurableFiles
      ? partition.durableReplicas
      : [...partition.durableReplicas, replicaId],
    quarantined: quarantined ? [...others, replicaId] : others,
  };
}

function applyReplicaReport(state: MetadataState, update: ReplicaReport): void {
  const before = state.recordOf(update.raftGroupId);
  if (before === undefined) return;
  const after = withReplicaReport(before, update);
  if (after !== before) state.setPartition(after);
}

function isValidRetirement(
  state: MetadataState,
  { raftGroupId, epoch, replicaId, placedVersion }: Retirement,
) {
  const partition = state.recordOf(raftGroupId);
  return partition?.epoch === epoch && partition.placedVersion === placedVersion &&
    isObsoleteReplica(partition, replicaId);
}

/** Returns whether a replica that may still have data is neither assigned nor a voter. */
export function isObsoleteReplica(partition: Partition, replicaId: string): boolean {
  return partition.membershipIndex > 0 && partition.placed.includes(replicaId) &&
    !partition.replicas.includes(replicaId) && !partition.voters.includes(replicaId);
}

function retire(state: MetadataState, { raftGroupId, epoch, replicaId }: Retirement): void {
  const partition = withoutReplica(state.recordOf(raftGroupId)!, replicaId);
  state.setTombstone({ raftGroupId, epoch, replicaId, version: state.placementVersion });
  state.setPartition({ ...partition, retired: [...new Set([...partition.retired, replicaId])] });
}

/** Returns the partition without any record that the given replica has data. */
export function withoutReplica(partition: Partition, replicaId: string): Partition {
  const isOther = (id: string) => id !== replicaId;
  return {
    ...partition,
    placed: partition.placed.filter(isOther),
    durableReplicas: partition.durableReplicas.filter(isOther),
    quarantined: partition.quarantined.filter(isOther),
  };
}
