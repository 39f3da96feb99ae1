/**
 * PURE. In which state a cluster, its brokers and its partitions are, by what the managers say. The
 * commands, the explanations and the dashboard use the same words.
 */

import { limits } from "../../base/limits.ts";
import {
  type BrokerStatus,
  type ClusterStatus,
  hasItsVoters,
  HOMES_TOPIC,
  type ManagerStatus,
  messagesBetween,
  type PartitionStatus,
} from "../../queue/protocol/mod.ts";
import { counted } from "../cli/units.ts";
import { growthOf } from "./growth.ts";

/** Where the cluster is; the words that scripts see, with the exit status of `cluster status`. */
export const CLUSTER_STATES = {
  /** All is well. */
  healthy: 0,
  /** Partitions move or start, the cluster grows to three servers, or a restore has not finished. */
  busy: 0,
  /** Something may be wrong: a broker that is late or slow. */
  suspect: 1,
  /** A dead broker, a silent manager, a degraded or stalled partition, too few brokers. */
  trouble: 1,
  /** No majority of the managers answers. */
  no_quorum: 3,
} as const;
export type ClusterState = keyof typeof CLUSTER_STATES;

/**
 * `alive`: heard in time. `late`: not heard for two heartbeats, or never by this leading manager.
 * `slow`: commits take longer than {@link SLOW_COMMIT_MS} there.
 */
export type BrokerState = "alive" | "late" | "slow" | "dead" | "unknown";

/**
 * `unknown`: only a manager that cannot ask the others answers, or one that has not heard the leader
 * yet. `ok`: a broker leads it by its last heartbeat, and every replica is there. `starting`: no
 * leader was reported yet. `moving`: the voters are not the wanted ones yet. `degraded`: a replica's
 * broker is dead or the replica is quarantined, a majority lives. `stalled`: no majority lives, or no
 * living broker leads it.
 */
export type PartitionState = "unknown" | "ok" | "starting" | "moving" | "degraded" | "stalled";

/** The leader exchanges something with every manager about once a second. */
const SILENT_MS = 5_000;

/** A broker is late when this many heartbeats are missing, and a little more. */
const MISSED_HEARTBEATS = 2;
const HEARTBEAT_SLACK_MS = 200;

/** A commit that takes longer than this says that a broker or its disk is overloaded. */
const SLOW_COMMIT_MS = 1_000;

/** Registered brokers that a topic needs: where a single manager votes, one is enough. */
export function neededBrokers(
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
): number {
  const { partitionReplicas } = limits;
  const voters = managers.filter(({ role }) => role !== "learner").length;
  return voters === 1 && brokers.length < partitionReplicas ? 1 : partitionReplicas;
}

/** Where partitions have too few copies for any one to be lost: how few, and how many have so few. */
export function fewCopies(
  partitions: readonly PartitionStatus[],
): { readonly copies: number; readonly count: number; readonly text: string } | null {
  const copies = partitions.reduce((few, { replicas }) => Math.min(few, replicas.length), Infinity);
  if (copies >= limits.partitionReplicas) return null;
  const count = partitions.filter(({ replicas }) => replicas.length === copies).length;
  return { copies, count, text: copies === 1 ? "one copy" : `${copies} copies` };
}

/** Says that an unfinished restore keeps topics closed, or returns null if none does. */
export function closedTopicsText({ closedTopics }: ClusterStatus): string | null {
  if (closedTopics === 0) return null;
  const verb = closedTopics === 1 ? "is" : "are";
  return `${counted(closedTopics, "topic")} ${verb} closed until a restore has finished`;
}

/** Whether a partition has messages of users; the others keep what consumer groups do. */
export function isOfUsers({ topic }: Pick<PartitionStatus, "topic">): boolean {
  return topic !== HOMES_TOPIC;
}

/** What a broker's last heartbeats say of it. */
export function brokerState(
  { alive, lastHeartbeatMs, commitMs }: BrokerStatus,
  { heartbeatIntervalMs }: Pick<ClusterStatus, "heartbeatIntervalMs">,
  stale: boolean,
): BrokerState {
  if (stale) return "unknown";
  if (!alive) return "dead";
  const patienceMs = MISSED_HEARTBEATS * heartbeatIntervalMs + HEARTBEAT_SLACK_MS;
  if (lastHeartbeatMs === null || lastHeartbeatMs > patienceMs) return "late";
  return (commitMs ?? 0) > SLOW_COMMIT_MS ? "slow" : "alive";
}

/** What the first line of the status says in one word. */
export function clusterState(status: ClusterStatus, stale: boolean): ClusterState {
  if (stale) return "no_quorum";
  const brokers = status.brokers.map((broker) => brokerState(broker, status, stale));
  const partitions = status.partitions.map((one) => partitionState(one, status.brokers));
  const troubled = brokers.includes("dead") || brokers.length < neededBrokers(status) ||
    status.managers.some(isSilent) || partitions.includes("stalled") ||
    partitions.includes("degraded");
  if (troubled) return "trouble";
  if (brokers.some((state) => state !== "alive")) return "suspect";
  const isBusy = partitions.some((state) => state !== "ok") || growthOf(status) !== null ||
    status.closedTopics > 0;
  return isBusy ? "busy" : "healthy";
}

/** Partitions with the names of their brokers, for tables and JSON. */
export function partitionRows(
  status: ClusterStatus,
  topic: string | null = null,
  stale: boolean = false,
) {
  const names = new Map(status.brokers.map(({ id, replicaId }) => [replicaId, id]));
  const nameOf = (replicaId: string) => names.get(replicaId) ?? `(${replicaId})`;
  return status.partitions.filter((partition) => topic === null || partition.topic === topic)
    .map((partition) => ({
      topic: partition.topic,
      partition: partition.partition,
      state: stale ? "unknown" : partitionState(partition, status.brokers),
      leader: partition.leader === null ? null : nameOf(partition.leader),
      replicas: partition.replicas.map(nameOf),
      voters: partition.voters.map(nameOf),
      quarantined: partition.quarantined.map(nameOf),
      repairing: partition.repairing.map(nameOf),
      startOffset: partition.startOffset,
      endOffset: partition.endOffset,
      messages: messagesBetween(partition.startOffset, partition.endOffset, partition.epoch),
      sizeBytes: partition.sizeBytes,
    }));
}

export function partitionState(
  partition: PartitionStatus,
  brokers: readonly BrokerStatus[],
): PartitionState {
  const isAlive = (id: string) => brokers.some(({ replicaId, alive }) => alive && replicaId === id);
  const { leader, replicas, voters, quarantined } = partition;
  const living = voters.filter((id) => isAlive(id) && !quarantined.includes(id)).length;
  if (leader !== null && !isAlive(leader)) return "stalled";
  if (voters.length > 0 && living * 2 <= voters.length) return "stalled";
  if (voters.length === 0) return "starting";
  if (leader === null) return "stalled";
  const isHeard = brokers.some(({ replicaId, lastHeartbeatMs }) =>
    replicaId === leader && lastHeartbeatMs !== null
  );
  if (!isHeard) return "unknown";
  if (!hasItsVoters(partition)) return "moving";
  const isWhole = replicas.every((id) => isAlive(id) && !quarantined.includes(id));
  return isWhole ? "ok" : "degraded";
}

/** Whether the leader has not heard a manager for so long that it is most likely down. */
export function isSilent({ role, lastHeardMs }: ManagerStatus): boolean {
  return role !== "leader" && (lastHeardMs === null || lastHeardMs > SILENT_MS);
}
