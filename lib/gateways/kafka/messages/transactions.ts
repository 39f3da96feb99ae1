/**
 * PURE. This module declares the schemas of the transaction APIs. It covers the versions in which a
 * client adds each partition and group to its transaction explicitly. Clients use these versions if
 * the broker does not announce the feature `transaction.version`.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { throttleTimeMs, topicErrors } from "./common.ts";

const producer = { producerId: t.int64, producerEpoch: t.int16 } as const;

export const AddPartitionsToTxn = api({
  key: 24,
  versions: [0, 3],
  flexibleFrom: 3,
  request: {
    v3AndBelowTransactionalId: t.string,
    v3AndBelowProducerId: t.int64,
    v3AndBelowProducerEpoch: t.int16,
    v3AndBelowTopics: t.array({ name: t.string, partitions: t.array(t.int32) }),
  },
  response: {
    throttleTimeMs,
    resultsByTopicV3AndBelow: t.array({
      name: t.string,
      resultsByPartition: t.array({ partitionIndex: t.int32, partitionErrorCode: t.int16 }),
    }),
  },
});

export const AddOffsetsToTxn = api({
  key: 25,
  versions: [0, 4],
  flexibleFrom: 3,
  request: { transactionalId: t.string, ...producer, groupId: t.string },
  response: { throttleTimeMs, errorCode: t.int16 },
});

export const EndTxn = api({
  key: 26,
  versions: [0, 4],
  flexibleFrom: 3,
  request: { transactionalId: t.string, ...producer, committed: t.bool },
  response: { throttleTimeMs, errorCode: t.int16 },
});

export const TxnOffsetCommit = api({
  key: 28,
  versions: [0, 4],
  flexibleFrom: 3,
  request: {
    transactionalId: t.string,
    groupId: t.string,
    ...producer,
    generationId: t.since(3, t.int32, -1),
    memberId: t.since(3, t.string, ""),
    groupInstanceId: t.since(3, t.nullable(t.string), null),
    topics: t.array({
      name: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        committedOffset: t.int64,
        committedLeaderEpoch: t.since(2, t.int32, -1),
        committedMetadata: t.nullable(t.string),
      }),
    }),
  },
  response: { throttleTimeMs, topics: topicErrors },
});

export const DescribeTransactions = api({
  key: 65,
  versions: [0, 0],
  flexibleFrom: 0,
  request: { transactionalIds: t.array(t.string) },
  response: {
    throttleTimeMs,
    transactionStates: t.array({
      errorCode: t.int16,
      transactionalId: t.string,
      transactionState: t.string,
      transactionTimeoutMs: t.int32,
      transactionStartTimeMs: t.int64,
      ...producer,
      topics: t.array({ topic: t.string, partitions: t.array(t.int32) }),
    }),
  },
});
