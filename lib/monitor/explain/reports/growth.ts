/**
 * PURE. This module determines which servers must not fail while a cluster grows from one server to
 * three. A new server first receives non-voting replicas, so the first server remains the only
 * voter for some time.
 */

import { listed } from "../../../base/text/listed.ts";
import type {
  BrokerStatus,
  ClusterStatus,
  ManagerStatus,
  PartitionStatus,
} from "../../../protocol/mod.ts";
import { votersOf } from "../../../protocol/cluster/voters.ts";
import { counted } from "../../../base/text/units.ts";

/** The smallest number of voters that keeps a majority after one failure. */
export const MIN_FAULT_TOLERANT_VOTERS = 3;
/** The maximum number of servers that a sentence lists by name. The rest are only counted. */
const MAX_LISTED_NAMES = 4;

/**
 * The state of a cluster that has several managers while some Raft groups still have too few
 * voters.
 */
export interface Growth {
  /** A sentence, without its period, that states which servers must not fail yet and why. */
  readonly text: string;
  /** Whether the cluster needs another server. */
  readonly needsServer: boolean;
  /** The dead brokers that are to become voters. While there are any, waiting may not be enough. */
  readonly awaitedDeadBrokers: readonly string[];
}

/**
 * Describes the growth of a cluster. Returns null if the cluster is not growing. That is the case
 * if every Raft group has three voters, and also if there is only one manager, because such a
 * cluster is not configured to survive a failure.
 */
export function growthOf(status: ClusterStatus): Growth | null {
  const { managers, partitions } = status;
  if (managers.length < 2) return null;
  const voters = votingManagers(status);
  const lacksManagers = voters.length < MIN_FAULT_TOLERANT_VOTERS &&
    voters.length < managers.length;
  const undersized = partitions.filter((partition) =>
    currentVoters(partition).length < MIN_FAULT_TOLERANT_VOTERS
  );
  const undersizedVoterSets = undersized.map(currentVoters);
  const voterIds = new Set(undersizedVoterSets.flat());
  const brokers = status.brokers.filter(({ replicaId, alive }) => alive && voterIds.has(replicaId));
  const names = new Set([
    ...(lacksManagers ? voters.map(({ id }) => id) : []),
    ...brokers.map((broker) => serverOf(broker, status)),
  ]);
  if (names.size === 0) return null;
  const groups = [
    ...(lacksManagers ? ["the managers"] : []),
    ...(undersizedVoterSets.length > 0
      ? [`${undersizedVoterSets.length} of ${counted(partitions.length, "partition")}`]
      : []),
  ];
  const isSoleVoter = names.size === 1 && undersizedVoterSets.every(({ length }) => length === 1) &&
    (!lacksManagers || voters.length === 1);
  const text = isSoleVoter
    ? `the first server (${[...names][0]}) must not fail yet: it is the only voter for `
    : `${listNames([...names])} must not fail yet: there are fewer than three voters for `;
  const awaited = new Set(undersized.flatMap(({ replicas }) => replicas));
  const dead = status.brokers.filter(({ replicaId, alive }) => !alive && awaited.has(replicaId));
  return {
    text: text + listed(groups),
    needsServer: managers.length < MIN_FAULT_TOLERANT_VOTERS,
    awaitedDeadBrokers: dead.map(({ id }) => id).sort(),
  };
}

/**
 * Returns whether a manager or a broker is part of a `trilog server`, which runs both at one
 * address.
 */
export function isPartOfServer(
  { address }: { readonly address: string },
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
): boolean {
  return [managers, brokers].every((nodes) => nodes.some((node) => node.address === address));
}

/**
 * Returns the name of the server that a broker is part of. With `--cores`, server `s1` also runs
 * brokers `s1-2`, `s1-3` and so on.
 */
export function serverOf(broker: BrokerStatus, status: ClusterStatus): string {
  if (isPartOfServer(broker, status)) return broker.id;
  const name = broker.id.replace(/-\d+$/, "");
  return status.managers.some((node) => node.id === name && isPartOfServer(node, status))
    ? name
    : broker.id;
}

/** Returns the names of the servers that are dead and still hold replicas. */
export function deadServersOf(status: ClusterStatus): string[] {
  const dead = status.brokers.filter(({ alive, held }) => !alive && held > 0);
  return [...new Set(dead.map((broker) => serverOf(broker, status)))];
}

export function votingManagers({ managers }: ClusterStatus): ManagerStatus[] {
  return managers.filter(({ role }) => role !== "learner");
}

/**
 * Returns the voters of a partition. A new partition has not reported any yet, so they are derived
 * from its replicas.
 */
export function currentVoters({ voters, replicas }: PartitionStatus): readonly string[] {
  return voters.length > 0 ? voters : votersOf(replicas);
}

/** Lists the first few names in sorted order, followed by the number of the remaining names. */
export function listNames(names: readonly string[]): string {
  const sorted = names.toSorted();
  const omitted = sorted.length - MAX_LISTED_NAMES;
  return listed(omitted > 0 ? [...sorted.slice(0, MAX_LISTED_NAMES), `${omitted} more`] : sorted);
}
