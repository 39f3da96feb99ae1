/** PURE. Every api that is spoken, under its name in Kafka's protocol guide. */

import type { RequestOf, ResponseOf } from "../api.ts";
import { apiVersions, describeCluster, metadata } from "./cluster.ts";
import * as consumerGroups from "./consumer_groups.ts";
import * as groups from "./groups.ts";
import * as operations from "./operations.ts";
import * as records from "./records.ts";
import * as security from "./security.ts";
import { saslAuthenticate, saslHandshake } from "./sasl.ts";
import * as share from "./share.ts";
import * as topics from "./topics.ts";
import * as transactions from "./transactions.ts";

export const apis = {
  Produce: records.produce,
  Fetch: records.fetch,
  ListOffsets: records.listOffsets,
  Metadata: metadata,
  OffsetCommit: groups.offsetCommit,
  OffsetFetch: groups.offsetFetch,
  FindCoordinator: groups.findCoordinator,
  JoinGroup: groups.joinGroup,
  Heartbeat: groups.heartbeat,
  LeaveGroup: groups.leaveGroup,
  SyncGroup: groups.syncGroup,
  DescribeGroups: groups.describeGroups,
  ListGroups: groups.listGroups,
  SaslHandshake: saslHandshake,
  ApiVersions: apiVersions,
  CreateTopics: topics.createTopics,
  DeleteTopics: topics.deleteTopics,
  DeleteRecords: records.deleteRecords,
  InitProducerId: records.initProducerId,
  OffsetForLeaderEpoch: records.offsetForLeaderEpoch,
  DescribeConfigs: topics.describeConfigs,
  AlterConfigs: topics.alterConfigs,
  SaslAuthenticate: saslAuthenticate,
  CreatePartitions: topics.createPartitions,
  DeleteGroups: groups.deleteGroups,
  IncrementalAlterConfigs: topics.incrementalAlterConfigs,
  OffsetDelete: groups.offsetDelete,
  DescribeCluster: describeCluster,
  DescribeTopicPartitions: topics.describeTopicPartitions,
  DescribeLogDirs: operations.describeLogDirs,
  ListPartitionReassignments: operations.listPartitionReassignments,
  AlterPartitionReassignments: operations.alterPartitionReassignments,
  ElectLeaders: operations.electLeaders,
  DescribeQuorum: operations.describeQuorum,
  DescribeProducers: operations.describeProducers,
  ListTransactions: operations.listTransactions,
  ListConfigResources: operations.listConfigResources,
  DescribeClientQuotas: operations.describeClientQuotas,
  AlterClientQuotas: operations.alterClientQuotas,
  DescribeUserScramCredentials: security.describeUserScramCredentials,
  AlterUserScramCredentials: security.alterUserScramCredentials,
  DescribeAcls: security.describeAcls,
  CreateAcls: security.createAcls,
  DeleteAcls: security.deleteAcls,
  AddPartitionsToTxn: transactions.addPartitionsToTxn,
  AddOffsetsToTxn: transactions.addOffsetsToTxn,
  EndTxn: transactions.endTxn,
  TxnOffsetCommit: transactions.txnOffsetCommit,
  DescribeTransactions: transactions.describeTransactions,
  ConsumerGroupHeartbeat: consumerGroups.consumerGroupHeartbeat,
  ConsumerGroupDescribe: consumerGroups.consumerGroupDescribe,
  ShareGroupHeartbeat: share.shareGroupHeartbeat,
  ShareFetch: share.shareFetch,
  ShareAcknowledge: share.shareAcknowledge,
  ShareGroupDescribe: share.shareGroupDescribe,
  DescribeShareGroupOffsets: share.describeShareGroupOffsets,
  AlterShareGroupOffsets: share.alterShareGroupOffsets,
  DeleteShareGroupOffsets: share.deleteShareGroupOffsets,
} as const;

export type ApiName = keyof typeof apis;
/** A request as it was read; a field that its version lacks has its default. */
export type KafkaRequest<Name extends ApiName> = RequestOf<(typeof apis)[Name]>;
/** A response as a handler gives it; fields with a default may be left out. */
export type KafkaResponse<Name extends ApiName> = ResponseOf<(typeof apis)[Name]>;
