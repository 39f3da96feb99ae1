/**
 * PURE. This module declares the schemas of the APIs that create, describe, alter and delete topics
 * and their settings.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { outcome, throttleTimeMs, UNKNOWN_OPERATIONS } from "./common.ts";

/**
 * Returns the schema of a request that changes topics. `topic` contains the fields after each
 * topic's name. `validateOnlyFrom` is the first version that has `validateOnly`.
 */
const changeRequest = <F extends t.Fields>(topic: F, validateOnlyFrom: number) => ({
  topics: t.array({ name: t.string, ...topic }),
  timeoutMs: t.int32,
  validateOnly: t.since(validateOnlyFrom, t.bool, false),
});

export const CreateTopics = api({
  key: 19,
  versions: [0, 7],
  flexibleFrom: 5,
  request: changeRequest({
    numPartitions: t.int32,
    replicationFactor: t.int16,
    assignments: t.array({ partitionIndex: t.int32, brokerIds: t.array(t.int32) }),
    configs: t.array({ name: t.string, value: t.nullable(t.string) }),
  }, 1),
  response: {
    throttleTimeMs: t.since(2, t.int32, 0),
    topics: t.array({
      name: t.string,
      topicId: t.since(7, t.uuid, t.NO_UUID),
      errorCode: t.int16,
      errorMessage: t.since(1, t.nullable(t.string), null),
      numPartitions: t.since(5, t.int32, -1),
      replicationFactor: t.since(5, t.int16, -1),
      configs: t.since(
        5,
        t.nullable(t.array({
          name: t.string,
          value: t.nullable(t.string),
          readOnly: t.bool,
          configSource: t.int8,
          isSensitive: t.bool,
        })),
        null,
      ),
    }),
  },
});

export const DeleteTopics = api({
  key: 20,
  versions: [0, 6],
  flexibleFrom: 4,
  request: {
    topics: t.since(6, t.array({ name: t.nullable(t.string), topicId: t.uuid }), []),
    topicNames: t.within(0, 5, t.array(t.string), []),
    timeoutMs: t.int32,
  },
  response: {
    throttleTimeMs: t.since(1, t.int32, 0),
    responses: t.array({
      name: t.nullable(t.string, 6),
      topicId: t.since(6, t.uuid, t.NO_UUID),
      errorCode: t.int16,
      errorMessage: t.since(5, t.nullable(t.string), null),
    }),
  },
});

export const CreatePartitions = api({
  key: 37,
  versions: [0, 3],
  flexibleFrom: 2,
  request: changeRequest({
    /** The total number of partitions that the topic should have. */
    count: t.int32,
    assignments: t.nullable(t.array({ brokerIds: t.array(t.int32) })),
  }, 0),
  response: {
    throttleTimeMs,
    results: t.array({ name: t.string, ...outcome }),
  },
});

const cursor = t.nullableStruct({ topicName: t.string, partitionIndex: t.int32 });
const nodes = t.array(t.int32);

export const DescribeTopicPartitions = api({
  key: 75,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    /** An empty list requests all topics. */
    topics: t.array({ name: t.string }),
    responsePartitionLimit: t.optional(t.int32, 2_000),
    cursor,
  },
  response: {
    throttleTimeMs,
    topics: t.array({
      errorCode: t.int16,
      name: t.nullable(t.string),
      topicId: t.optional(t.uuid, t.NO_UUID),
      isInternal: t.optional(t.bool, false),
      partitions: t.array({
        errorCode: t.int16,
        partitionIndex: t.int32,
        leaderId: t.int32,
        leaderEpoch: t.optional(t.int32, -1),
        replicaNodes: nodes,
        isrNodes: nodes,
        eligibleLeaderReplicas: t.nullable(nodes),
        lastKnownElr: t.nullable(nodes),
        offlineReplicas: t.optional(nodes, []),
      }),
      topicAuthorizedOperations: t.optional(t.int32, UNKNOWN_OPERATIONS),
    }),
    nextCursor: cursor,
  },
});

export const DescribeConfigs = api({
  key: 32,
  versions: [0, 4],
  flexibleFrom: 4,
  request: {
    resources: t.array({
      resourceType: t.int8,
      resourceName: t.string,
      configurationKeys: t.nullable(t.array(t.string)),
    }),
    includeSynonyms: t.since(1, t.bool, false),
    includeDocumentation: t.since(3, t.bool, false),
  },
  response: {
    throttleTimeMs,
    results: t.array({
      errorCode: t.int16,
      errorMessage: t.nullable(t.string),
      resourceType: t.int8,
      resourceName: t.string,
      configs: t.array({
        name: t.string,
        value: t.nullable(t.string),
        readOnly: t.bool,
        isDefault: t.within(0, 0, t.bool, false),
        configSource: t.since(1, t.int8, -1),
        isSensitive: t.bool,
        synonyms: t.since(
          1,
          t.array({ name: t.string, value: t.nullable(t.string), source: t.int8 }),
          [],
        ),
        configType: t.since(3, t.int8, 0),
        documentation: t.since(3, t.nullable(t.string), null),
      }),
    }),
  },
});

/**
 * Returns the schema of a request that alters settings. `change` contains the fields for each
 * setting.
 */
const alterRequest = <F extends t.Fields>(change: F) => ({
  resources: t.array({
    resourceType: t.int8,
    resourceName: t.string,
    configs: t.array(change),
  }),
  validateOnly: t.bool,
});

const alterResponse = {
  throttleTimeMs,
  responses: t.array({
    errorCode: t.int16,
    errorMessage: t.nullable(t.string),
    resourceType: t.int8,
    resourceName: t.string,
  }),
};

export const AlterConfigs = api({
  key: 33,
  versions: [0, 2],
  flexibleFrom: 2,
  request: alterRequest({ name: t.string, value: t.nullable(t.string) }),
  response: alterResponse,
});

export const IncrementalAlterConfigs = api({
  key: 44,
  versions: [0, 1],
  flexibleFrom: 1,
  request: alterRequest({ name: t.string, configOperation: t.int8, value: t.nullable(t.string) }),
  response: alterResponse,
});
