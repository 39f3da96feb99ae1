/** PURE. Fields that the messages of several subjects have. */

import * as t from "../schema.ts";

/** Operations that the client is allowed: not known. */
export const UNKNOWN_OPERATIONS = -(2 ** 31);

export const throttleTimeMs = t.optional(t.int32, 0);
const errorMessage = t.optional(t.nullable(t.string), null);
export const outcome = { errorCode: t.int16, errorMessage };
/** The first fields of a response with an outcome of its own. */
export const answered = { throttleTimeMs, ...outcome };

export const partitionOutcomes = t.array({ partitionIndex: t.int32, ...outcome });

export const topicErrors = t.array({
  name: t.string,
  partitions: t.array({ partitionIndex: t.int32, errorCode: t.int16 }),
});

export const topicPartitions = t.array({ topicId: t.uuid, partitions: t.array(t.int32) });

/** For members of consumer groups (KIP-848) and of share groups. */
export const heartbeatResponse = {
  ...answered,
  memberId: t.nullable(t.string),
  memberEpoch: t.int32,
  heartbeatIntervalMs: t.int32,
  assignment: t.nullableStruct({ topicPartitions }),
};

export const describedAssignment = t.struct({
  topicPartitions: t.array({ topicId: t.uuid, topicName: t.string, partitions: t.array(t.int32) }),
});

/** Request and response that describe groups of either kind, whose members have these fields. */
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
