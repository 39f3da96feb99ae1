/**
 * PURE. This module declares the schemas of the share group APIs (KIP-932). Members of a share
 * group acquire and acknowledge individual messages.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import {
  describedAssignment,
  groupDescription,
  heartbeatResponse,
  outcome,
  partitionOutcomes,
  responseStatus,
  throttleTimeMs,
  topicPartitions,
} from "./common.ts";

export const ShareGroupHeartbeat = api({
  key: 76,
  versions: [1, 1],
  flexibleFrom: 0,
  request: {
    groupId: t.string,
    memberId: t.string,
    memberEpoch: t.int32,
    rackId: t.nullable(t.string),
    subscribedTopicNames: t.nullable(t.array(t.string)),
  },
  response: heartbeatResponse,
});

const acknowledgementBatches = t.array({
  firstOffset: t.int64,
  lastOffset: t.int64,
  acknowledgeTypes: t.array(t.int8),
});

const currentLeader = t.optional(
  t.struct({ leaderId: t.int32, leaderEpoch: t.int32 }),
  { leaderId: -1, leaderEpoch: -1 },
);

const nodeEndpoints = t.optional(
  t.array({ nodeId: t.int32, host: t.string, port: t.int32, rack: t.nullable(t.string) }),
  [],
);

const topics = t.array({
  topicId: t.uuid,
  partitions: t.array({ partitionIndex: t.int32, acknowledgementBatches }),
});

export const ShareFetch = api({
  key: 78,
  versions: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: t.nullable(t.string),
    memberId: t.nullable(t.string),
    shareSessionEpoch: t.int32,
    maxWaitMs: t.int32,
    minBytes: t.int32,
    maxBytes: t.int32,
    maxRecords: t.int32,
    batchSize: t.int32,
    shareAcquireMode: t.since(2, t.int8, 0),
    isRenewAck: t.since(2, t.bool, false),
    topics,
    forgottenTopicsData: topicPartitions,
  },
  response: {
    ...responseStatus,
    acquisitionLockTimeoutMs: t.int32,
    responses: t.array({
      topicId: t.uuid,
      partitions: t.array({
        partitionIndex: t.int32,
        ...outcome,
        acknowledgeErrorCode: t.int16,
        acknowledgeErrorMessage: t.optional(t.nullable(t.string), null),
        currentLeader,
        records: t.records,
        acquiredRecords: t.array({
          firstOffset: t.int64,
          lastOffset: t.int64,
          deliveryCount: t.int16,
        }),
      }),
    }),
    nodeEndpoints,
  },
});

export const ShareAcknowledge = api({
  key: 79,
  versions: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: t.nullable(t.string),
    memberId: t.nullable(t.string),
    shareSessionEpoch: t.int32,
    isRenewAck: t.since(2, t.bool, false),
    topics,
  },
  response: {
    ...responseStatus,
    acquisitionLockTimeoutMs: t.since(2, t.int32, 0),
    responses: t.array({
      topicId: t.uuid,
      partitions: t.array({ partitionIndex: t.int32, ...outcome, currentLeader }),
    }),
    nodeEndpoints,
  },
});

export const ShareGroupDescribe = api({
  key: 77,
  versions: [1, 1],
  flexibleFrom: 0,
  ...groupDescription({
    memberId: t.string,
    rackId: t.optional(t.nullable(t.string), null),
    memberEpoch: t.int32,
    clientId: t.string,
    clientHost: t.string,
    subscribedTopicNames: t.array(t.string),
    assignment: describedAssignment,
  }),
});

export const DescribeShareGroupOffsets = api({
  key: 90,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groups: t.array({
      groupId: t.string,
      topics: t.nullable(t.array({ topicName: t.string, partitions: t.array(t.int32) })),
    }),
  },
  response: {
    throttleTimeMs,
    groups: t.array({
      groupId: t.string,
      topics: t.array({
        topicName: t.string,
        topicId: t.uuid,
        partitions: t.array({
          partitionIndex: t.int32,
          startOffset: t.int64,
          leaderEpoch: t.int32,
          lag: t.since(1, t.int64, -1),
          ...outcome,
        }),
      }),
      ...outcome,
    }),
  },
});

export const AlterShareGroupOffsets = api({
  key: 91,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    groupId: t.string,
    topics: t.array({
      topicName: t.string,
      partitions: t.array({ partitionIndex: t.int32, startOffset: t.int64 }),
    }),
  },
  response: {
    ...responseStatus,
    responses: t.array({ topicName: t.string, topicId: t.uuid, partitions: partitionOutcomes }),
  },
});

export const DeleteShareGroupOffsets = api({
  key: 92,
  versions: [0, 0],
  flexibleFrom: 0,
  request: { groupId: t.string, topics: t.array({ topicName: t.string }) },
  response: {
    ...responseStatus,
    responses: t.array({ topicName: t.string, topicId: t.uuid, ...outcome }),
  },
});
