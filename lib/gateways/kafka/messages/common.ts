/** PURE. This module declares the fields that the schemas of several APIs have in common. */

import * as t from "../wire/schema.ts";

/** The value of an `authorizedOperations` field when the operations are not reported. */
export const UNKNOWN_OPERATIONS = -(2 ** 31);

export const throttleTimeMs = t.optional(t.int32, 0);
const errorMessage = t.optional(t.nullable(t.string), null);
export const outcome = { errorCode: t.int16, errorMessage };
/** The leading fields of a response that has a top-level error code. */
export const responseStatus = { throttleTimeMs, ...outcome };

export const partitionOutcomes = t.array({ partitionIndex: t.int32, ...outcome });

export const topicErrors = t.array({
  name: t.string,
  partitions: t.array({ partitionIndex: t.int32, errorCode: t.int16 }),
});

export const topicPartitions = t.array({ topicId: t.uuid, partitions: t.array(t.int32) });

/** The heartbeat response of consumer groups (KIP-848) and share groups. */
export const heartbeatResponse = {
  ...responseStatus,
  memberId: t.nullable(t.string),
  memberEpoch: t.int32,
  heartbeatIntervalMs: t.int32,
  assignment: t.nullableStruct({ topicPartitions }),
};

export const describedAssignment = t.struct({
  topicPartitions: t.array({ topicId: t.uuid, topicName: t.string, partitions: t.array(t.int32) }),
});

/**
 * Returns the request and response schemas that describe consumer groups or share groups. `member`
 * contains the fields of a member.
 */
export const groupDescription = <F extends t.Fields>(member: F) => ({
  request: { groupIds: t.array(t.string), includeAuthorizedOperations: t.bool },
  response: {
    throttleTimeMs,
    groups: t.array({
      ...outcome,
      groupId: t.string,
      groupState: t.string,
      groupEpoch: t.int32,
      assignmentEpoch: t.int32,
      assignorName: t.string,
      members: t.array(member),
      authorizedOperations: t.optional(t.int32, UNKNOWN_OPERATIONS),
    }),
  },
});
