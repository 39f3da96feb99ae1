/** PURE. Coordinator partitions get leaders in their near racks, as part of a plan of `move_planner.ts`. */

import type { PlanDraft } from "./leader_planner.ts";
import { discountNearLeaders, leadsFor } from "./near_racks.ts";
import { cheapest, type Load, withLeader } from "./placement.ts";
import type { MetadataView, Partition } from "./state.ts";

/**
 * Counts the partitions with a near rack as if they were spread. The others then stay where they
 * are, instead of making room for them.
 */
export function countAsSpread(state: MetadataView, loads: readonly Load[]): void {
  if (loads.length === 0) return;
  discountNearLeaders(state, loads);
  for (const _ of state.nearRacks) cheapest(loads, (load) => [load.leaders]).leaders += 1;
}

/** The brokers of a near rack share its partitions. `partitions` are those that may get another leader. */
export function leadFromNearRacks(
  state: MetadataView,
  plan: PlanDraft,
  partitions: readonly Partition[],
): void {
  const leaders = [...state.nearRacks.keys()].map((id) => plan.replicasOf(state.recordOf(id)!)[0]);
  const countOf = (id: string) => leaders.filter((leader) => leader === id).length;
  for (const partition of partitions) {
    const rack = state.nearRacks.get(partition.raftGroupId)!;
    const replicas = plan.replicasOf(partition);
    const candidates = replicas.flatMap((id) => plan.loadOf.get(id) ?? [])
      .filter((load) => leadsFor(state, load, rack));
    if (candidates.length === 0) continue;
    const { replicaId: best } = cheapest(candidates, ({ replicaId }) => [countOf(replicaId)]);
    const isInRack = candidates[0].replicaId === replicas[0];
    if (isInRack && countOf(replicas[0]) - countOf(best) < 2) continue;
    leaders[leaders.indexOf(replicas[0])] = best;
    plan.move(partition, withLeader(replicas, best));
  }
}
