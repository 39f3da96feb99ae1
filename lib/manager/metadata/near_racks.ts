/**
 * MACHINE. A coordinator partition can have a near rack, in which the workers of its queues run. That
 * rack then leads it, and with it those queues. The leader of the managers makes these choices
 * (`../near_rack_chooser.ts`), and moves the leaders (`near_rack_planner.ts`).
 */

import * as t from "../../base/encoding/codec.ts";
import { NEAR_RACKS_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { leaderChange } from "./command.ts";
import { assignReplicas } from "./moves.ts";
import { cheapest, type Load, rackOf, serverOf, withLeader } from "./placement.ts";
import { queuesOf } from "./queue_affinity.ts";
import type { Broker, MetadataState, MetadataView } from "./state.ts";
import { usableLoads } from "./topics.ts";

const HOUR_MS = 3_600_000;
/** The time for which an overloaded rack gets no queues. It is four times as long after a relapse. */
const BAR_MS = { first: HOUR_MS, longest: 7 * 24 * HOUR_MS } as const;
/** An overload that comes later than this after the end of a bar is not a relapse. */
const RELAPSE_MS = 24 * HOUR_MS;

/** Gives a coordinator partition a near rack, or none. */
export const chooseNearRack = leaderChange({
  name: "cluster.choose_near_rack",
  since: NEAR_RACKS_LEVEL,
  fields: t.record({ raftGroupId: t.token, rack: t.nullable(t.label) }),
  apply(state, { raftGroupId, rack }, { timeMs }) {
    if (!mayFollow(state) || state.recordOf(raftGroupId) === undefined) return;
    if (rack === null) return withdraw(state, [raftGroupId]);
    if (barredMs(state, rack, timeMs) > 0) return;
    state.touch(false);
    state.nearRacks.set(raftGroupId, rack);
  },
});

/** Spreads the coordinator partitions of a near rack again, and keeps them away for a while. */
export const barOverloadedRack = leaderChange({
  name: "cluster.bar_overloaded_rack",
  since: NEAR_RACKS_LEVEL,
  fields: t.record({ rack: t.label }),
  apply(state, { rack }, { timeMs }) {
    const chosen = [...state.nearRacks.keys()].filter((id) => state.nearRacks.get(id) === rack);
    if (chosen.length === 0) return;
    const earlier = state.overloads.get(rack);
    const relapses = earlier && timeMs - earlier.untilMs < RELAPSE_MS ? earlier.relapses + 1 : 0;
    const untilMs = timeMs + Math.min(BAR_MS.first * 4 ** relapses, BAR_MS.longest);
    state.overloads.set(rack, { rack, untilMs, relapses });
    withdraw(state, chosen);
  },
});

export function mayFollow({ leaderRack, isFollowingOff }: MetadataView): boolean {
  return leaderRack === null && !isFollowingOff;
}

/** Returns the time for which a rack still gets no queues. `nowMs` is a log timestamp. */
export function barredMs({ overloads }: MetadataView, rack: string, nowMs: number): number {
  return Math.max(0, (overloads.get(rack)?.untilMs ?? 0) - nowMs);
}

export function rackOfBroker(broker: Broker): string {
  return rackOf({ rack: broker.rack, server: serverOf(broker) });
}

export function isInNearRack(state: MetadataView, broker: Broker): boolean {
  const own = rackOfBroker(broker);
  return state.nearRacks.values().some((rack) => rack === own);
}

/** Returns whether a broker should lead the partitions that have this near rack. */
export function leadsFor(state: MetadataView, load: Load, rack: string): boolean {
  return rackOf(load) === rack && !state.isOnProbation(state.brokerOf(load.replicaId)!.id);
}

/** Takes the partitions with a near rack out of the coordinators' numbers of leaders. */
export function discountNearLeaders(state: MetadataView, loads: readonly Load[]): void {
  for (const raftGroupId of state.nearRacks.keys()) {
    const [leader] = state.recordOf(raftGroupId)!.replicas;
    const load = loads.find(({ replicaId }) => replicaId === leader);
    if (load !== undefined) load.leaders -= 1;
  }
}

/**
 * Ends some choices, and spreads their leaders itself. The planner would restore the balance with any
 * partitions, and thereby move the leaders of other queues.
 */
export function withdraw(state: MetadataState, raftGroupIds: readonly string[]): void {
  const loads = usableLoads(state, "homes");
  discountNearLeaders(state, loads);
  for (const raftGroupId of raftGroupIds.toSorted()) {
    if (!state.nearRacks.delete(raftGroupId)) continue;
    state.touch(true);
    preferCheapest(state, raftGroupId, loads, (load) => [load.leaders]);
  }
}

/** Takes the leaderships that a failed broker has for its near rack. */
export function demoteInNearRack(state: MetadataState, replicaId: string): void {
  const others = usableLoads(state, "homes").filter((load) => load.replicaId !== replicaId);
  const queues = [...queuesOf(state)];
  for (const raftGroupId of [...state.nearRacks.keys()].sort()) {
    const { replicas, leader } = state.recordOf(raftGroupId)!;
    if (replicas[0] !== replicaId) continue;
    preferCheapest(state, raftGroupId, others, (load) => [
      Number(!leadsFor(state, load, state.nearRacks.get(raftGroupId)!)),
      Number(load.replicaId !== leader),
      load.leaders,
    ]);
    const [successor] = state.recordOf(raftGroupId)!.replicas;
    const target = others.filter((load) => load.replicaId === successor).map((one) => ({ ...one }));
    const { partition } = state.partitionOf(raftGroupId)!;
    for (const [queue, coordinator] of queues) {
      if (coordinator === partition) preferCheapest(state, queue.raftGroupId, target, () => []);
    }
  }
}

function preferCheapest(
  state: MetadataState,
  raftGroupId: string,
  loads: readonly Load[],
  costsOf: (load: Load) => readonly number[],
): void {
  const { replicas } = state.recordOf(raftGroupId)!;
  const members = loads.filter(({ replicaId }) => replicas.includes(replicaId));
  // With fewer replicas, the first one is the only voter.
  if (replicas.length < limits.partitionReplicas || members.length === 0) return;
  if (state.pinned.has(raftGroupId)) return;
  const chosen = cheapest(members, costsOf);
  chosen.leaders += 1;
  if (chosen.replicaId === replicas[0]) return;
  assignReplicas(state, raftGroupId, withLeader(replicas, chosen.replicaId));
}
