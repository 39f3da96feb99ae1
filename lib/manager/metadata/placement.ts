/**
 * PURE. This module chooses the brokers for new replicas. The choice is a pure function of the
 * brokers and their current load, so every manager reaches the same result when it applies a
 * command.
 *
 * Leaders are spread first, because a leader costs several times as much as a follower. The other
 * replicas go to racks that the partition does not use yet, and within those to the least loaded
 * brokers. Racks take priority over load, so the brokers in a small rack get more replicas. Rack
 * diversity is only a preference, but two replicas of a partition never share a server. Different
 * brokers can be on the same server, because a server may run one broker per core.
 */

import { assert } from "../../base/assert.ts";
import type { Broker } from "./state.ts";

export interface PlacementBroker {
  readonly replicaId: string;
  /** The server that the broker is part of; see {@link serverOf}. */
  readonly server: string;
  /** The failure domain. Each broker without a rack counts as a separate domain. */
  readonly rack: string;
  readonly alive: boolean;
  /** Whether the broker is being drained, in which case it gets no new replicas. */
  readonly draining: boolean;
  /**
   * The number of replicas on the broker, and the number of partitions that have the broker as
   * their preferred leader.
   */
  readonly replicas: number;
  readonly leaders: number;
  /** One of {@link LEADER_RANK}. The default is `ordinary`. */
  readonly leaderRank?: number;
}

/** Among the replicas of a partition, one with the lowest rank should lead; see `leader_rack.ts`. */
export const LEADER_RANK = { inLeaderRack: 0, ordinary: 1, onProbation: 2 } as const;

export function leaderRankOf({ leaderRank = LEADER_RANK.ordinary }: PlacementBroker): number {
  return leaderRank;
}

/** Returns the replicas with `leader` as the preferred leader. */
export function withLeader(replicas: readonly string[], leader: string): string[] {
  return [leader, ...replicas.filter((id) => id !== leader)];
}

/**
 * Returns the name of the server that a broker is part of, or the broker's own name if it runs
 * alone.
 */
export function serverOf({ id, server }: Pick<Broker, "id" | "server">): string {
  return server === "" ? id : server;
}

/** Returns the rack of a broker. A server without one is a rack of its own. */
export function rackOf({ rack, server }: Pick<PlacementBroker, "rack" | "server">): string {
  return rack === "" ? server : rack;
}

/**
 * Returns the number of distinct servers, which is the number of replicas of one partition that
 * these brokers can hold.
 */
export function countServers(brokers: Iterable<Pick<Broker, "id" | "server">>): number {
  return new Set(Array.from(brokers, serverOf)).size;
}

/** Returns whether a broker is alive and is not being drained. */
export function isUsable({ alive, draining }: PlacementBroker): boolean {
  return alive && !draining;
}

/**
 * Returns the replica ids for each of `partitions` new partitions, with the preferred leader first.
 * Draining brokers are never used, and dead brokers only if there are too few others. There must be
 * at least `replicas` servers with brokers that are not draining.
 */
export function placePartitions(
  brokers: readonly PlacementBroker[],
  partitions: number,
  replicas: number,
): string[][] {
  return completePlacements(brokers, Array.from({ length: partitions }, () => []), replicas);
}

/**
 * Like {@link placePartitions}, for partitions whose first replicas are already `assigned`. These
 * must be on different servers, and must not be draining.
 */
export function completePlacements(
  brokers: readonly PlacementBroker[],
  assigned: readonly (readonly string[])[],
  replicas: number,
): string[][] {
  const loads = brokers.filter(({ draining }) => !draining).map((broker) => ({ ...broker }));
  const { size } = new Set(loads.map(({ server }) => server));
  assert(size >= replicas, "each replica has a server of its own");
  loads.sort((left, right) => left.replicaId < right.replicaId ? -1 : 1);
  const loadOf = (id: string) => loads.find(({ replicaId }) => replicaId === id)!;
  return assigned.map((ids) => placeOne(loads, ids.map(loadOf), replicas));
}

export type Load = { -readonly [Field in keyof PlacementBroker]: PlacementBroker[Field] };

function placeOne(loads: readonly Load[], assigned: readonly Load[], replicas: number): string[] {
  const leader = assigned[0] ??
    cheapest(
      loads,
      (load) => [Number(!load.alive), leaderRankOf(load), load.leaders, load.replicas],
    );
  leader.leaders += 1;
  const chosen = [leader, ...assigned.slice(1)];
  while (chosen.length < replicas) {
    const candidates = loads.filter(({ server }) =>
      chosen.every((other) => other.server !== server)
    );
    chosen.push(cheapest(candidates, (load) => [
      Number(!load.alive),
      sharedRacks(load, chosen),
      load.replicas,
      load.leaders,
    ]));
  }
  for (const load of chosen) load.replicas += 1;
  return chosen.map((load) => load.replicaId);
}

export function sharedRacks(load: Load, chosen: readonly Load[]): number {
  if (load.rack === "") return 0;
  return chosen.filter((other) => other.rack === load.rack).length;
}

/** Returns the first load with the lowest costs, which are compared lexicographically. */
export function cheapest(loads: readonly Load[], costsOf: (load: Load) => readonly number[]): Load {
  let best = loads[0];
  let bestCosts = costsOf(best);
  for (const load of loads.slice(1)) {
    const costs = costsOf(load);
    const firstDifference = costs.findIndex((cost, index) => cost !== bestCosts[index]);
    if (firstDifference >= 0 && costs[firstDifference] < bestCosts[firstDifference]) {
      [best, bestCosts] = [load, costs];
    }
  }
  return best;
}
