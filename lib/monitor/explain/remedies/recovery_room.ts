/**
 * PURE. This module advises on the disk space of an unclean recovery. The survivor copies each log into
 * the new epoch, and brokers may keep old files, which no topic's size includes.
 */

import { roundedSize } from "../../../base/text/units.ts";
import type { BrokerStatus, ClusterStatus, PartitionStatus } from "../../../protocol/mod.ts";

const OLD_FILES_REMEDY = "move the directories set-aside-* out of the broker's data directory, " +
  "to another disk";

/** Returns the survivor that has yet to copy the log of a recovered partition, or null. */
export function copyingSurvivorOf(
  { epoch, leader, voters, replicas }: PartitionStatus,
  { brokers }: Pick<ClusterStatus, "brokers">,
): BrokerStatus | null {
  if (epoch === 1 || leader !== null || voters.length > 0) return null;
  return brokers.find(({ replicaId }) => replicaId === replicas[0]) ?? null;
}

/** Only a leader reports a partition's size, so the managers cannot tell whether the copy fits. */
export function copyAdvice({ id, alive, freeBytes }: BrokerStatus): string {
  if (!alive) return `Restart ${id} with its data directory`;
  const free = freeBytes === null ? "" : `, and ${id} has ${roundedSize(freeBytes)} free`;
  return `Each copy needs as much space as its partition${free}. If the log of ${id} says that a ` +
    `copy needs more, enlarge the disk, or ${OLD_FILES_REMEDY}`;
}

/** Returns a sentence to put before other advice on disk space, or "" if nothing was recovered. */
export function oldFilesAdvice({ partitions }: Pick<ClusterStatus, "partitions">): string {
  return partitions.some(({ epoch }) => epoch > 1)
    ? `If the old files of a recovery are still there, ${OLD_FILES_REMEDY}. `
    : "";
}
