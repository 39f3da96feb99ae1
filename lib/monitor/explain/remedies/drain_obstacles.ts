/** PURE. This module determines what keeps a drain from starting or from ending. */

import { limits } from "../../../base/limits.ts";
import type { BrokerStatus, ClusterStatus, PartitionStatus } from "../../../protocol/mod.ts";
import { brokersNeededToDrain } from "../cluster_state.ts";

/** Returns why the managers would refuse a drain (see `metadata/drains.ts`), or null. */
export function drainRefusalOf(id: string, status: ClusterStatus): string | null {
  const remaining = status.brokers.filter((other) => other.id !== id && !other.draining);
  const { length: running } = remaining.filter(({ alive }) => alive);
  const needed = brokersNeededToDrain(status);
  const mayLeaveOneDead = needed > limits.partitionReplicas && remaining.length >= needed &&
    status.brokers.some((broker) => broker.id === id && !broker.alive);
  if (running + Number(mayLeaveOneDead) >= needed) return null;
  return `${running} other brokers are alive, and ${needed} are needed for the replicas of a partition`;
}

/**
 * Returns the names of the dead brokers for which a drain has to wait. A replica is given up only when
 * all others of its partition know of that. Once the drained broker has left all partitions, the status
 * no longer shows which ones it was in.
 */
export function brokersDelayingDrain(drained: BrokerStatus, status: ClusterStatus): string[] {
  const isIn = ({ replicaId }: BrokerStatus, { replicas, voters }: PartitionStatus) =>
    replicas.includes(replicaId) || voters.includes(replicaId);
  const own = status.partitions.filter((partition) => isIn(drained, partition));
  const affected = own.length > 0 ? own : status.partitions;
  return status.brokers
    .filter((other) => !other.alive && !other.draining && affected.some((one) => isIn(other, one)))
    .map(({ id }) => id);
}
