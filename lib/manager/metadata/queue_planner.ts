/**
 * PURE. Queues follow their coordinators (`queue_affinity.ts`), as the last part of a plan of
 * `move_planner.ts`. A queue that has a replica on the coordinator's leader needs no copy for that.
 */

import { limits } from "../../base/limits.ts";
import { cheapest, type Load, withLeader } from "./placement.ts";

/** Returns `replicas` with the leader of `wanted`, or null if that changes nothing or needs a copy. */
export function withLeaderOf(
  wanted: readonly string[],
  replicas: readonly string[],
): readonly string[] | null {
  const [leader] = wanted;
  // With fewer replicas, the first one is the only voter.
  if (replicas.length < limits.partitionReplicas || !replicas.includes(leader, 1)) return null;
  return withLeader(replicas, leader);
}

/**
 * Returns the next replica of `wanted` that a queue should get, and the one that it replaces. The
 * result is null if none is missing, or if the only voter would leave its server.
 */
export function nextExchange(
  wanted: readonly Load[],
  members: readonly Load[],
): { readonly joining: string; readonly leaving: string } | null {
  const joining = wanted.find((load) => !members.includes(load));
  if (joining === undefined || wanted.length !== members.length) return null;
  const leaving = cheapest(members.filter((load) => !wanted.includes(load)), (load) => [
    Number(load.server !== joining.server),
    Number(load.rack !== joining.rack),
    Number(load === members[0]),
  ]);
  if (members.length < limits.partitionReplicas && leaving.server !== joining.server) return null;
  return { joining: joining.replicaId, leaving: leaving.replicaId };
}
