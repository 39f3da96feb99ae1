/**
 * Every api of Kafka's protocol that a broker speaks is in a table here, with what a user without
 * rights gets from it. The type of the table has each api: a new one without an entry is an error.
 */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import type { ApiName, Asked } from "../../../lib/queue/kafka/messages/mod.ts";
import { fetchRequest } from "../kafka/client.ts";
import { commitOf, joinOf, newestOf, NO_MEMBER, subscription } from "../kafka/groups/fixture.ts";
import { homeOfMail, WholeCluster } from "./whole_cluster.ts";

const {
  none,
  topicAuthorizationFailed: noTopic,
  groupAuthorizationFailed: noGroup,
  clusterAuthorizationFailed: noCluster,
  transactionalIdAuthorizationFailed: noTransaction,
  transactionalIdNotFound,
  groupIdNotFound,
  illegalSaslState,
  invalidRequest,
} = kafkaError;

/** A request, and the codes in its response, the outer ones first. */
type Refused<Name extends ApiName> = readonly [request: Asked<Name>, codes: readonly number[]];

const timeoutMs = 1_000;
const name = "orders";
const groupId = "billing";
const partitionIndex = 0;
const offsets = commitOf(partitionIndex, 0, null, name);
const join = joinOf(groupId, subscription(name));
const transaction = { transactionalId: "t", producerId: 1, producerEpoch: 0 };
const resource = { resourceType: 2, resourceName: name };

const anyRight = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};

function tableFor(memberId: string): { readonly [Name in ApiName]: Refused<Name> } {
  const member = { groupId, generationId: 1, memberId };
  return {
    ApiVersions: [{}, [none]],
    SaslHandshake: [{ mechanism: "PLAIN" }, [illegalSaslState]],
    SaslAuthenticate: [{ authBytes: utf8("") }, [illegalSaslState]],
    // These say what every user may know: where servers are, and which groups there are.
    DescribeCluster: [{ includeClusterAuthorizedOperations: false }, [none]],
    FindCoordinator: [{ key: groupId }, [none]],
    ListGroups: [{}, [none]],
    DescribeGroups: [{ groups: [groupId] }, [none]],
    DescribeQuorum: [
      { topics: [{ topicName: "__cluster_metadata", partitions: [{ partitionIndex }] }] },
      [none, none],
    ],
    // An id is of use with the right to produce somewhere.
    AddPartitionsToTxn: [{
      v3AndBelowTransactionalId: "t",
      v3AndBelowProducerId: 1,
      v3AndBelowProducerEpoch: 0,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    }, [noTopic]],
    AddOffsetsToTxn: [{ ...transaction, groupId }, [noTransaction]],
    EndTxn: [{ ...transaction, committed: true }, [noTransaction]],
    TxnOffsetCommit: [{ ...transaction, groupId, ...offsets }, [noTopic]],
    DescribeTransactions: [{ transactionalIds: ["t"] }, [transactionalIdNotFound]],
    ListTransactions: [{ stateFilters: [], producerIdFilters: [] }, [none]],
    // These are empty for everyone; what would set a quota is refused to everyone.
    DescribeClientQuotas: [{ components: [], strict: false }, [none]],
    AlterClientQuotas: [{
      entries: [{ entity: [], ops: [{ key: "k", value: 1, remove: false }] }],
      validateOnly: false,
    }, [invalidRequest]],
    // What the user may not see is left out.
    ListConfigResources: [{}, [none]],
    DescribeLogDirs: [{ topics: null }, [none, none]],
    ListPartitionReassignments: [{ timeoutMs, topics: null }, [none]],
    AlterPartitionReassignments: [{
      timeoutMs,
      topics: [{ name, partitions: [{ partitionIndex, replicas: [1, 2, 3] }] }],
    }, [none, noTopic]],
    ElectLeaders: [{ topicPartitions: [{ topic: name, partitions: [0] }], timeoutMs }, [
      none,
      noTopic,
    ]],
    DescribeProducers: [{ topics: [{ name, partitionIndexes: [0] }] }, [noTopic]],
    DescribeUserScramCredentials: [{ users: null }, [noCluster]],
    AlterUserScramCredentials: [{ deletions: [{ name: "root", mechanism: 1 }], upsertions: [] }, [
      noCluster,
    ]],
    DescribeAcls: [anyRight, [noCluster]],
    CreateAcls: [{
      creations: [{
        resourceType: 2,
        resourceName: name,
        principal: "User:alice",
        host: "*",
        operation: 2,
        permissionType: 3,
      }],
    }, [noCluster]],
    DeleteAcls: [{ filters: [anyRight] }, [noCluster]],
    // A producer's id is a random number, which gives no access to anything.
    InitProducerId: [{ transactionalId: null, transactionTimeoutMs: timeoutMs }, [none]],
    Metadata: [{ topics: [{ name }] }, [noTopic, none]],
    DescribeTopicPartitions: [{ topics: [{ name }], cursor: null }, [noTopic]],
    Produce: [{
      acks: -1,
      timeoutMs,
      topicData: [{ name, partitionData: [{ index: 0, records: null }] }],
    }, [noTopic]],
    Fetch: [fetchRequest(0, { topic: name, minBytes: 0 }), [none, noTopic]],
    ListOffsets: [
      { topics: [{ name, partitions: [{ partitionIndex, timestamp: -1 }] }] },
      [noTopic],
    ],
    OffsetForLeaderEpoch: [
      { topics: [{ topic: name, partitions: [{ partition: 0, leaderEpoch: 1 }] }] },
      [noTopic],
    ],
    DeleteRecords: [
      { topics: [{ name, partitions: [{ partitionIndex, offset: 0 }] }], timeoutMs },
      [noTopic],
    ],
    JoinGroup: [join, [noGroup]],
    SyncGroup: [{ ...member, assignments: [] }, [noGroup]],
    Heartbeat: [member, [noGroup]],
    LeaveGroup: [{ groupId, members: [{ memberId, groupInstanceId: null }] }, [noGroup]],
    OffsetCommit: [{ groupId, ...NO_MEMBER, ...offsets }, [noTopic]],
    OffsetFetch: [{ groupId, topics: [{ name, partitionIndexes: [0] }] }, [noTopic, none]],
    OffsetDelete: [
      { groupId, topics: [{ name, partitions: [{ partitionIndex }] }] },
      [none, noTopic],
    ],
    DeleteGroups: [{ groupsNames: [groupId] }, [noGroup]],
    CreateTopics: [{
      topics: [{
        name: "new",
        numPartitions: 1,
        replicationFactor: -1,
        assignments: [],
        configs: [],
      }],
      timeoutMs,
    }, [noTopic]],
    DeleteTopics: [{ topicNames: [name], timeoutMs }, [noTopic]],
    CreatePartitions: [{ topics: [{ name, count: 2, assignments: null }], timeoutMs }, [noTopic]],
    DescribeConfigs: [{ resources: [{ ...resource, configurationKeys: null }] }, [noTopic]],
    AlterConfigs: [{ resources: [{ ...resource, configs: [] }], validateOnly: false }, [noTopic]],
    IncrementalAlterConfigs: [
      { resources: [{ ...resource, configs: [] }], validateOnly: false },
      [noTopic],
    ],
    ConsumerGroupHeartbeat: [{
      groupId: "other",
      memberId: "m",
      memberEpoch: 0,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: timeoutMs,
      subscribedTopicNames: [name],
      serverAssignor: null,
      topicPartitions: [],
    }, [noTopic]],
    // As DescribeGroups, which this group's clients are sent to.
    ConsumerGroupDescribe: [{ groupIds: [groupId], includeAuthorizedOperations: false }, [
      groupIdNotFound,
    ]],
    ShareGroupHeartbeat: [
      { groupId, memberId, memberEpoch: 0, rackId: null, subscribedTopicNames: [name] },
      [noTopic],
    ],
    // Of topics without the right it gives nothing.
    ShareFetch: [{
      ...{ groupId, memberId, shareSessionEpoch: 0, maxWaitMs: 0, minBytes: 0 },
      ...{ maxBytes: 1_000, maxRecords: 1, batchSize: 1, topics: [], forgottenTopicsData: [] },
    }, [none]],
    ShareAcknowledge: [{ groupId, memberId, shareSessionEpoch: 1, topics: [] }, [none]],
    ShareGroupDescribe: [
      { groupIds: ["mail"], includeAuthorizedOperations: false },
      [noTopic],
    ],
    DescribeShareGroupOffsets: [{ groups: [{ groupId: "mail", topics: null }] }, [noTopic]],
    AlterShareGroupOffsets: [{
      groupId: "mail",
      topics: [{ topicName: name, partitions: [{ partitionIndex, startOffset: 0 }] }],
    }, [noTopic, noTopic]],
    DeleteShareGroupOffsets: [
      { groupId: "mail", topics: [{ topicName: name }] },
      [noTopic, noTopic],
    ],
  };
}

/** All codes in a response, in the order of its fields. */
function codesIn(value: unknown): number[] {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([field, inner]) =>
    /^(partitionE|e)rrorCode$/.test(field) ? [inner as number] : codesIn(inner)
  );
}

Deno.test("attack: a Kafka client without rights uses every api", async () => {
  await using cluster = await WholeCluster.start();
  await homeOfMail(cluster);
  using root = await cluster.kafkaClient("root");
  const joined = await root.ask("JoinGroup", 3, join);
  assertEquals(joined.errorCode, none);
  const table = tableFor(joined.memberId);
  using client = await cluster.kafkaClient("alice");
  const found: Record<string, readonly number[]> = {};
  const refuse = async <Name extends ApiName>(api: Name) => {
    const [request] = table[api] as Refused<Name>;
    found[api] = codesIn(await client.ask(api, newestOf(api), request));
  };
  for (const api of Object.keys(table) as ApiName[]) await refuse(api);
  const wanted = Object.entries(table).map(([api, [, codes]]) => [api, codes]);
  assertEquals(found, Object.fromEntries(wanted));
  // A topic counts without partitions, too: the request would make the group.
  const bare = { groupId: "new", topics: [{ topicName: name, partitions: [] }] };
  assertEquals((await client.ask("AlterShareGroupOffsets", 0, bare)).errorCode, noTopic);
});
