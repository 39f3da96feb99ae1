/**
 * PURE. Which servers may not fail while a cluster grows from one server to three. A new server first
 * receives copies without a vote, so the first one stays the only voter for some time.
 */

import { listed } from "../../base/listed.ts";
import type {
  BrokerStatus,
  ClusterStatus,
  ManagerStatus,
  PartitionStatus,
} from "../../queue/protocol/mod.ts";
import { votersOf } from "../../queue/protocol/voters.ts";
import { counted } from "../cli/units.ts";

/** The smallest number of voters that keeps a majority after one failure. */
export const TOLERANT_VOTERS = 3;
/** A sentence names this many servers and counts the rest. */
const MOST_NAMES = 4;

/** A cluster that has several managers, in which some Raft groups still have too few voters. */
export interface Growth {
  /** Which servers may not fail yet, and why, as a sentence without its period. */
  readonly text: string;
  /** Whether the cluster needs another server, rather than time. */
  readonly needsServer: boolean;
}

/**
 * Null for a cluster that is complete as its operator configured it: one with three voters in every
 * Raft group, and one with a single manager, which was never meant to survive a failure.
 */
export function growthOf(status: ClusterStatus): Growth | null {
  const { managers, partitions } = status;
  if (managers.length < 2) return null;
  const voters = votingManagers(status);
  const lacksManagers = voters.length < TOLERANT_VOTERS && voters.length < managers.length;
  const short = partitions.map(currentVoters).filter(({ length }) => length < TOLERANT_VOTERS);
  const voterIds = new Set(short.flat());
  const brokers = status.brokers.filter(({ replicaId, alive }) => alive && voterIds.has(replicaId));
  const names = new Set([
    ...(lacksManagers ? voters.map(({ id }) => id) : []),
    ...brokers.map((broker) => serverOf(broker, status)),
  ]);
  if (names.size === 0) return null;
  const groups = [
    ...(lacksManagers ? ["the managers"] : []),
    ...(short.length > 0 ? [`${short.length} of ${counted(partitions.length, "partition")}`] : []),
  ];
  const isSoleVoter = names.size === 1 && short.every(({ length }) => length === 1) &&
    (!lacksManagers || voters.length === 1);
  const text = isSoleVoter
    ? `the first server (${[...names][0]}) may not fail yet: it is the only voter for `
    : `${named([...names])} may not fail yet: there are fewer than three voters for `;
  return { text: text + listed(groups), needsServer: managers.length < TOLERANT_VOTERS };
}

/** Whether a manager or a broker is a part of a `trilog server`: those have both at one address. */
export function isOfServer(
  { address }: { readonly address: string },
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
): boolean {
  return [managers, brokers].every((some) => some.some((one) => one.address === address));
}

/** The name of the server that a broker is a part of: `--cores` runs `s1-2`, `s1-3` beside `s1`. */
export function serverOf(broker: BrokerStatus, status: ClusterStatus): string {
  if (isOfServer(broker, status)) return broker.id;
  const name = broker.id.replace(/-\d+$/, "");
  return status.managers.some((one) => one.id === name && isOfServer(one, status))
    ? name
    : broker.id;
}

export function votingManagers({ managers }: ClusterStatus): ManagerStatus[] {
  return managers.filter(({ role }) => role !== "learner");
}

/** A new partition has reported no voters yet: it starts with those that its replicas imply. */
export function currentVoters({ voters, replicas }: PartitionStatus): readonly string[] {
  return voters.length > 0 ? voters : votersOf(replicas);
}

/** Lists names in their order, and counts those beyond the first few. */
export function named(names: readonly string[]): string {
  const sorted = names.toSorted();
  const left = sorted.length - MOST_NAMES;
  return listed(left > 0 ? [...sorted.slice(0, MOST_NAMES), `${left} more`] : sorted);
}
