/**
 * PURE. This module declares the status of the whole cluster, for `trilog cluster status` and the
 * HTTP API.
 */

import * as t from "../../base/encoding/codec.ts";
import {
  CLOSED_CLUSTERS_LEVEL,
  LEADER_RACK_LEVEL,
  REPLICA_COUNT_LEVEL,
  RESUMABLE_RESTORES_LEVEL,
} from "../../base/stored_levels.ts";
import { NEAR_RACKS_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { diskUsageFields } from "./disk_room.ts";
import { queryMethod } from "../metadata.ts";
import { partitionFields, type ResponseOf, serverFields } from "../method.ts";

const managerStatus = t.record({
  ...serverFields,
  role: t.word("leader", "follower", "learner"),
  /**
   * The number of log entries by which the manager lags behind the leader, or null if that is
   * unknown.
   */
  behind: t.nullable(t.whole),
  /**
   * The time since the manager last responded to the leader, in milliseconds. It is null for the
   * leader itself, and if the answering manager does not know it.
   */
  lastHeardMs: t.nullable(t.whole),
});
export type ManagerStatus = t.Decoded<typeof managerStatus>;

const brokerStatus = t.record({
  ...serverFields,
  rack: t.label,
  alive: t.flag,
  /**
   * The time since the broker's last heartbeat in milliseconds, or null if the answering leader has
   * not received one.
   */
  lastHeartbeatMs: t.nullable(t.whole),
  /** The number of user partitions that the broker leads. */
  led: t.whole,
  /** The number of replicas of user partitions that are assigned to the broker. */
  hosted: t.whole,
  /**
   * The number of replicas for which the broker may still store data, including replicas of
   * coordinator partitions and replicas that are being moved away.
   */
  held: t.whole,
  /** Whether all replicas are being moved off the broker. */
  draining: t.flag,
  /** The commit latency (see `HeartbeatBrokerRequest`), or null if it is unknown. */
  commitMs: t.nullable(t.whole),
  ...diskUsageFields,
});
export type BrokerStatus = t.Decoded<typeof brokerStatus>;

const partitionStatus = t.record({
  topic: t.name,
  partition: t.whole,
  ...partitionFields,
  /**
   * The replica id of the leading broker, or null if there is none. It comes from the latest
   * heartbeat, or from the managers' stored state if the answering manager has received no
   * heartbeat.
   */
  leader: t.nullable(t.token),
  leaderTerm: t.whole,
  replicas: t.list(t.token),
  /**
   * The voters of the latest reported committed membership. The list is empty before the first
   * report.
   */
  voters: t.list(t.token),
  /**
   * The ids of the replicas that are corrupt or missing, and are excluded until they are rebuilt.
   */
  quarantined: t.list(t.token),
  /**
   * The ids of the replicas that are repairing corrupt entries. The list is empty if the answering
   * manager is not the leader.
   */
  repairing: t.list(t.token),
  startOffset: t.whole,
  endOffset: t.whole,
  /** The size on the leader's disk, or 0 if the answering manager is not the leader. */
  sizeBytes: t.whole,
});
export type PartitionStatus = t.Decoded<typeof partitionStatus>;

const nearRackStatus = t.record({
  /** A server without a rack is a rack of its own, with the server's name. */
  rack: t.label,
  /** The number of queues whose coordinators the rack should lead. */
  queues: t.whole,
  /** The names of its brokers that may not lead yet. */
  onProbation: t.list(t.name),
  /** The time for which it gets no queues after an overload, or 0. */
  barredMs: t.whole,
});
export type NearRackStatus = t.Decoded<typeof nearRackStatus>;

/**
 * Returns the cluster's status. A `stale` response comes from the manager that was asked, and lacks
 * the data that only the leader has.
 */
export const clusterStatusMethod = queryMethod("manager.cluster_status", {
  clusterId: t.token,
  version: t.whole,
  term: t.whole,
  managers: t.list(managerStatus),
  brokers: t.list(brokerStatus),
  partitions: t.list(partitionStatus),
  /** The number of replicas that brokers were asked to delete and still have. */
  tombstones: t.whole,
  /** The interval between a broker's heartbeats, in milliseconds. */
  heartbeatIntervalMs: t.whole,
  /** The number of topics that are closed to clients because their restore has not finished. */
  closedTopics: t.since(RESUMABLE_RESTORES_LEVEL, t.whole, 0),
  /** Whether the cluster refuses applications; see `closed_cluster.ts`. */
  isClosed: t.since(CLOSED_CLUSTERS_LEVEL, t.flag, false),
  /** The number of replicas that `trilog cluster replicas` has set. A small cluster has fewer. */
  replicaCount: t.since(REPLICA_COUNT_LEVEL, t.whole, limits.partitionReplicas),
  /** The rack that should lead, with the names of its brokers that may not lead yet. */
  leaderRack: t.since(
    LEADER_RACK_LEVEL,
    t.nullable(t.record({ rack: t.label, onProbation: t.list(t.name) })),
    null,
  ),
  /** The racks that lead queues because their workers are near, or null if there is none. */
  nearRacks: t.since(NEAR_RACKS_LEVEL, t.nullable(t.list(nearRackStatus)), null),
  /** Whether an operator has forbidden near racks. */
  isLeaderRackOff: t.since(NEAR_RACKS_LEVEL, t.flag, false),
});
export type ClusterStatus = ResponseOf<typeof clusterStatusMethod>;
