/** PURE. The state of the whole cluster, for `cluster status` and for the HTTP API. */

import * as t from "../../base/codec.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { questionMethod } from "./metadata.ts";
import { type AnswerOf, partitionFields, serverFields } from "./method.ts";

const managerStatus = t.record({
  ...serverFields,
  role: t.word("leader", "follower", "learner"),
  /** Entries that it lacks, as the leader sees it; null where it is not known. */
  behind: t.nullable(t.whole),
  /** Milliseconds since it answered the leader; null for the leader and where the answering manager has no such time. */
  lastHeardMs: t.nullable(t.whole),
});
export type ManagerStatus = t.Decoded<typeof managerStatus>;

const brokerStatus = t.record({
  ...serverFields,
  rack: t.label,
  alive: t.flag,
  /** Milliseconds since its last heartbeat; null where none came to the answering leader yet. */
  lastHeartbeatMs: t.nullable(t.whole),
  /** Partitions of topics whose known leader it is, and replicas of such that are placed on it. */
  led: t.whole,
  hosted: t.whole,
  /** Replicas that it may have data of: also of homes, and those on their way elsewhere. */
  held: t.whole,
  /** Whether it is being emptied. */
  draining: t.flag,
  /** See `HeartbeatBrokerRequest`; null where it is not known. */
  commitMs: t.nullable(t.whole),
});
export type BrokerStatus = t.Decoded<typeof brokerStatus>;

const partitionStatus = t.record({
  topic: t.name,
  partition: t.whole,
  ...partitionFields,
  /**
   * Replica ids of brokers, as in `BrokerStatus`. Leads by its last heartbeat, or by what the managers
   * have recorded where the answering one had no heartbeat of it; null where no broker leads.
   */
  leader: t.nullable(t.token),
  leaderTerm: t.whole,
  replicas: t.list(t.token),
  /** Voters of the newest committed membership that was reported; empty before the first report. */
  voters: t.list(t.token),
  /** Replica ids whose replica has rotted or is gone, and takes no part until it is rebuilt. */
  quarantined: t.list(t.token),
  /** Replica ids that repair rotted entries; empty where the answering manager does not lead. */
  repairing: t.list(t.token),
  startOffset: t.whole,
  endOffset: t.whole,
  /** Bytes on the leader's disk; 0 where the answering manager does not lead. */
  sizeBytes: t.whole,
});
export type PartitionStatus = t.Decoded<typeof partitionStatus>;

/** A `stale` answer is that of the manager that is asked, without what only the leader has. */
export const clusterStatusMethod = questionMethod("manager.cluster_status", {
  clusterId: t.token,
  version: t.whole,
  term: t.whole,
  managers: t.list(managerStatus),
  brokers: t.list(brokerStatus),
  partitions: t.list(partitionStatus),
  /** Replicas that brokers were asked to delete and still have. */
  tombstones: t.whole,
  /** Milliseconds from one heartbeat of a broker to the next. */
  heartbeatIntervalMs: t.whole,
  /** How many topics are closed to clients because their restore has not finished. */
  closedTopics: t.since(THIRD_LEVEL, t.whole, 0),
});
export type ClusterStatus = AnswerOf<typeof clusterStatusMethod>;
