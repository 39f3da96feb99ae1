/**
 * A node that has ended shows itself as a follower without a leader, whatever its replica last knew.
 * A role of its own would break the exhaustive switches of released programs.
 */

import type { NodeStatus as RaftStatus } from "../../consensus/node/protocol.ts";
import type { Machine } from "./machine.ts";
import type { Member } from "./member.ts";
import { isReachable } from "./reachability.ts";
import type { NodeStatus } from "./types.ts";

export function statusOf({ node, adapter, isRunning }: Member<Machine>): NodeStatus {
  const status = node.status();
  const { name, leader, term, members } = status;
  const role = roleOf(status, isRunning);
  return {
    name,
    role,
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

function roleOf({ role, replicaId, members }: RaftStatus, isRunning: boolean): NodeStatus["role"] {
  if (role === "blank") return "joining";
  if (role === "learner") return role;
  if (!isRunning) return "follower";
  if (role === "pre_candidate") return "candidate";
  // A new member copies the log for a while before it reaches the entry that has added it.
  const isListed = members.some((member) => member.replicaId === replicaId);
  return role === "follower" && !isListed ? "learner" : role;
}
