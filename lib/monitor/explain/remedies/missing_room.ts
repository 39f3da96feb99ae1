/**
 * PURE. This module determines how much disk space is missing for the replicas that the managers have
 * to create. They start no copy that would leave a disk nearly full.
 */

import { limits } from "../../../base/limits.ts";
import { counted, roundedSize } from "../../../base/text/units.ts";
import { type ClusterStatus, DiskRoom, type PartitionStatus } from "../../../protocol/mod.ts";
import { serverOf } from "../reports/growth.ts";

export const ROOM_ADVICE = "Enlarge those disks or add a server. As a last resort, delete messages";

export interface MissingRoom {
  /** The space by which the disks must grow in all. */
  readonly missingBytes: number;
  /** The number of partitions with a replica that fits nowhere. */
  readonly partitions: number;
  readonly servers: readonly { readonly server: string; readonly missingBytes: number }[];
  /** A sentence without its capital and its period. */
  readonly text: string;
}

interface Target {
  readonly replicaId: string;
  readonly server: string;
}

/**
 * Returns the space that is missing until every partition has all its replicas on brokers that are
 * alive, not draining and not named in `lostBrokers`, or null if they all fit. A replica for which
 * the cluster has no server is not counted, because no space would help it.
 */
export function missingRoomOf(
  status: ClusterStatus,
  lostBrokers: readonly string[] = [],
): MissingRoom | null {
  const brokers = status.brokers.filter(({ id, alive }) => alive && !lostBrokers.includes(id))
    .map((broker) => ({ ...broker, server: serverOf(broker, status) }));
  const room = new DiskRoom(brokers);
  const targets = brokers.filter(({ draining }) => !draining);
  for (const { replicas, voters, sizeBytes } of status.partitions) {
    // The second of two replicas never votes.
    if (voters.length === 0 || replicas.length < limits.partitionReplicas) continue;
    for (const id of replicas) if (!voters.includes(id)) room.reserve(id, sizeBytes);
  }
  const crowded = new Map<string, string>();
  let partitions = 0;
  for (
    const partition of status.partitions.toSorted((left, right) => right.sizeBytes - left.sizeBytes)
  ) {
    const chosen = newTargets(partition, targets, room, status.replicaCount);
    const lacking = chosen.filter(({ replicaId }) => !room.fits(replicaId, partition.sizeBytes));
    for (const { replicaId } of chosen) room.reserve(replicaId, partition.sizeBytes);
    for (const { server, replicaId } of lacking) crowded.set(server, replicaId);
    if (lacking.length > 0) partitions += 1;
  }
  if (partitions === 0) return null;
  const servers = [...crowded.keys()].sort().map((server) => ({
    server,
    missingBytes: Math.floor(-room.roomBytes(crowded.get(server)!) / limits.nearlyFullDiskRatio) +
      1,
  }));
  const missingBytes = servers.reduce((sum, one) => sum + one.missingBytes, 0);
  const shares = servers.map((one) => `${one.server}: ${roundedSize(one.missingBytes)}`).join(", ");
  const text = `the disks lack ${roundedSize(missingBytes)} for the replicas of ` +
    `${counted(partitions, "partition")} (${shares})`;
  return { missingBytes, partitions, servers, text };
}

/** Returns the brokers with the most room for the replicas that a partition lacks. */
function newTargets(
  { replicas }: PartitionStatus,
  targets: readonly Target[],
  room: DiskRoom,
  replicaCount: number,
): Target[] {
  const kept = targets.filter(({ replicaId }) => replicas.includes(replicaId));
  const servers = new Set(kept.map(({ server }) => server));
  if (servers.size >= replicaCount) return [];
  const roomOf = ({ replicaId }: Target) => Math.min(room.roomBytes(replicaId), Number.MAX_VALUE);
  const chosen: Target[] = [];
  for (const target of targets.toSorted((left, right) => roomOf(right) - roomOf(left))) {
    if (servers.size >= replicaCount || servers.has(target.server)) continue;
    servers.add(target.server);
    chosen.push(target);
  }
  return chosen;
}
