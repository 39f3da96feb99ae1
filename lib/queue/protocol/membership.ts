/** PURE. Methods of managers for brokers: registration, heartbeats and numbers. */

import * as t from "../../base/codec.ts";
import { FIRST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { type AnswerOf, method, partitionFields, type RequestOf, serverFields } from "./method.ts";
import { compactionSettings } from "./compaction.ts";
import { topicSettings } from "./metadata.ts";

export const registerBrokerMethod = method("manager.register_broker", {
  ...serverFields,
  rack: t.label,
  /** Cluster that the broker's data directory belongs to; null while it is blank. */
  clusterId: t.nullable(t.token),
  /** Name of the server that it is a part of; empty where it is one by itself. */
  server: t.since(2, t.label, ""),
  /** Its address outside a port mapping; empty where it has none. */
  publicAddress: t.since(THIRD_LEVEL, t.label, ""),
}, { clusterId: t.token, heartbeatIntervalMs: t.whole });
export type RegisterBrokerRequest = RequestOf<typeof registerBrokerMethod>;
export type RegisterBrokerAnswer = AnswerOf<typeof registerBrokerMethod>;

/** What the leader of a partition reports, and the managers keep. */
export const ledFields = {
  term: t.whole,
  /**
   * Index of the **committed** membership in force, and its voters. The group's first membership
   * has index 1; 0 says that a change of members is under way, and voters mean nothing.
   */
  membershipIndex: t.whole,
  voters: t.list(t.token),
  startOffset: t.whole,
  /** Offset after the last committed message. */
  endOffset: t.whole,
};
const ledPartition = t.record({
  ...partitionFields,
  ...ledFields,
  /** Bytes on the leader's disk. */
  sizeBytes: t.whole,
});
/** The report of a partition's leader. */
export type LedPartition = t.Decoded<typeof ledPartition>;

/** Any replica that a broker has on its disk, wanted or not: its files are durable. */
const hostedReplica = t.record({
  ...partitionFields,
  /** It has rotted or is gone, and takes no part in its group until it is rebuilt. */
  quarantined: t.flag,
  /** Entries of its log have rotted and are being repaired from other replicas; it takes part. */
  repairing: t.flag,
});

const assignedReplica = t.record({
  ...partitionFields,
  topic: t.name,
  partition: t.whole,
  /** Wanted voters; the first is the preferred leader. */
  replicas: t.list(t.token),
  /**
   * Voters of the group's first membership. A broker that has no replica yet opens one with this
   * membership if `bootstrap` is set; else it opens a blank one and waits for the leader.
   */
  founders: t.list(t.token),
  bootstrap: t.flag,
  /**
   * Whether this broker has reported that its replica's files were durable. Where it has none now,
   * it lost them: votes and acknowledged entries may be forgotten, so it neither founds nor joins
   * before its group has let the former replica go.
   */
  begun: t.flag,
  /**
   * Last known term of a leader, and index of the newest membership known to be committed: a
   * blank replica ignores senders that are behind (`lib/consensus/multiraft/rejoin_fence.ts`).
   */
  leaderTerm: t.whole,
  membershipIndex: t.whole,
  settings: topicSettings,
  /**
   * Set for the one broker whose replica of an earlier epoch goes on in this one: its offsets then
   * go on at `endOffset` at the lowest.
   */
  recovery: t.nullable(t.record({ endOffset: t.whole })),
  /** Messages go when all groups have finished them. */
  untilDone: t.since(2, t.flag, false),
  /** Null for a topic that is not compacted by key. */
  compaction: t.since(2, t.nullable(compactionSettings), null),
  /** A restore is filling the topic, which is closed to clients, retention and compaction. */
  isRestoring: t.since(THIRD_LEVEL, t.flag, false),
});
/**
 * What is wanted of a group that concerns a broker: to host a replica, or where it is not among
 * `replicas` any more, to serve (and to lead the change) until the group has let it go.
 */
export type AssignedReplica = t.Decoded<typeof assignedReplica>;

const peer = t.record({ replicaId: t.token, id: t.name, address: t.token });
/** Where a replica id is or was to be found. */
export type Peer = t.Decoded<typeof peer>;

const assignments = t.record({
  /** Rises with each change; a broker ignores assignments older than those it has. */
  version: t.whole,
  /** Sorted by group id. */
  replicas: t.list(assignedReplica),
  /** The only replicas that this broker may delete. Absence from `replicas` never allows it. */
  tombstones: t.list(t.record(partitionFields)),
  /** All brokers, and superseded identities that memberships may still name. */
  peers: t.list(peer),
  /** Identities that lost their disk: they take no part in Raft any more. */
  superseded: t.list(t.token),
});
export type Assignments = t.Decoded<typeof assignments>;

/** With it a heartbeat lists only what has changed since an earlier one. */
const heartbeatNews = t.record({
  /** Rises with each heartbeat, also from one process of a broker to the next. */
  number: t.whole,
  /** The heartbeat whose lists these change; 0: they are whole. */
  after: t.whole,
  /** Groups of that heartbeat that are hosted no more. */
  gone: t.list(t.token),
  /** Groups of that heartbeat that are led no more. */
  ledNoMore: t.list(t.token),
});

export const heartbeatBrokerMethod = method("manager.heartbeat_broker", {
  replicaId: t.token,
  /**
   * Version of the newest assignments that this broker has, once all work for older ones has ended;
   * 0 for none yet.
   */
  assignmentVersion: t.whole,
  led: t.list(ledPartition),
  /** Everything on its disk at a moment when `assignmentVersion` was already known to it. */
  hosted: t.list(hostedReplica),
  /**
   * The answer may be held back this long while there are no newer assignments, so that these
   * arrive at once; 0 for an answer without delay.
   */
  maxWaitMs: t.whole,
  /**
   * How long commits of batches take here, in milliseconds: the slowest that ended since the last
   * heartbeat, or the age of the oldest that has not ended; null where there was none.
   */
  commitMs: t.nullable(t.whole),
  /** Null: the lists are whole. */
  news: t.since(2, t.nullable(heartbeatNews), null),
}, {
  intervalMs: t.whole,
  /** Null where the broker has the newest. */
  assignments: t.nullable(assignments),
  /** The cluster's level: partitions get it when they are next written to. */
  level: t.since(2, t.whole, FIRST_LEVEL),
  /** The manager lacks the heartbeat that `news` goes on from: whole lists are wanted. */
  resend: t.since(2, t.flag, false),
});
export type HeartbeatBrokerRequest = RequestOf<typeof heartbeatBrokerMethod>;
export type HeartbeatBrokerAnswer = AnswerOf<typeof heartbeatBrokerMethod>;

export const nodeNumber = t.record({
  /** Name of the broker. */
  id: t.name,
  /** From 1; never given to another name. */
  number: t.whole,
});
export type NodeNumber = t.Decoded<typeof nodeNumber>;

/** All brokers that are or were registered, by name. */
export const nodeNumbers = t.record({ nodes: t.list(nodeNumber) });

/** For protocols that identify servers by a number. Brokers without one get one. */
export const nodeNumbersMethod = method("manager.node_numbers", {}, nodeNumbers);
