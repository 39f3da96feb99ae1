/**
 * MACHINE. A broker may be drained only if enough other servers can take its replicas. The managers
 * refuse a drain by this rule, and the dashboard and the findings predict their answer with it.
 */

import { limits } from "../../base/limits.ts";
import { countServers } from "./placement.ts";

export interface DrainBroker {
  readonly id: string;
  /** The server that the broker is part of. It may be empty if the broker runs alone. */
  readonly server: string;
  readonly alive: boolean;
  readonly draining: boolean;
}

export interface DrainCluster {
  readonly brokers: readonly DrainBroker[];
  readonly minReplicas: number;
  readonly replicaCount: number;
}

/** With only two servers, either may be drained if the minimum replication factor is one. */
export function serversNeededToDrain({ brokers, minReplicas, replicaCount }: DrainCluster): number {
  return countServers(brokers) < limits.partitionReplicas ? minReplicas : replicaCount;
}

/**
 * Returns how many other servers have a live broker and how many are needed, or null if there are
 * enough. Even an empty broker needs them, because no partition could be placed afterwards.
 */
export function drainShortageOf(
  id: string,
  cluster: DrainCluster,
): { readonly running: number; readonly needed: number } | null {
  const { brokers, replicaCount } = cluster;
  const remaining = brokers.filter((other) => other.id !== id && !other.draining);
  const running = countServers(remaining.filter(({ alive }) => alive));
  const needed = serversNeededToDrain(cluster);
  // Five replicas survive two dead servers, and the replacement of one must not wait for the other.
  const mayLeaveOneDead = replicaCount > limits.partitionReplicas &&
    countServers(remaining) >= needed &&
    brokers.some((broker) => broker.id === id && !broker.alive);
  return running + Number(mayLeaveOneDead) >= needed ? null : { running, needed };
}
