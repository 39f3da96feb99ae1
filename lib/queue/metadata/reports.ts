/**
 * MACHINE. What brokers report of their partitions, as far as it is agreed on: leaders,
 * memberships, offsets, and the end of replicas that are not wanted any more. The leader collects
 * heartbeats in memory (`heartbeats.ts`) and proposes one `report` for all that is new.
 *
 * Deleting a replica that a majority counts on would lose acknowledged messages, so:
 * - Only a tombstone with the right group and epoch authorises it, never absence from the
 *   assignments. A leader hands it out after a read barrier.
 * - A replica is retired only when every broker that may lead the group has acknowledged the
 *   placement, and not if that changed meanwhile: an older placement could promote the replica
 *   again.
 * - It also takes a report of the latest leader, made with this placement and no change of members
 *   under way, that does not name the replica as a voter: the recorded membership may be older.
 * - The tombstone stays until a heartbeat that the broker made with it, and with nothing of an
 *   older assignment under way: an earlier one might precede the creation of the very replica.
 * - A retired broker that is wanted again joins blank, after its old replica is gone.
 */

import * as t from "../../base/codec.ts";
import { change } from "./command.ts";
import { ledFields } from "../protocol/membership.ts";
import { partitionFields } from "../protocol/method.ts";
import { type MetadataState, type Partition, tombstoneKey } from "./state.ts";

const partitionReportCodec = t.record({
  ...partitionFields,
  /** Replica id of the broker that reports itself as the leader in `term`. */
  leader: t.token,
  ...ledFields,
});
/** What the leader of a partition said in a heartbeat. */
export type PartitionReport = t.Decoded<typeof partitionReportCodec>;

const replicaFields = { ...partitionFields, replicaId: t.token };

const retirementCodec = t.record({ ...replicaFields, placedVersion: t.whole });
/**
 * A replica to delete, since its group committed a membership without it. `placedVersion` says for
 * which placement that was found out: by then every broker that may lead the group had this
 * placement, so none of them will ask the replica back. Another placement voids it.
 */
export type Retirement = t.Decoded<typeof retirementCodec>;

const replicaReportCodec = t.record({
  ...replicaFields,
  quarantined: t.flag,
  placedVersion: t.whole,
});
/**
 * A replica whose files are durable at its broker, or that is quarantined there. `placedVersion`
 * is the placement that the broker had: another one voids the report.
 */
export type ReplicaReport = t.Decoded<typeof replicaReportCodec>;

const buriedCodec = t.record({ groupId: t.token, replicaId: t.token, version: t.whole });
/** A tombstone that did its work; `version` is the tombstone's own. */
export type Buried = t.Decoded<typeof buriedCodec>;

const reportFields = t.record({
  partitions: t.list(partitionReportCodec),
  retired: t.list(retirementCodec),
  buried: t.list(buriedCodec),
  replicas: t.list(replicaReportCodec),
});
export type ReportFields = t.Decoded<typeof reportFields>;

export const report = change({
  name: "partitions.report",
  fields: t.grown(reportFields, { fields: 3, added: [[]] }),
  apply(state, fields) {
    for (const said of fields.partitions) applyReport(state, said);
    for (const said of fields.replicas) applyReplicaReport(state, said);
    const due = fields.retired.filter((retirement) => isDue(state, retirement));
    if (due.length > 0) state.touch(true);
    for (const retirement of due) retire(state, retirement);
    for (const { groupId, replicaId, version } of fields.buried) {
      const key = tombstoneKey(replicaId, groupId);
      if (state.tombstones.get(key)?.version === version) state.tombstones.delete(key);
    }
  },
});

/** The partition as it is once `said` is taken in; the same object where it says nothing new. */
export function reported(partition: Partition, said: PartitionReport): Partition {
  if (said.epoch !== partition.epoch) return partition;
  const newLeader = said.term > partition.leaderTerm;
  const newMembers = said.membershipIndex > partition.membershipIndex;
  const later = said.endOffset > partition.endOffset || said.startOffset > partition.startOffset;
  if (!newLeader && !newMembers && !later) return partition;
  return {
    ...partition,
    leader: newLeader ? said.leader : partition.leader,
    leaderTerm: newLeader ? said.term : partition.leaderTerm,
    membershipIndex: newMembers ? said.membershipIndex : partition.membershipIndex,
    voters: newMembers ? said.voters : partition.voters,
    startOffset: Math.max(partition.startOffset, said.startOffset),
    endOffset: Math.max(partition.endOffset, said.endOffset),
  };
}

function applyReport(state: MetadataState, said: PartitionReport): void {
  const before = state.recordOf(said.groupId);
  if (before === undefined || state.brokerOf(said.leader) === undefined) return;
  const after = reported(before, said);
  if (after === before) return;
  if (after.leaderTerm !== before.leaderTerm || after.voters !== before.voters) state.touch(false);
  state.setPartition(after);
}

/** The partition as it is once `said` is taken in; the same object where it says nothing new. */
export function withReplica(partition: Partition, said: ReplicaReport): Partition {
  const { epoch, replicaId, quarantined, placedVersion } = said;
  const begun = partition.begun.includes(replicaId);
  const fits = epoch === partition.epoch && placedVersion === partition.placedVersion &&
    partition.placed.includes(replicaId);
  if (!fits) return partition;
  if (begun && quarantined === partition.quarantined.includes(replicaId)) return partition;
  const others = partition.quarantined.filter((id) => id !== replicaId);
  return {
    ...partition,
    begun: begun ? partition.begun : [...partition.begun, replicaId],
    quarantined: quarantined ? [...others, replicaId] : others,
  };
}

function applyReplicaReport(state: MetadataState, said: ReplicaReport): void {
  const before = state.recordOf(said.groupId);
  if (before === undefined) return;
  const after = withReplica(before, said);
  if (after !== before) state.setPartition(after);
}

function isDue(state: MetadataState, { groupId, epoch, replicaId, placedVersion }: Retirement) {
  const partition = state.recordOf(groupId);
  return partition?.epoch === epoch && partition.placedVersion === placedVersion &&
    isUnwanted(partition, replicaId);
}

/** Whether a replica that may have data is neither wanted nor a voter any more. */
export function isUnwanted(partition: Partition, replicaId: string): boolean {
  return partition.membershipIndex > 0 && partition.placed.includes(replicaId) &&
    !partition.replicas.includes(replicaId) && !partition.voters.includes(replicaId);
}

function retire(state: MetadataState, { groupId, epoch, replicaId }: Retirement): void {
  const partition = withoutReplica(state.recordOf(groupId)!, replicaId);
  state.setTombstone({ groupId, epoch, replicaId, version: state.placementVersion });
  state.setPartition({ ...partition, retired: [...new Set([...partition.retired, replicaId])] });
}

/** The partition once an identity has no data of it any more. */
export function withoutReplica(partition: Partition, replicaId: string): Partition {
  const isOther = (id: string) => id !== replicaId;
  return {
    ...partition,
    placed: partition.placed.filter(isOther),
    begun: partition.begun.filter(isOther),
    quarantined: partition.quarantined.filter(isOther),
  };
}
