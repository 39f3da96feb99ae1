/**
 * PURE. This module derives the states of a cluster, its brokers and its partitions from the status
 * that the managers report. The commands, the findings and the dashboard all use these state names.
 */

import { limits } from "../../base/limits.ts";
import {
  type BrokerStatus,
  type ClusterStatus,
  COORDINATOR_TOPIC,
  hasDesiredVoters,
  type ManagerStatus,
  messagesBetween,
  type PartitionStatus,
} from "../../protocol/mod.ts";
import { counted } from "../../base/text/units.ts";
import { FINDINGS } from "./catalog/mod.ts";
import type { Impairment } from "./evidence.ts";
import { growthOf } from "./reports/growth.ts";

/** The cluster states as scripts see them, each with the exit status of `cluster status`. */
export const CLUSTER_STATES = {
  /** No problem was found. */
  healthy: 0,
  /**
   * Partitions are moving or starting, the cluster is growing to three servers, or a restore has
   * not finished.
   */
  busy: 0,
  /** A broker is late or slow, or a disk is slow, which may indicate a problem. */
  suspect: 1,
  /**
   * A broker is dead, a manager is unreachable, a partition is degraded or stalled, a link is
   * broken, a disk is full, or there are too few brokers.
   */
  trouble: 1,
  /** A majority of the managers is unreachable. */
  no_quorum: 3,
} as const;
export type ClusterState = keyof typeof CLUSTER_STATES;

/**
 * The state of a broker.
 *
 * - `alive`: its heartbeats arrive on time.
 * - `late`: it has missed two heartbeats, or has sent none to the current leader of the managers.
 * - `slow`: its commits take longer than {@link SLOW_COMMIT_MS}.
 */
export type BrokerState = "alive" | "late" | "slow" | "dead" | "unknown";

/**
 * The state of a partition.
 *
 * - `unknown`: the status comes from a manager that cannot reach the others, or that has not yet
 *   received a heartbeat from the partition's leader.
 * - `ok`: a broker reported in its last heartbeat that it leads the partition, and every replica is
 *   available.
 * - `starting`: no leader has been reported yet.
 * - `moving`: the voters are not yet the assigned replicas.
 * - `degraded`: a majority is available, but a replica is quarantined or its broker is dead.
 * - `stalled`: no majority is available, or no live broker leads the partition.
 */
export type PartitionState = "unknown" | "ok" | "starting" | "moving" | "degraded" | "stalled";

/**
 * The time without contact after which a manager is considered down. The leader exchanges a message
 * with every manager about once per second.
 */
const MANAGER_TIMEOUT_MS = 5_000;

/**
 * A broker is late after this many heartbeat intervals, plus the slack below, without a heartbeat.
 */
const MISSED_HEARTBEATS = 2;
const HEARTBEAT_SLACK_MS = 200;

/** A commit that takes longer than this indicates that a broker or its disk is overloaded. */
const SLOW_COMMIT_MS = FINDINGS.server_slow.threshold * 1_000;

/** Returns how many registered brokers a topic needs. One is enough if only one manager votes. */
export function neededBrokers(
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
): number {
  const { partitionReplicas } = limits;
  const voters = managers.filter(({ role }) => role !== "learner").length;
  return voters === 1 && brokers.length < partitionReplicas ? 1 : partitionReplicas;
}

/**
 * Returns the lowest replication factor among the partitions and how many partitions have it, or
 * null if all partitions have enough replicas to survive the loss of one.
 */
export function lowReplicationOf(
  partitions: readonly PartitionStatus[],
): { readonly copies: number; readonly count: number; readonly text: string } | null {
  const copies = partitions.reduce(
    (lowest, { replicas }) => Math.min(lowest, replicas.length),
    Infinity,
  );
  if (copies >= limits.partitionReplicas) return null;
  const count = partitions.filter(({ replicas }) => replicas.length === copies).length;
  return { copies, count, text: copies === 1 ? "one replica" : `${copies} replicas` };
}

/**
 * Describes the topics that clients cannot use (closed topics) because a restore from a backup has
 * not finished, or returns null if there are none.
 */
export function closedTopicsText({ closedTopics }: ClusterStatus): string | null {
  if (closedTopics === 0) return null;
  const verb = closedTopics === 1 ? "is" : "are";
  return `${counted(closedTopics, "topic")} ${verb} closed until a restore has finished`;
}

/** Returns whether a partition belongs to a user's topic. The others are coordinator partitions. */
export function isUserPartition({ topic }: Pick<PartitionStatus, "topic">): boolean {
  return topic !== COORDINATOR_TOPIC;
}

/** Returns the state of a broker according to its latest heartbeats. */
export function brokerState(
  { alive, lastHeartbeatMs, commitMs }: BrokerStatus,
  { heartbeatIntervalMs }: Pick<ClusterStatus, "heartbeatIntervalMs">,
  stale: boolean,
): BrokerState {
  if (stale) return "unknown";
  if (!alive) return "dead";
  const lateAfterMs = MISSED_HEARTBEATS * heartbeatIntervalMs + HEARTBEAT_SLACK_MS;
  if (lastHeartbeatMs === null || lastHeartbeatMs > lateAfterMs) return "late";
  return (commitMs ?? 0) > SLOW_COMMIT_MS ? "slow" : "alive";
}

/** Returns the one-word state that begins the output of `cluster status`. */
export function clusterState(
  status: ClusterStatus,
  stale: boolean,
  impairments: readonly Impairment[] = [],
): ClusterState {
  if (stale) return "no_quorum";
  const brokers = status.brokers.map((broker) => brokerState(broker, status, stale));
  const partitions = status.partitions.map((partition) =>
    partitionState(partition, status.brokers)
  );
  const hasTrouble = status.isClosed || brokers.includes("dead") ||
    brokers.length < neededBrokers(status) ||
    status.managers.some(isOutOfContact) || partitions.includes("stalled") ||
    partitions.includes("degraded");
  if (hasTrouble || impairments.some(({ level }) => level === "trouble")) return "trouble";
  if (brokers.some((state) => state !== "alive") || impairments.length > 0) return "suspect";
  const isBusy = partitions.some((state) => state !== "ok") || growthOf(status) !== null ||
    status.closedTopics > 0;
  return isBusy ? "busy" : "healthy";
}

/**
 * Returns a row for each partition, with broker names instead of replica ids, for tables and JSON.
 */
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
  const availableVoters = voters.filter((id) => isAlive(id) && !quarantined.includes(id)).length;
  if (leader !== null && !isAlive(leader)) return "stalled";
  if (voters.length > 0 && availableVoters * 2 <= voters.length) return "stalled";
  if (voters.length === 0) return "starting";
  if (leader === null) return "stalled";
  const hasLeaderHeartbeat = brokers.some(({ replicaId, lastHeartbeatMs }) =>
    replicaId === leader && lastHeartbeatMs !== null
  );
  if (!hasLeaderHeartbeat) return "unknown";
  if (!hasDesiredVoters(partition)) return "moving";
  const hasAllReplicas = replicas.every((id) => isAlive(id) && !quarantined.includes(id));
  return hasAllReplicas ? "ok" : "degraded";
}

/**
 * Returns whether a manager is most likely down, because the leader has had no contact with that
 * manager for too long.
 */
export function isOutOfContact({ role, lastHeardMs: lastContactMs }: ManagerStatus): boolean {
  return role !== "leader" && (lastContactMs === null || lastContactMs > MANAGER_TIMEOUT_MS);
}
