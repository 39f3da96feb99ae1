/** PURE. This module declares the schemas of ApiVersions, Metadata and DescribeCluster. */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { responseStatus, UNKNOWN_OPERATIONS } from "./common.ts";

export const ApiVersions = api({
  key: 18,
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    clientSoftwareName: t.since(3, t.string, ""),
    clientSoftwareVersion: t.since(3, t.string, ""),
    /** The cluster and the broker that the client meant to connect to. */
    clusterId: t.since(5, t.nullable(t.string), null),
    nodeId: t.since(5, t.int32, -1),
  },
  response: {
    errorCode: t.int16,
    apiKeys: t.array({ apiKey: t.int16, minVersion: t.int16, maxVersion: t.int16 }),
    throttleTimeMs: t.since(1, t.int32, 0),
    supportedFeatures: t.tagged(
      0,
      3,
      t.array({ name: t.string, minVersion: t.int16, maxVersion: t.int16 }),
    ),
    finalizedFeaturesEpoch: t.tagged(1, 3, t.int64),
    finalizedFeatures: t.tagged(
      2,
      3,
      t.array({ name: t.string, maxVersionLevel: t.int16, minVersionLevel: t.int16 }),
    ),
  },
});

export const Metadata = api({
  key: 3,
  versions: [0, 13],
  flexibleFrom: 9,
  request: {
    /** To request all topics, version 0 sends an empty list and later versions send null. */
    topics: t.nullable(
      t.array({
        topicId: t.since(10, t.uuid, t.NO_UUID),
        /** The name is null if the topic is identified by its id. */
        name: t.nullable(t.string, 10),
      }),
      1,
    ),
    allowAutoTopicCreation: t.since(4, t.bool, true),
    includeClusterAuthorizedOperations: t.within(8, 10, t.bool, false),
    includeTopicAuthorizedOperations: t.since(8, t.bool, false),
  },
  response: {
    throttleTimeMs: t.since(3, t.int32, 0),
    brokers: t.array({
      nodeId: t.int32,
      host: t.string,
      port: t.int32,
      rack: t.since(1, t.nullable(t.string), null),
    }),
    clusterId: t.since(2, t.nullable(t.string), null),
    controllerId: t.since(1, t.int32, -1),
    topics: t.array({
      errorCode: t.int16,
      name: t.nullable(t.string, 12),
      topicId: t.since(10, t.uuid, t.NO_UUID),
      isInternal: t.since(1, t.bool, false),
      partitions: t.array({
        errorCode: t.int16,
        partitionIndex: t.int32,
        leaderId: t.int32,
        leaderEpoch: t.since(7, t.int32, -1),
        replicaNodes: t.array(t.int32),
        isrNodes: t.array(t.int32),
        offlineReplicas: t.since(5, t.array(t.int32), []),
      }),
      topicAuthorizedOperations: t.since(8, t.int32, UNKNOWN_OPERATIONS),
    }),
    clusterAuthorizedOperations: t.within(8, 10, t.int32, UNKNOWN_OPERATIONS),
    errorCode: t.since(13, t.int16, 0),
  },
});

/** Selects the endpoints to describe: 1 for brokers, 2 for controllers. */
const endpointType = t.since(1, t.int8, 1);

export const DescribeCluster = api({
  key: 60,
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    includeClusterAuthorizedOperations: t.bool,
    endpointType,
    includeFencedBrokers: t.since(2, t.bool, false),
  },
  response: {
    ...responseStatus,
    endpointType,
    clusterId: t.string,
    controllerId: t.optional(t.int32, -1),
    brokers: t.array({
      brokerId: t.int32,
      host: t.string,
      port: t.int32,
      rack: t.optional(t.nullable(t.string), null),
      isFenced: t.since(2, t.bool, false),
    }),
    clusterAuthorizedOperations: t.optional(t.int32, UNKNOWN_OPERATIONS),
  },
});
