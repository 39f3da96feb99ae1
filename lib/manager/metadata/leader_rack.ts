/**
 * MACHINE. This module defines the leader rack, whose brokers should lead all partitions, and the
 * probation that keeps leaderships away from one of them after it has failed. The brokers of near
 * racks (`near_racks.ts`) have the same probation. The leader of the managers moves the leaders
 * (`leader_planner.ts`) and times the probations (`../probation_timer.ts`).
 */

import * as t from "../../base/encoding/codec.ts";
import { LEADER_RACK_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { setLeaderRackMethod } from "../../protocol/cluster/maintenance.ts";
import { change, leaderChange } from "./command.ts";
import { assignReplicas } from "./moves.ts";
import { demoteInNearRack, isInNearRack, mayFollow, withdraw } from "./near_racks.ts";
import { cheapest, leaderRankOf, withLeader } from "./placement.ts";
import {
  type Broker,
  kindOf,
  type MetadataState,
  type MetadataView,
  type Partition,
} from "./state.ts";
import { usableLoads } from "./topics.ts";
import { refusal } from "../../base/refusals/refusal.ts";

/** It also ends all probations and bars, so an operator who has repaired a server need not wait. */
export const setLeaderRack = change({
  name: "cluster.set_leader_rack",
  since: LEADER_RACK_LEVEL,
  act: "set the leader rack",
  audit({ rack, isOff }) {
    if (rack !== null) return `set the leader rack to ${rack}`;
    return isOff ? "turn the leader rack off" : "clear the leader rack";
  },
  fields: setLeaderRackMethod.fields,
  apply(state, { rack, isOff }) {
    if (rack !== null) refuseUnknownRack(state, rack);
    state.touch(false);
    state.leaderRack = rack;
    state.isFollowingOff = rack === null && isOff;
    state.probations.clear();
    state.overloads.clear();
    // With a leader rack, the planner chooses all leaders anyway.
    if (rack !== null) state.nearRacks.clear();
    else if (!mayFollow(state)) withdraw(state, [...state.nearRacks.keys()]);
  },
});

function refuseUnknownRack(state: MetadataView, rack: string): void {
  const racks = new Set(state.sortedBrokers().map((broker) => broker.rack));
  racks.delete("");
  if (racks.has(rack)) return;
  if (racks.size === 0) throw refusal("no_racks", { rack });
  throw refusal("unknown_rack", { rack, racks: [...racks].sort().join(", ") });
}

/** Ends an active probation, or forgets one that has ended, unless it has changed since `version`. */
export const relaxProbation = leaderChange({
  name: "brokers.relax_probation",
  since: LEADER_RACK_LEVEL,
  fields: t.record({ broker: t.name, version: t.whole }),
  apply(state, { broker, version }) {
    const probation = state.probations.get(broker);
    if (probation?.version !== version) return;
    state.touch(false);
    if (!probation.isActive) state.probations.delete(broker);
    else state.probations.set(broker, { ...probation, isActive: false, version: state.version });
  },
});

function isFavoured(state: MetadataView, broker: Broker | undefined): broker is Broker {
  return broker !== undefined && (broker.rack === state.leaderRack || isInNearRack(state, broker));
}

/** Starts or restarts the probation of a failed broker, if it is in the leader rack or a near one. */
export function recordFailure(state: MetadataState, replicaId: string): void {
  const broker = state.brokerOf(replicaId);
  if (!isFavoured(state, broker)) return;
  const earlier = state.probations.get(broker.id);
  // One failure is noticed in several ways, so only a failure after a probation is a relapse.
  const relapses = earlier === undefined ? 0 : earlier.relapses + Number(!earlier.isActive);
  state.touch(true);
  const { version } = state;
  state.probations.set(broker.id, { broker: broker.id, isActive: true, relapses, version });
  if (state.leaderRack === null) demoteInNearRack(state, replicaId);
  else demote(state, replicaId);
}

/**
 * Applies reports through `apply`, and records the failure of each broker of such a rack that
 * has thereby lost most of its leaderships. Nothing else reveals a short loss of the network.
 */
export function watchingLeaders(
  state: MetadataState,
  reports: readonly { readonly raftGroupId: string }[],
  apply: () => void,
): void {
  if (state.leaderRack === null && state.nearRacks.size === 0) return apply();
  const settled = reports.flatMap(({ raftGroupId }) => state.recordOf(raftGroupId) ?? [])
    .filter(({ leader, replicas }) => leader === replicas[0])
    .filter(({ replicas }) => isFavoured(state, state.brokerOf(replicas[0])));
  apply();
  const lost = settled.filter(({ raftGroupId }) => hasOtherLeader(state.recordOf(raftGroupId)!));
  for (const replicaId of new Set(lost.map(({ replicas }) => replicas[0]))) {
    const own = [...state.topics.values()].flatMap(({ partitions }) => partitions)
      .filter(({ replicas }) => replicas[0] === replicaId);
    if (2 * own.filter(hasOtherLeader).length > own.length) recordFailure(state, replicaId);
  }
}

function hasOtherLeader({ leader, replicas }: Partition): boolean {
  return leader !== null && leader !== replicas[0];
}

/** It cannot wait for the planner, because a restarted broker catches up within a second. */
function demote(state: MetadataState, replicaId: string): void {
  const loads = { messages: usableLoads(state, "messages"), homes: usableLoads(state, "homes") };
  for (const topic of state.sortedTopics()) {
    for (const { raftGroupId, replicas, leader } of topic.partitions) {
      if (replicas[0] !== replicaId || state.pinned.has(raftGroupId)) continue;
      const others = loads[kindOf(topic)].filter((load) => replicas.includes(load.replicaId, 1));
      // With fewer replicas, the first one is the only voter.
      if (replicas.length < limits.partitionReplicas || others.length === 0) continue;
      const chosen = cheapest(others, (load) => [
        leaderRankOf(load),
        Number(load.replicaId !== leader),
        load.leaders,
      ]);
      chosen.leaders += 1;
      assignReplicas(state, raftGroupId, withLeader(replicas, chosen.replicaId));
    }
  }
}
