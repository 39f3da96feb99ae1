/** This module chooses the addresses at which a broker connects to the other brokers. */

import type { ServerProcess } from "../../consensus/multiraft/process.ts";
import type { NodeInfo, ReplicaId } from "../../consensus/raft/types.ts";
import type { Assignments } from "../../protocol/mod.ts";
import type { Hosting } from "../replicas/hosting.ts";
import type { LatestAssignments } from "../replicas/latest_assignments.ts";

/**
 * Returns the address of a peer. The address that the managers have recorded is preferred,
 * because the address in a Raft membership may be out of date.
 */
export function dialAddress(latest: LatestAssignments, id: ReplicaId, node: NodeInfo): string {
  return latest.addressOf(id) ?? node.address;
}

/** Sets the addresses of the peers in new assignments, and of the members of all open replicas. */
export function setPeerAddresses(
  { directory, peers }: ServerProcess,
  hosting: Hosting,
  latest: LatestAssignments,
  assignments: Assignments,
): void {
  // A new, empty replica has no membership yet, and so no addresses of its peers. It needs the
  // addresses from the assignments to respond to its leader.
  const supersededIds = new Set(assignments.superseded);
  for (const { replicaId, address } of assignments.peers) {
    if (replicaId === directory.replicaId || supersededIds.has(replicaId)) continue;
    peers.setAddress(replicaId, address);
  }
  for (const { replica } of hosting.served()) {
    for (const [id, node] of Object.entries(replica.raft.membership.nodes)) {
      if (id === directory.replicaId) continue;
      peers.setAddress(id, dialAddress(latest, id, node), [node.address]);
    }
  }
}
