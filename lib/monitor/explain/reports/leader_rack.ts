/** PURE. This module determines how far a cluster has followed `trilog cluster leader-rack`. */

import { limits } from "../../../base/limits.ts";
import { counted } from "../../../base/text/units.ts";
import type { BrokerStatus, ClusterStatus } from "../../../protocol/mod.ts";

export interface LeaderRackReport {
  readonly rack: string;
  /** The number of all partitions, including the internal ones. */
  readonly partitions: number;
  readonly ledInRack: number;
  /** The brokers that lead again once they have run for a while. */
  readonly onProbation: readonly string[];
  /** Why some partitions are led elsewhere, or null if none is. */
  readonly reason: string | null;
}

/** Returns null if no leader rack is set. */
export function leaderRackOf(status: ClusterStatus): LeaderRackReport | null {
  if (!status.leaderRack) return null;
  const { rack, onProbation } = status.leaderRack;
  const brokers = status.brokers.filter((broker) => broker.rack === rack);
  const ids = new Set(brokers.map(({ replicaId }) => replicaId));
  const partitions = status.partitions.length;
  const ledInRack = status.partitions.filter(({ leader }) => ids.has(leader ?? "")).length;
  const reason = ledInRack === partitions ? null : reasonOf(status, brokers, onProbation);
  return { rack, partitions, ledInRack, onProbation, reason };
}

export function leaderRackText({ rack, partitions, ledInRack, reason }: LeaderRackReport): string {
  const share = `${ledInRack} of ${counted(partitions, "partition")}`;
  return `leader rack: ${rack}, which leads ${share}${reason === null ? "" : `. ${reason}`}`;
}

function reasonOf(
  { partitions }: ClusterStatus,
  brokers: readonly BrokerStatus[],
  onProbation: readonly string[],
): string {
  if (brokers.length === 0) return "No broker is in that rack any more, so name another one";
  if (brokers.every(({ alive, draining }) => !alive || draining)) {
    return "Its brokers are dead or drained";
  }
  if (onProbation.length > 0) {
    return `After a failure or restart, ${onProbation.join(", ")} must first run for a while. ` +
      "Setting the rack again ends that wait";
  }
  if (partitions.some(({ replicas }) => replicas.length < limits.partitionReplicas)) {
    return `Leaders move only in partitions with at least ${limits.partitionReplicas} replicas`;
  }
  return "If the others do not follow, run `trilog explain` and `trilog cluster rebalance`";
}
