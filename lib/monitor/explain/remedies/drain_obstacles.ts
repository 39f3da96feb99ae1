/** PURE. A drain cannot start without enough servers, and cannot end while it awaits a dead broker. */

import { limits } from "../../../base/limits.ts";
import {
  type DrainCluster,
  drainShortageOf,
  serversNeededToDrain,
} from "../../../manager/metadata/drain_rule.ts";
import type { BrokerStatus, ClusterStatus, PartitionStatus } from "../../../protocol/mod.ts";
import { serverOf } from "../reports/growth.ts";

/** Returns why the managers would refuse a drain, or null. */
export function drainRefusalOf(id: string, status: ClusterStatus): string | null {
  const cluster = drainClusterOf(status);
  const shortage = drainShortageOf(id, cluster);
  if (shortage === null) return null;
  const noun = cluster.brokers.every(({ id, server }) => id === server) ? "brokers" : "servers";
  return `${shortage.running} other ${noun} are alive, and ${shortage.needed} are needed for the ` +
    "replicas of a partition";
}

/** Returns whether these brokers are on enough servers to take all replicas of another broker. */
export function canTakeReplicas(brokers: readonly BrokerStatus[], status: ClusterStatus): boolean {
  const servers = new Set(brokers.map((broker) => serverOf(broker, status)));
  return servers.size >= serversNeededToDrain(drainClusterOf(status));
}

/** The status omits the minimum replication factor, which is one if only one manager votes. */
function drainClusterOf(status: ClusterStatus): DrainCluster {
  const voters = status.managers.filter(({ role }) => role !== "learner").length;
  return {
    brokers: status.brokers.map((broker) => ({ ...broker, server: serverOf(broker, status) })),
    minReplicas: voters === 1 ? 1 : limits.partitionReplicas,
    replicaCount: status.replicaCount,
  };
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
