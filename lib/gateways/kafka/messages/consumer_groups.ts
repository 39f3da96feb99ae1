/**
 * PURE. This module declares the schemas of the consumer group APIs with server-side assignment
 * (KIP-848).
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import {
  describedAssignment,
  groupDescription,
  heartbeatResponse,
  topicPartitions,
} from "./common.ts";

export const ConsumerGroupHeartbeat = api({
  key: 68,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groupId: t.string,
    memberId: t.string,
    memberEpoch: t.int32,
    // In the following fields, null or -1 means that the value has not changed.
    instanceId: t.nullable(t.string),
    rackId: t.nullable(t.string),
    rebalanceTimeoutMs: t.int32,
    subscribedTopicNames: t.nullable(t.array(t.string)),
    subscribedTopicRegex: t.since(1, t.nullable(t.string), null),
    serverAssignor: t.nullable(t.string),
    topicPartitions: t.nullable(topicPartitions),
  },
  response: heartbeatResponse,
});

export const ConsumerGroupDescribe = api({
  key: 69,
  versions: [0, 1],
  flexibleFrom: 0,
  ...groupDescription({
    memberId: t.string,
    instanceId: t.nullable(t.string),
    rackId: t.optional(t.nullable(t.string), null),
    memberEpoch: t.int32,
    clientId: t.string,
    clientHost: t.string,
    subscribedTopicNames: t.array(t.string),
    subscribedTopicRegex: t.optional(t.nullable(t.string), null),
    assignment: describedAssignment,
    targetAssignment: describedAssignment,
    memberType: t.since(1, t.int8, 1),
  }),
});
