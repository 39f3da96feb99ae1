/** PURE. This module declares what a late copy of a request to each Kafka API does. */

import {
  administrative,
  type Effect,
  fencedBy,
  harmlessBecause,
  READ,
  unprotected,
} from "../../base/requests/effects.ts";
import type { ApiName } from "./messages/mod.ts";

const CHANGE = administrative(
  unprotected("Kafka has no request ids, so a copy repeats the change"),
);
const BY_MEMBER = fencedBy("the member and its generation");
const BY_PRODUCER = fencedBy("the producer's epoch and the connection's tickets");
const BY_SESSION = fencedBy("the epoch of the share session");
const JOIN = harmlessBecause("a member that a copy adds expires with its session");
const LOGIN = harmlessBecause("it concerns only its own connection");

export const API_EFFECTS: Readonly<Record<ApiName, Effect>> = {
  AddOffsetsToTxn: BY_PRODUCER,
  AddPartitionsToTxn: BY_PRODUCER,
  AlterClientQuotas: READ,
  AlterConfigs: CHANGE,
  AlterPartitionReassignments: CHANGE,
  AlterShareGroupOffsets: CHANGE,
  AlterUserScramCredentials: CHANGE,
  ApiVersions: READ,
  ConsumerGroupDescribe: READ,
  ConsumerGroupHeartbeat: JOIN,
  CreateAcls: CHANGE,
  CreatePartitions: CHANGE,
  CreateTopics: CHANGE,
  DeleteAcls: CHANGE,
  DeleteGroups: CHANGE,
  DeleteRecords: CHANGE,
  DeleteShareGroupOffsets: CHANGE,
  DeleteTopics: CHANGE,
  DescribeAcls: READ,
  DescribeClientQuotas: READ,
  DescribeCluster: READ,
  DescribeConfigs: READ,
  DescribeGroups: READ,
  DescribeLogDirs: READ,
  DescribeProducers: READ,
  DescribeQuorum: READ,
  DescribeShareGroupOffsets: READ,
  DescribeTopicPartitions: READ,
  DescribeTransactions: READ,
  DescribeUserScramCredentials: READ,
  ElectLeaders: READ,
  EndTxn: BY_PRODUCER,
  Fetch: READ,
  FindCoordinator: READ,
  Heartbeat: BY_MEMBER,
  IncrementalAlterConfigs: CHANGE,
  InitProducerId: unprotected("a copy can fence the live producer of its transactional id"),
  JoinGroup: unprotected("a copy starts a rebalance, and can replace a static member"),
  LeaveGroup: BY_MEMBER,
  ListConfigResources: READ,
  ListGroups: READ,
  ListOffsets: READ,
  ListPartitionReassignments: READ,
  ListTransactions: READ,
  Metadata: unprotected("a copy can create a topic, if topics are created automatically"),
  OffsetCommit: unprotected("a copy sets the offsets again, unless a later generation fences it"),
  OffsetDelete: CHANGE,
  OffsetFetch: READ,
  OffsetForLeaderEpoch: READ,
  Produce: unprotected("a copy is stored again, unless its producer is idempotent"),
  SaslAuthenticate: LOGIN,
  SaslHandshake: LOGIN,
  ShareAcknowledge: BY_SESSION,
  ShareFetch: BY_SESSION,
  ShareGroupDescribe: READ,
  ShareGroupHeartbeat: JOIN,
  SyncGroup: BY_MEMBER,
  TxnOffsetCommit: BY_PRODUCER,
};
