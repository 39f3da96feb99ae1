/**
 * PURE. This module declares the schemas of the APIs for classic consumer groups and committed
 * offsets.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { outcome, throttleTimeMs, topicErrors, UNKNOWN_OPERATIONS } from "./common.ts";

/** The instance id of a static member (KIP-345), or null for a dynamic member. */
const groupInstanceId = (from: number) => t.since(from, t.nullable(t.string), null);

/** The fields that identify a member. `from` is the first version that has an instance id. */
const memberFields = (from: number) => ({
  groupId: t.string,
  generationId: t.int32,
  memberId: t.string,
  groupInstanceId: groupInstanceId(from),
});

export const FindCoordinator = api({
  key: 10,
  versions: [0, 6],
  flexibleFrom: 3,
  request: {
    key: t.within(0, 3, t.string, ""),
    keyType: t.since(1, t.int8, 0),
    coordinatorKeys: t.since(4, t.array(t.string), []),
  },
  response: {
    throttleTimeMs: t.since(1, t.int32, 0),
    errorCode: t.within(0, 3, t.int16, 0),
    errorMessage: t.within(1, 3, t.nullable(t.string), null),
    nodeId: t.within(0, 3, t.int32, -1),
    host: t.within(0, 3, t.string, ""),
    port: t.within(0, 3, t.int32, -1),
    coordinators: t.since(
      4,
      t.array({
        key: t.string,
        nodeId: t.int32,
        host: t.string,
        port: t.int32,
        ...outcome,
      }),
      [],
    ),
  },
});

/** A human-readable reason why the member rejoins. */
const reason = t.since(8, t.nullable(t.string), null);

export const JoinGroup = api({
  key: 11,
  versions: [0, 9],
  flexibleFrom: 6,
  request: {
    groupId: t.string,
    sessionTimeoutMs: t.int32,
    rebalanceTimeoutMs: t.since(1, t.int32, -1),
    memberId: t.string,
    groupInstanceId: groupInstanceId(5),
    protocolType: t.string,
    protocols: t.array({ name: t.string, metadata: t.bytes }),
    reason,
  },
  response: {
    throttleTimeMs: t.since(2, t.int32, 0),
    errorCode: t.int16,
    generationId: t.optional(t.int32, -1),
    protocolType: t.since(7, t.nullable(t.string), null),
    protocolName: t.nullable(t.string, 7),
    leader: t.string,
    skipAssignment: t.since(9, t.bool, false),
    memberId: t.string,
    members: t.array({
      memberId: t.string,
      groupInstanceId: groupInstanceId(5),
      metadata: t.bytes,
    }),
  },
});

/** The assignment protocol of the current generation. */
const protocolInUse = {
  protocolType: t.since(5, t.nullable(t.string), null),
  protocolName: t.since(5, t.nullable(t.string), null),
};

export const SyncGroup = api({
  key: 14,
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    ...memberFields(3),
    ...protocolInUse,
    assignments: t.array({ memberId: t.string, assignment: t.bytes }),
  },
  response: {
    throttleTimeMs: t.since(1, t.int32, 0),
    errorCode: t.int16,
    ...protocolInUse,
    assignment: t.bytes,
  },
});

export const Heartbeat = api({
  key: 12,
  versions: [0, 4],
  flexibleFrom: 4,
  request: memberFields(3),
  response: { throttleTimeMs: t.since(1, t.int32, 0), errorCode: t.int16 },
});

export const LeaveGroup = api({
  key: 13,
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: t.string,
    memberId: t.within(0, 2, t.string, ""),
    members: t.since(
      3,
      t.array({
        memberId: t.string,
        groupInstanceId: groupInstanceId(3),
        reason: t.since(5, t.nullable(t.string), null),
      }),
      [],
    ),
  },
  response: {
    throttleTimeMs: t.since(1, t.int32, 0),
    errorCode: t.int16,
    members: t.since(
      3,
      t.array({ memberId: t.string, groupInstanceId: groupInstanceId(3), errorCode: t.int16 }),
      [],
    ),
  },
});

export const OffsetCommit = api({
  key: 8,
  versions: [1, 10],
  flexibleFrom: 8,
  request: {
    ...memberFields(7),
    retentionTimeMs: t.within(2, 4, t.int64, -1),
    topics: t.array({
      ...t.topicNameOrId(10),
      partitions: t.array({
        partitionIndex: t.int32,
        committedOffset: t.int64,
        committedLeaderEpoch: t.since(6, t.int32, -1),
        /** It is ignored, because offsets expire with their group and not one by one. */
        commitTimestamp: t.within(1, 1, t.int64, -1),
        committedMetadata: t.nullable(t.string),
      }),
    }),
  },
  response: {
    throttleTimeMs: t.since(3, t.int32, 0),
    topics: t.array({
      ...t.topicNameOrId(10),
      partitions: t.array({ partitionIndex: t.int32, errorCode: t.int16 }),
    }),
  },
});

const fetchedPartitions = t.array({
  partitionIndex: t.int32,
  committedOffset: t.int64,
  committedLeaderEpoch: t.since(5, t.int32, -1),
  metadata: t.nullable(t.string),
  errorCode: t.int16,
});

export const OffsetFetch = api({
  key: 9,
  versions: [1, 10],
  flexibleFrom: 6,
  request: {
    groupId: t.within(0, 7, t.string, ""),
    /** Null requests all partitions for which the group has an offset. */
    topics: t.within(
      0,
      7,
      t.nullable(t.array({ name: t.string, partitionIndexes: t.array(t.int32) }), 2),
      [],
    ),
    groups: t.since(
      8,
      t.array({
        groupId: t.string,
        memberId: t.since(9, t.nullable(t.string), null),
        memberEpoch: t.since(9, t.int32, -1),
        topics: t.nullable(t.array({ ...t.topicNameOrId(10), partitionIndexes: t.array(t.int32) })),
      }),
      [],
    ),
    requireStable: t.since(7, t.bool, false),
  },
  response: {
    throttleTimeMs: t.since(3, t.int32, 0),
    topics: t.within(0, 7, t.array({ name: t.string, partitions: fetchedPartitions }), []),
    errorCode: t.within(2, 7, t.int16, 0),
    groups: t.since(
      8,
      t.array({
        groupId: t.string,
        topics: t.array({ ...t.topicNameOrId(10), partitions: fetchedPartitions }),
        errorCode: t.optional(t.int16, 0),
      }),
      [],
    ),
  },
});

export const DescribeGroups = api({
  key: 15,
  versions: [0, 6],
  flexibleFrom: 5,
  request: { groups: t.array(t.string), includeAuthorizedOperations: t.since(3, t.bool, false) },
  response: {
    throttleTimeMs: t.since(1, t.int32, 0),
    groups: t.array({
      errorCode: t.int16,
      errorMessage: t.since(6, t.nullable(t.string), null),
      groupId: t.string,
      groupState: t.string,
      protocolType: t.string,
      protocolData: t.string,
      members: t.array({
        memberId: t.string,
        groupInstanceId: groupInstanceId(4),
        clientId: t.string,
        clientHost: t.string,
        memberMetadata: t.bytes,
        memberAssignment: t.bytes,
      }),
      authorizedOperations: t.since(3, t.int32, UNKNOWN_OPERATIONS),
    }),
  },
});

export const ListGroups = api({
  key: 16,
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    statesFilter: t.since(4, t.array(t.string), []),
    typesFilter: t.since(5, t.array(t.string), []),
  },
  response: {
    throttleTimeMs: t.since(1, t.int32, 0),
    errorCode: t.int16,
    groups: t.array({
      groupId: t.string,
      protocolType: t.string,
      groupState: t.since(4, t.string, ""),
      groupType: t.since(5, t.string, ""),
    }),
  },
});

export const DeleteGroups = api({
  key: 42,
  versions: [0, 3],
  flexibleFrom: 2,
  request: { groupsNames: t.array(t.string) },
  response: {
    throttleTimeMs,
    results: t.array({
      groupId: t.string,
      errorCode: t.int16,
      errorMessage: t.since(3, t.nullable(t.string), null),
    }),
  },
});

export const OffsetDelete = api({
  key: 47,
  versions: [0, 0],
  request: {
    groupId: t.string,
    topics: t.array({ name: t.string, partitions: t.array({ partitionIndex: t.int32 }) }),
  },
  response: { errorCode: t.int16, throttleTimeMs, topics: topicErrors },
});
