/**
 * PURE. This module determines whether the managers and all partitions keep a majority of their
 * voters after the loss of any one rack. The result is advice, and no part of the cluster's state.
 */

import { limits } from "../../../base/limits.ts";
import { listed } from "../../../base/text/listed.ts";
import { counted } from "../../../base/text/units.ts";
import { printable } from "../../../base/text/visible.ts";
import { type ClusterStatus, isStorePartition } from "../../../protocol/mod.ts";
import { votersOf } from "../../../protocol/cluster/voters.ts";
import { isOutOfContact, isUserPartition } from "../cluster_state.ts";
import { currentVoters, MIN_FAULT_TOLERANT_VOTERS, serverOf, votingManagers } from "./growth.ts";

/** The reason and the advice are sentences without their periods. */
export type RackTolerance =
  | { readonly anyRackMayFail: true; readonly reason: null; readonly advice: null }
  | { readonly anyRackMayFail: false; readonly reason: string; readonly advice: string };

/** The maximum number of racks whose loss is described. The rest are only counted. */
const MAX_DESCRIBED_RACKS = 3;
const MANAGERS = "the managers";

/** Returns null if no broker has a rack. A manager without a broker counts as outside all racks. */
export function rackToleranceOf(status: ClusterStatus): RackTolerance | null {
  const racks = [...new Set(status.brokers.map(({ rack }) => rack))].filter(Boolean).sort();
  if (racks.length === 0) return null;
  // Such a server may be in any rack, so nothing can be promised.
  const unplaced = status.brokers.find(({ rack, alive }) => alive && !rack);
  if (unplaced !== undefined) {
    const reason = `the rack of ${unplaced.id} is unknown`;
    return { anyRackMayFail: false, reason, advice: "Start every server with --rack" };
  }
  const stoppedByRack = racks.map((rack) => stoppedWithout(rack, status));
  const losses = stoppedByRack.flatMap((stopped, at) => {
    if (stopped.length === 0) return [];
    return [`the loss of rack ${printable(racks[at])} would stop ${listed(stopped)}`];
  });
  if (losses.length === 0) return { anyRackMayFail: true, reason: null, advice: null };
  const { length: omitted } = losses.splice(MAX_DESCRIBED_RACKS);
  if (omitted > 0) losses.push(`${counted(omitted, "more rack")} must not fail`);
  return {
    anyRackMayFail: false,
    reason: losses.join("; "),
    advice: adviceFor(status, stoppedByRack.flat()),
  };
}

function stoppedWithout(lost: string, status: ClusterStatus): string[] {
  const { brokers, managers, partitions } = status;
  const lostAddresses = brokers.filter(({ rack }) => rack === lost).map(({ address }) => address);
  const survivors = new Set([
    ...brokers.filter(({ rack, alive }) => alive && rack !== lost),
    ...managers.filter((one) => !isOutOfContact(one) && !lostAddresses.includes(one.address)),
  ].map(({ replicaId }) => replicaId));
  const stops = (voters: readonly string[], quarantined: readonly string[] = []) =>
    2 * voters.filter((id) => survivors.has(id) && !quarantined.includes(id)).length <=
      voters.length;
  // During a move, the new voters may be needed before the managers have heard of the change.
  const stopped = partitions.filter((one) =>
    stops(currentVoters(one), one.quarantined) || stops(votersOf(one.replicas), one.quarantined)
  );
  const userCount = stopped.filter(isUserPartition).length;
  const hasStore = stopped.some(isStorePartition);
  const internalCount = stopped.length - userCount - Number(hasStore);
  return [
    ...stops(votingManagers(status).map(({ replicaId }) => replicaId)) ? [MANAGERS] : [],
    ...userCount > 0 ? [counted(userCount, "partition")] : [],
    ...internalCount > 0 ? [counted(internalCount, "internal partition")] : [],
    ...hasStore ? ["the key-value store"] : [],
  ];
}

/**
 * Returns the advice for servers in enough racks for three replicas, but so uneven that one rack must
 * hold a majority of five. Otherwise it returns null.
 */
export function unevenRacksAdviceOf(status: ClusterStatus): string | null {
  const { brokers, replicaCount } = status;
  const usable = brokers.filter(({ draining }) => !draining);
  if (replicaCount <= limits.partitionReplicas || usable.some(({ rack }) => !rack)) return null;
  const serverCounts = [...Map.groupBy(usable, ({ rack }) => rack).values()]
    .map((inRack) => new Set(inRack.map((broker) => serverOf(broker, status))).size);
  const minority = Math.floor(replicaCount / 2);
  const places = serverCounts.reduce((sum, count) => sum + Math.min(count, minority), 0);
  if (serverCounts.length < MIN_FAULT_TOLERANT_VOTERS || places >= replicaCount) return null;
  return `One rack must hold a majority of the ${replicaCount} replicas. Add a server in another ` +
    `rack, or run \`trilog cluster replicas ${limits.partitionReplicas}\``;
}

function adviceFor(status: ClusterStatus, stopped: readonly string[]): string {
  const { brokers, managers } = status;
  const racks = new Set(brokers.filter((one) => one.rack && !one.draining).map(({ rack }) => rack));
  if (racks.size < MIN_FAULT_TOLERANT_VOTERS) return "Run servers in three racks";
  const unevenAdvice = unevenRacksAdviceOf(status);
  if (unevenAdvice !== null) return unevenAdvice;
  if (brokers.some(({ alive }) => !alive) || managers.some(isOutOfContact)) {
    return "Start or remove the servers that are down";
  }
  if (stopped.every((part) => part === MANAGERS)) {
    return "Wait for their votes to move";
  }
  return "If no replicas are moving, run `trilog cluster rebalance`";
}
