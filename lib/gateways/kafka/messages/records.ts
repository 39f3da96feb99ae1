/**
 * PURE. This module declares the schemas of the APIs that write, read, look up and delete records.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { throttleTimeMs } from "./common.ts";

/** The types of the leader hints (KIP-951). */
const currentLeader = t.struct({ leaderId: t.int32, leaderEpoch: t.int32 });
const nodeEndpoints = t.array({
  nodeId: t.int32,
  host: t.string,
  port: t.int32,
  rack: t.nullable(t.string),
});

export const Produce = api({
  key: 0,
  versions: [0, 13],
  flexibleFrom: 9,
  request: {
    transactionalId: t.since(3, t.nullable(t.string), null),
    acks: t.int16,
    timeoutMs: t.int32,
    topicData: t.array({
      ...t.topicNameOrId(13),
      partitionData: t.array({ index: t.int32, records: t.nullable(t.records) }),
    }),
  },
  response: {
    responses: t.array({
      ...t.topicNameOrId(13),
      partitionResponses: t.array({
        index: t.int32,
        errorCode: t.int16,
        baseOffset: t.int64,
        logAppendTimeMs: t.since(2, t.int64, -1),
        logStartOffset: t.since(5, t.int64, -1),
        recordErrors: t.since(
          8,
          t.array({ batchIndex: t.int32, batchIndexErrorMessage: t.nullable(t.string) }),
          [],
        ),
        errorMessage: t.since(8, t.nullable(t.string), null),
        currentLeader: t.tagged(0, 10, currentLeader),
      }),
    }),
    throttleTimeMs: t.since(1, t.int32, 0),
    nodeEndpoints: t.tagged(0, 10, nodeEndpoints),
  },
});

/**
 * A partition number with the leader epoch that the client knows. `from` is the first version that
 * has the epoch.
 */
const partitionWithEpoch = (from: number) => ({
  partition: t.int32,
  currentLeaderEpoch: t.since(from, t.int32, -1),
});

const fetchedTopic = {
  topic: t.within(0, 12, t.string, ""),
  topicId: t.since(13, t.uuid, t.NO_UUID),
};

export const Fetch = api({
  key: 1,
  versions: [4, 18],
  flexibleFrom: 12,
  request: {
    replicaId: t.within(0, 14, t.int32, -1),
    maxWaitMs: t.int32,
    minBytes: t.int32,
    maxBytes: t.int32,
    isolationLevel: t.int8,
    sessionId: t.since(7, t.int32, 0),
    sessionEpoch: t.since(7, t.int32, -1),
    topics: t.array({
      ...fetchedTopic,
      partitions: t.array({
        ...partitionWithEpoch(9),
        fetchOffset: t.int64,
        lastFetchedEpoch: t.since(12, t.int32, -1),
        logStartOffset: t.since(5, t.int64, -1),
        partitionMaxBytes: t.int32,
      }),
    }),
    forgottenTopicsData: t.since(
      7,
      t.array({ ...fetchedTopic, partitions: t.array(t.int32) }),
      [],
    ),
    rackId: t.since(11, t.string, ""),
  },
  response: {
    throttleTimeMs,
    errorCode: t.since(7, t.int16, 0),
    sessionId: t.since(7, t.int32, 0),
    responses: t.array({
      ...fetchedTopic,
      partitions: t.array({
        partitionIndex: t.int32,
        errorCode: t.int16,
        highWatermark: t.int64,
        lastStableOffset: t.int64,
        logStartOffset: t.since(5, t.int64, -1),
        abortedTransactions: t.optional(
          t.nullable(t.array({ producerId: t.int64, firstOffset: t.int64 })),
          null,
        ),
        preferredReadReplica: t.since(11, t.int32, -1),
        records: t.nullable(t.records),
        currentLeader: t.tagged(1, 12, currentLeader),
      }),
    }),
    nodeEndpoints: t.tagged(0, 16, nodeEndpoints),
  },
});

export const ListOffsets = api({
  key: 2,
  versions: [0, 11],
  flexibleFrom: 6,
  request: {
    replicaId: t.optional(t.int32, -1),
    isolationLevel: t.since(2, t.int8, 0),
    topics: t.array({
      name: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        currentLeaderEpoch: t.since(4, t.int32, -1),
        timestamp: t.int64,
        maxNumOffsets: t.within(0, 0, t.int32, 1),
      }),
    }),
    timeoutMs: t.since(10, t.int32, 0),
  },
  response: {
    throttleTimeMs: t.since(2, t.int32, 0),
    topics: t.array({
      name: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        errorCode: t.int16,
        oldStyleOffsets: t.within(0, 0, t.array(t.int64), []),
        timestamp: t.since(1, t.int64, -1),
        offset: t.since(1, t.int64, -1),
        leaderEpoch: t.since(4, t.int32, -1),
      }),
    }),
  },
});

export const OffsetForLeaderEpoch = api({
  key: 23,
  versions: [0, 4],
  flexibleFrom: 4,
  request: {
    replicaId: t.since(3, t.int32, -2),
    topics: t.array({
      topic: t.string,
      partitions: t.array({ ...partitionWithEpoch(2), leaderEpoch: t.int32 }),
    }),
  },
  response: {
    throttleTimeMs: t.since(2, t.int32, 0),
    topics: t.array({
      topic: t.string,
      partitions: t.array({
        errorCode: t.int16,
        partition: t.int32,
        leaderEpoch: t.since(1, t.int32, -1),
        endOffset: t.optional(t.int64, -1),
      }),
    }),
  },
});

export const InitProducerId = api({
  key: 22,
  // Version 6 is omitted because Kafka may still change it, and Kafka's own clients do not use it.
  versions: [0, 5],
  flexibleFrom: 2,
  request: {
    transactionalId: t.nullable(t.string),
    transactionTimeoutMs: t.int32,
    producerId: t.since(3, t.int64, -1),
    producerEpoch: t.since(3, t.int16, -1),
  },
  response: {
    throttleTimeMs,
    errorCode: t.int16,
    producerId: t.optional(t.int64, -1),
    producerEpoch: t.int16,
  },
});

export const DeleteRecords = api({
  key: 21,
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    topics: t.array({
      name: t.string,
      partitions: t.array({ partitionIndex: t.int32, offset: t.int64 }),
    }),
    timeoutMs: t.int32,
  },
  response: {
    throttleTimeMs,
    topics: t.array({
      name: t.string,
      partitions: t.array({ partitionIndex: t.int32, lowWatermark: t.int64, errorCode: t.int16 }),
    }),
  },
});
