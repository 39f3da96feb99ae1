/** PURE. This module determines how far a cluster has followed `trilog cluster replicas`. */

import { limits } from "../../../base/limits.ts";
import { counted } from "../../../base/text/units.ts";
import { type ClusterStatus, votersOf } from "../../../protocol/mod.ts";
import { isPartOfServer, serverOf, votingManagers } from "./growth.ts";
import { unevenRacksAdviceOf } from "./rack_tolerance.ts";

/** `summary` is the command's JSON. `text` and `notes` are its lines. */
export function replicaProgressOf(status: ClusterStatus) {
  const { replicaCount, brokers, managers, partitions } = status;
  const servers = new Set(
    brokers.filter(({ draining }) => !draining).map((one) => serverOf(one, status)),
  );
  const possible = servers.size >= replicaCount
    ? replicaCount
    : Math.min(limits.partitionReplicas, servers.size);
  const pending =
    partitions.filter(({ replicas, voters }) =>
      replicas.length !== possible || voters.length !== votersOf(replicas).length
    ).length;
  const voters = votingManagers(status).length;
  // Only the managers of `trilog server` choose their voters themselves.
  const choosesVoters =
    managers.filter((one) => isPartOfServer(one, status)).length >= replicaCount;
  const complete = pending === 0 && (!choosesVoters || voters === replicaCount);
  const replicasText = counted(possible, "replica");
  const partitionsText = pending === 0
    ? `every partition has ${replicasText}`
    : `${partitions.length - pending} of ${
      counted(partitions.length, "partition")
    } have ${replicasText}`;
  const notes = [];
  if (possible < replicaCount) notes.push(`${replicaCount} replicas need ${replicaCount} servers`);
  else if (!choosesVoters && voters < replicaCount) {
    notes.push(
      `add ${counted(replicaCount - voters, "manager")} with \`trilog cluster add-manager\`, ` +
        "so that the managers survive as many failures",
    );
  }
  const unevenAdvice = unevenRacksAdviceOf(status);
  if (unevenAdvice !== null) {
    notes.push(`warning: the loss of one rack would stop the cluster. ${unevenAdvice}`);
  }
  return {
    summary: {
      replicas: replicaCount,
      complete,
      pendingPartitions: pending,
      votingManagers: voters,
    },
    text: `${partitionsText}, and the managers have ${counted(voters, "voter")}`,
    notes,
  };
}
