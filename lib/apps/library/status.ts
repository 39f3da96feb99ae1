/**
 * A node that has ended shows itself as a follower without a leader, whatever its replica last knew.
 * A role of its own would break the exhaustive switches of released programs.
 */

import type { Machine } from "./machine.ts";
import type { Member } from "./member.ts";
import { isReachable } from "./reachability.ts";
import type { NodeStatus } from "./types.ts";

export function statusOf({ node, adapter, isRunning }: Member<Machine>): NodeStatus {
  const { name, role: raftRole, leader, term, members } = node.status();
  const role = raftRole === "blank"
    ? "joining"
    : raftRole === "pre_candidate"
    ? "candidate"
    : raftRole;
  return {
    name,
    role: !isRunning && (role === "leader" || role === "candidate") ? "follower" : role,
    leader: isRunning ? leader : null,
    term,
    isRunning,
    sequence: adapter.sequence,
    version: adapter.version,
    featureLevel: node.replica?.level ?? null,
    members: members.map(({ name, replicaId, address, role, lag }) => ({
      name,
      address,
      role,
      lag: isRunning ? lag : null,
      isReachable: isRunning && isReachable(node, replicaId),
    })),
  };
}
