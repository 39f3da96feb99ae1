/**
 * PURE. This module chooses the replicas that a partition keeps when it gives up some: because a copy
 * must stop, or because the cluster returns from five replicas to three.
 */

import { limits } from "../../base/limits.ts";
import { type CopyRoom, unfinishedCopies } from "./copy_room.ts";
import { mayHold } from "./moves.ts";
import { cheapest, type Load, sharedRacks } from "./placement.ts";
import type { MetadataView, Partition } from "./state.ts";

type Room = Pick<CopyRoom, "isCritical">;

/**
 * Returns the replicas with which a partition keeps its present voters, if it is being copied to a
 * disk that is about to fill up. Otherwise it returns null.
 */
export function replicasWithoutCriticalCopy(partition: Partition, room: Room): string[] | null {
  const { replicas, voters } = partition;
  const copies = unfinishedCopies(partition);
  // An even number of voters means that a damaged replica is being rebuilt. Of two replicas only one
  // would vote.
  if (!copies.some((id) => room.isCritical(id)) || voters.length % 2 === 0) return null;
  // A sole voter keeps its second replica, which does not vote.
  if (voters.length === 1) {
    return [...voters, ...copies.filter((id) => !room.isCritical(id))].slice(0, 2);
  }
  return [...new Set([...replicas.filter((id) => voters.includes(id)), ...voters])];
}

/**
 * Returns the three replicas that a partition with more replicas or voters keeps, or null if it has
 * no surplus. The choice is made again if a kept replica fails before the others have left, because
 * the partition's leader waits for all three. `loadOf` has the brokers that can take new replicas.
 */
export function replicasWithoutSurplus(
  state: MetadataView,
  partition: Partition,
  loadOf: ReadonlyMap<string, Load>,
  room: Room,
): string[] | null {
  const { raftGroupId, replicas, voters, quarantined } = partition;
  const count = limits.partitionReplicas;
  if (replicas.length <= count && voters.length <= count) return null;
  const isIntact = (id: string) => state.brokerOf(id)?.alive === true && !quarantined.includes(id);
  const isFit = (id: string) => isIntact(id) && !room.isCritical(id);
  if (replicas.length <= count && replicas.every(isFit)) return null;
  const unusable = { server: "", rack: "", alive: false, draining: true, replicas: 0, leaders: 0 };
  let candidates = [...new Set([...replicas, ...voters])]
    .filter((id) => mayHold(state, id, raftGroupId))
    .map((replicaId) => loadOf.get(replicaId) ?? { ...unusable, replicaId });
  if (candidates.length < count) return null;
  const kept: Load[] = [];
  while (kept.length < count) {
    const best = cheapest(candidates, (load) => [
      Number(!isIntact(load.replicaId)),
      Number(!isFit(load.replicaId)),
      Number(!voters.includes(load.replicaId)),
      Number(load.draining),
      sharedRacks(load, kept),
      Number(load.replicaId !== replicas[0]),
      Number(!replicas.includes(load.replicaId)),
      load.replicas,
    ]);
    kept.push(best);
    candidates = candidates.filter((load) => load !== best);
  }
  const ids = kept.map(({ replicaId }) => replicaId);
  return replicas.length === count && ids.every((id) => replicas.includes(id)) ? null : ids;
}
