/**
 * PURE. This module declares the schemas of the APIs with which administration tools inspect a
 * cluster and move partitions.
 */

import { api } from "../wire/api.ts";
import * as t from "../wire/schema.ts";
import { outcome, partitionOutcomes, responseStatus, throttleTimeMs } from "./common.ts";

export const DescribeLogDirs = api({
  key: 35,
  versions: [0, 4],
  flexibleFrom: 2,
  request: { topics: t.nullable(t.array({ topic: t.string, partitions: t.array(t.int32) })) },
  response: {
    throttleTimeMs,
    errorCode: t.since(3, t.int16, 0),
    results: t.array({
      errorCode: t.int16,
      logDir: t.string,
      topics: t.array({
        name: t.string,
        partitions: t.array({
          partitionIndex: t.int32,
          partitionSize: t.int64,
          offsetLag: t.int64,
          isFutureKey: t.optional(t.bool, false),
        }),
      }),
      totalBytes: t.since(4, t.int64, -1),
      usableBytes: t.since(4, t.int64, -1),
    }),
  },
});

export const ListPartitionReassignments = api({
  key: 46,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    timeoutMs: t.int32,
    topics: t.nullable(t.array({ name: t.string, partitionIndexes: t.array(t.int32) })),
  },
  response: {
    ...responseStatus,
    topics: t.array({
      name: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        replicas: t.array(t.int32),
        addingReplicas: t.array(t.int32),
        removingReplicas: t.array(t.int32),
      }),
    }),
  },
});

export const AlterPartitionReassignments = api({
  key: 45,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    timeoutMs: t.int32,
    allowReplicationFactorChange: t.since(1, t.bool, true),
    topics: t.array({
      name: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        /** Null cancels a reassignment. */
        replicas: t.nullable(t.array(t.int32)),
      }),
    }),
  },
  response: {
    throttleTimeMs,
    allowReplicationFactorChange: t.since(1, t.bool, true),
    ...outcome,
    responses: t.array({ name: t.string, partitions: partitionOutcomes }),
  },
});

export const ElectLeaders = api({
  key: 43,
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    electionType: t.since(1, t.int8, 0),
    topicPartitions: t.nullable(t.array({ topic: t.string, partitions: t.array(t.int32) })),
    timeoutMs: t.int32,
  },
  response: {
    throttleTimeMs,
    errorCode: t.since(1, t.int16, 0),
    replicaElectionResults: t.array({
      topic: t.string,
      partitionResult: t.array({ partitionId: t.int32, ...outcome }),
    }),
  },
});

const replicaStates = t.array({
  replicaId: t.int32,
  replicaDirectoryId: t.since(2, t.uuid, t.NO_UUID),
  logEndOffset: t.int64,
  lastFetchTimestamp: t.since(1, t.int64, -1),
  lastCaughtUpTimestamp: t.since(1, t.int64, -1),
});

export const DescribeQuorum = api({
  key: 55,
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    topics: t.array({ topicName: t.string, partitions: t.array({ partitionIndex: t.int32 }) }),
  },
  response: {
    errorCode: t.int16,
    errorMessage: t.since(2, t.nullable(t.string, 2), null),
    topics: t.array({
      topicName: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        errorCode: t.int16,
        errorMessage: t.since(2, t.nullable(t.string, 2), null),
        leaderId: t.int32,
        leaderEpoch: t.int32,
        highWatermark: t.int64,
        currentVoters: replicaStates,
        observers: replicaStates,
      }),
    }),
    nodes: t.since(
      2,
      t.array({
        nodeId: t.int32,
        listeners: t.array({ name: t.string, host: t.string, port: t.uint16 }),
      }),
      [],
    ),
  },
});

export const DescribeProducers = api({
  key: 61,
  versions: [0, 0],
  flexibleFrom: 0,
  request: { topics: t.array({ name: t.string, partitionIndexes: t.array(t.int32) }) },
  response: {
    throttleTimeMs,
    topics: t.array({
      name: t.string,
      partitions: t.array({
        partitionIndex: t.int32,
        ...outcome,
        activeProducers: t.array({
          producerId: t.int64,
          producerEpoch: t.int32,
          lastSequence: t.int32,
          lastTimestamp: t.int64,
          coordinatorEpoch: t.optional(t.int32, -1),
          currentTxnStartOffset: t.optional(t.int64, -1),
        }),
      }),
    }),
  },
});

export const ListTransactions = api({
  key: 66,
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    stateFilters: t.array(t.string),
    producerIdFilters: t.array(t.int64),
    durationFilter: t.since(1, t.int64, -1),
    transactionalIdPattern: t.since(2, t.nullable(t.string, 2), null),
  },
  response: {
    throttleTimeMs,
    errorCode: t.int16,
    unknownStateFilters: t.optional(t.array(t.string), []),
    transactionStates: t.array({
      transactionalId: t.string,
      producerId: t.int64,
      transactionState: t.string,
    }),
  },
});

export const ListConfigResources = api({
  key: 74,
  versions: [0, 1],
  flexibleFrom: 0,
  request: { resourceTypes: t.since(1, t.array(t.int8), []) },
  response: {
    throttleTimeMs,
    errorCode: t.int16,
    configResources: t.array({ resourceName: t.string, resourceType: t.since(1, t.int8, 16) }),
  },
});

const quotaEntity = t.array({ entityType: t.string, entityName: t.nullable(t.string) });

export const DescribeClientQuotas = api({
  key: 48,
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    components: t.array({ entityType: t.string, matchType: t.int8, match: t.nullable(t.string) }),
    strict: t.bool,
  },
  response: {
    ...responseStatus,
    entries: t.nullable(t.array({
      entity: quotaEntity,
      values: t.array({ key: t.string, value: t.float64 }),
    })),
  },
});

export const AlterClientQuotas = api({
  key: 49,
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    entries: t.array({
      entity: quotaEntity,
      ops: t.array({ key: t.string, value: t.float64, remove: t.bool }),
    }),
    validateOnly: t.bool,
  },
  response: {
    throttleTimeMs,
    entries: t.array({ ...outcome, entity: quotaEntity }),
  },
});
