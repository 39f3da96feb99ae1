/**
 * PURE. This module determines whether one server is an available voter in every Raft group in which
 * it should vote. It ignores the other servers' faults, because one failure must not make all unready.
 */

import type { ClusterStatus, ManagerStatus, PartitionStatus } from "../../../protocol/mod.ts";
import { votersOf } from "../../../protocol/cluster/voters.ts";
import { isOutOfContact } from "../cluster_state.ts";
import type { Evidence } from "../evidence.ts";
import { currentVoters, isPartOfServer, serverOf, votingManagers } from "./growth.ts";
import { VoterAvailability } from "./voter_availability.ts";

/**
 * Returns the number of Raft groups that cannot rely on a server yet. `identity` is that of its
 * manager, or of its broker if it has no manager. `runningMs` is the time since its start.
 */
export function groupsAwaiting(identity: string, evidence: Evidence, runningMs: number): number {
  const { status } = evidence;
  const manager = status.managers.find(({ replicaId }) => replicaId === identity);
  const isMember = manager !== undefined ||
    status.brokers.some((one) => one.replicaId === identity);
  if (!isMember) return 1;
  const availability = new VoterAvailability(evidence, runningMs);
  const isManagerAwaited = manager !== undefined &&
    (manager.role === "learner" ? hasVacantVote(status) : availability.ofManager(manager) !== null);
  const brokerIds = manager === undefined ? [identity] : brokerIdsOf(manager, status);
  const awaiting = status.partitions.filter((partition) =>
    brokerIds.some((replicaId) => isAwaited(replicaId, partition, availability)) &&
    !hasLostMajority(partition, status)
  );
  return Number(isManagerAwaited) + awaiting.length;
}

function brokerIdsOf(manager: ManagerStatus, status: ClusterStatus): string[] {
  if (!isPartOfServer(manager, status)) return [];
  return status.brokers.filter((broker) => serverOf(broker, status) === manager.id)
    .map(({ replicaId }) => replicaId);
}

/** The status omits a voter that is being replaced, so its successor sees a vacancy too. */
function hasVacantVote(status: ClusterStatus): boolean {
  const voters = votingManagers(status).length;
  const learners = status.managers.filter((one) => one.role === "learner" && !isOutOfContact(one));
  const attainable = Math.min(status.replicaCount, voters + learners.length);
  // The managers never choose an even number of voters.
  return attainable > voters && (voters % 2 === 0 || attainable >= voters + 2);
}

function isAwaited(
  replicaId: string,
  partition: PartitionStatus,
  availability: VoterAvailability,
): boolean {
  const { voters, replicas, leader } = partition;
  const isAvailable = (id: string) => availability.ofReplica(partition, id) === null;
  // Without a leader, no server knows how far this replica is.
  if (voters.includes(replicaId)) return leader === null || !isAvailable(replicaId);
  const desired = votersOf(replicas);
  if (!desired.includes(replicaId)) return false;
  // A partition that only moves to this server is as safe as it will be afterwards.
  return voters.length < desired.length || !voters.every(isAvailable);
}

/** Only the managers' verdict counts, because a probe that has succeeded once does so for good. */
function hasLostMajority(partition: PartitionStatus, { brokers }: ClusterStatus): boolean {
  const voters = currentVoters(partition);
  const remaining = voters.filter((id) =>
    !partition.quarantined.includes(id) &&
    brokers.some(({ replicaId, alive }) => alive && replicaId === id)
  );
  return 2 * remaining.length <= voters.length;
}
