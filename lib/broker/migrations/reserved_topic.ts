/**
 * At feature level 1, a user's topic could have the name that the internal topic has today. The
 * managers rename such a topic when they raise their level, and a broker follows here. Until then,
 * the name in a manifest does not say which state machine the log belongs to.
 */

import { levelOf } from "../../base/levels.ts";
import { COORDINATOR_LEVEL } from "../../base/stored_levels.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import { COORDINATOR_TOPIC } from "../../protocol/mod.ts";
import type { LatestAssignments } from "../replicas/latest_assignments.ts";
import { writeReplicaManifest } from "../replicas/replica_manifest.ts";
import type { HostedReplica } from "../served_partition.ts";

interface Surroundings {
  readonly disk: Disk;
  readonly assignments: Pick<LatestAssignments, "replica">;
}

/**
 * Stores the name that the managers know, and returns whether the replica may start. A closed log
 * keeps its level, so the question stays open across restarts. Throws `disk_full`.
 */
export function settleReservedName(
  hosted: HostedReplica,
  { recovered }: LogStore,
  { disk, assignments }: Surroundings,
): boolean {
  if (hosted.manifest.topic !== COORDINATOR_TOPIC) return true;
  const membership = recovered.memberships.at(-1)?.membership ?? recovered.baseMembership;
  if (levelOf(membership) >= COORDINATOR_LEVEL) return true;
  const topic = assignments.replica(hosted.manifest.raftGroupId)?.topic;
  if (topic === undefined) return false;
  if (topic === COORDINATOR_TOPIC) return true;
  const manifest = { ...hosted.manifest, topic };
  writeReplicaManifest(disk, hosted.directory, manifest);
  hosted.manifest = manifest;
  return true;
}
