/**
 * This module lists the permission rows for Kafka's protocol, which cover every request that a
 * broker answers.
 */

import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import type {
  ApiName,
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../../lib/gateways/kafka/messages/mod.ts";
import { fetchRequest } from "../../../gateways/kafka/client.ts";
import {
  commitOf,
  joinOf,
  newestOf,
  NO_MEMBER,
  subscription,
} from "../../../gateways/kafka/groups/fixture.ts";
import type { UserSession } from "../secured_cluster.ts";
import * as objects from "./objects.ts";
import { type Given, type Needs, requestOf, type Row, rowFor, type RowOptions } from "./row.ts";

const {
  none,
  topicAuthorizationFailed: noTopic,
  groupAuthorizationFailed: noGroup,
  clusterAuthorizationFailed: noCluster,
  transactionalIdAuthorizationFailed: noTransaction,
} = kafkaError;
const DENIALS: readonly number[] = [noTopic, noGroup, noCluster, noTransaction];

/** Returns all error codes in a response, in the order of its fields. */
export function codesIn(value: unknown): number[] {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([field, inner]) =>
    /^(partitionE|e)rrorCode$/.test(field) ? [inner as number] : codesIn(inner)
  );
}

/**
 * Returns the row for a request. `codes` are the error codes in the response to a user without
 * grants.
 */
function row<Name extends ApiName>(
  needs: Needs,
  name: Name,
  given: Given<KafkaRequestInput<NoInfer<Name>>>,
  codes: readonly number[],
  options: RowOptions<DecodedKafkaResponse<Name>> = {},
): Row {
  return {
    ...rowFor(name, needs, options),
    denial: `codes [${codes}]`,
    async run(user) {
      const request = await requestOf(given, user);
      // The broker closes the connection of a client that has not logged in.
      const client = await (user.name === "" ? user.newKafkaClient() : user.kafka());
      const response = await client.ask(name, newestOf(name), request)
        .catch(() => null);
      if (response === null) return { isDenied: user.name === "", response: "a closed connection" };
      const found = codesIn(response);
      const isDenied = found.some((code) => DENIALS.includes(code)) ||
        options.shows?.(response) === false;
      return { isDenied, response: `codes [${found}]` };
    },
  };
}

const { topic: name } = objects;
const CLUSTER = "admin *";
const CONSUME = "consume orders";
const ADMIN = "admin orders";
const timeoutMs = 1_000;
const partitionIndex = 0;
const OWN_TOPICS = "all topics of the group";
const MEMBER = { note: "the member's topics" };
const DESCRIBED = { note: "one topic of the group; shows the members of the user's topics" };

const anyAcl = {
  ...{ resourceTypeFilter: 1, resourceNameFilter: null, patternTypeFilter: 1 },
  ...{ principalFilter: null, hostFilter: null, operation: 1, permissionType: 1 },
};
const acl = {
  ...{ resourceType: 2, resourceName: name, principal: "User:root" },
  ...{ host: "*", operation: 2, permissionType: 3 },
};

const clusterRows: readonly Row[] = [
  row("nothing", "ApiVersions", {}, [none]),
  row("nothing", "SaslHandshake", { mechanism: "PLAIN" }, [kafkaError.illegalSaslState]),
  row("nothing", "SaslAuthenticate", { authBytes: utf8("") }, [kafkaError.illegalSaslState]),
  row("login", "DescribeCluster", { includeClusterAuthorizedOperations: false }, [none]),
  row("login", "FindCoordinator", { key: "billing" }, [none]),
  row("login", "DescribeQuorum", {
    topics: [{ topicName: "__cluster_metadata", partitions: [{ partitionIndex }] }],
  }, [none, none]),
  row("login", "DescribeClientQuotas", { components: [], strict: false }, [none]),
  row(
    "login",
    "AlterClientQuotas",
    {
      entries: [{ entity: [], ops: [{ key: "k", value: 1, remove: false }] }],
      validateOnly: false,
    },
    [kafkaError.invalidRequest],
    { note: "no user can set a quota" },
  ),
  row(CONSUME, "ListConfigResources", {}, [none], {
    shows: ({ configResources }) => configResources.some((one) => one.resourceName === name),
  }),
  row(CONSUME, "DescribeLogDirs", { topics: null }, [none, none], {
    shows: ({ results }) => results[0].topics.some((one) => one.name === name),
  }),
  row("login", "ListPartitionReassignments", { timeoutMs, topics: null }, [none], {
    note: "lists the topics that the user may consume",
  }),
  row(ADMIN, "ElectLeaders", { topicPartitions: [{ topic: name, partitions: [0] }], timeoutMs }, [
    none,
    noTopic,
  ]),
  row(CLUSTER, "AlterPartitionReassignments", {
    timeoutMs,
    topics: [{ name, partitions: [{ partitionIndex, replicas: [1, 2, 3] }] }],
  }, [noCluster, noCluster]),
  row(CLUSTER, "DescribeUserScramCredentials", { users: null }, [noCluster]),
  row(CLUSTER, "AlterUserScramCredentials", {
    deletions: [{ name: "unknown", mechanism: 1 }],
    upsertions: [],
  }, [noCluster]),
  row(CLUSTER, "DescribeAcls", anyAcl, [noCluster]),
  row(CLUSTER, "CreateAcls", { creations: [acl] }, [noCluster]),
  row(CLUSTER, "DeleteAcls", { filters: [{ ...anyAcl, principalFilter: "User:x" }] }, [noCluster]),
];

const scratchSettings = async (user: UserSession) => ({
  resources: [{ resourceType: 2, resourceName: await objects.scratchTopic(user), configs: [] }],
  validateOnly: false,
});
const EITHER = { alternative: "produce" } as const;

const topicRows: readonly Row[] = [
  row(CONSUME, "Metadata", { topics: [{ name }] }, [noTopic, none], EITHER),
  row(CONSUME, "DescribeTopicPartitions", { topics: [{ name }], cursor: null }, [noTopic], EITHER),
  row("produce orders", "Produce", {
    acks: -1,
    timeoutMs,
    topicData: [{ name, partitionData: [{ index: 0, records: null }] }],
  }, [noTopic]),
  row(CONSUME, "Fetch", fetchRequest(0, { topic: name, minBytes: 0 }), [none, noTopic]),
  row(CONSUME, "ListOffsets", {
    topics: [{ name, partitions: [{ partitionIndex, timestamp: -1 }] }],
  }, [noTopic]),
  row(CONSUME, "OffsetForLeaderEpoch", {
    topics: [{ topic: name, partitions: [{ partition: 0, leaderEpoch: 1 }] }],
  }, [noTopic]),
  row(CONSUME, "DescribeProducers", { topics: [{ name, partitionIndexes: [0] }] }, [noTopic]),
  row(ADMIN, "DeleteRecords", {
    topics: [{ name, partitions: [{ partitionIndex, offset: 0 }] }],
    timeoutMs,
  }, [noTopic]),
  row("admin fresh", "CreateTopics", async (user) => {
    const sizes = { numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] };
    return { topics: [{ name: await objects.missingTopic(user), ...sizes }], timeoutMs };
  }, [noTopic]),
  row("admin scratch", "DeleteTopics", async (user) => {
    return { topicNames: [await objects.scratchTopic(user)], timeoutMs };
  }, [noTopic]),
  row("admin scratch", "CreatePartitions", async (user) => {
    const name = await objects.scratchTopic(user);
    const { partitions } = await user.cluster.root.client.topic(name);
    return { topics: [{ name, count: partitions.length + 1, assignments: null }], timeoutMs };
  }, [noTopic]),
  row(
    CONSUME,
    "DescribeConfigs",
    {
      resources: [{ resourceType: 2, resourceName: name, configurationKeys: null }],
    },
    [noTopic],
    { note: "a topic" },
  ),
  row("admin scratch", "AlterConfigs", scratchSettings, [noTopic], { note: "a topic" }),
  row("admin scratch", "IncrementalAlterConfigs", scratchSettings, [noTopic], { note: "a topic" }),
];

/**
 * Each user reuses its member, so that the test would detect a permission check that the connection
 * has cached.
 */
const ownMember = (user: UserSession) =>
  user.cluster.once(`member of ${user.name}`, () => objects.classicMember(user));
const newJoin = ({ cluster }: UserSession) => joinOf(cluster.newName(), subscription(name));
const heartbeatOf = ({ cluster }: UserSession, subscribedTopicNames: string[]) => ({
  ...{ groupId: cluster.newName(), memberId: "m", memberEpoch: 0, instanceId: null, rackId: null },
  ...{ rebalanceTimeoutMs: timeoutMs, serverAssignor: null, topicPartitions: [] },
  subscribedTopicNames,
});
const offsets = commitOf(partitionIndex, 0, null, name);
const NEW_GROUP = { note: "a new group, without topics" };

const consumerGroupRows: readonly Row[] = [
  row("login", "ListGroups", {}, [none]),
  row(CONSUME, "JoinGroup", newJoin, [noGroup], {
    note: "a new member also needs the topics of the other members",
  }),
  row("consume any", "JoinGroup", (user) => ({ ...newJoin(user), protocolType: "connect" }), [
    noGroup,
  ], NEW_GROUP),
  row(CONSUME, "SyncGroup", async (user) => ({ ...await ownMember(user), assignments: [] }), [
    noGroup,
  ], MEMBER),
  row(CONSUME, "Heartbeat", ownMember, [noGroup], MEMBER),
  row(
    CONSUME,
    "LeaveGroup",
    async (user) => {
      const { groupId, memberId } = await objects.classicMember(user);
      return { groupId, members: [{ memberId, groupInstanceId: null }] };
    },
    [noGroup],
    MEMBER,
  ),
  row(CONSUME, "ConsumerGroupHeartbeat", (user) => heartbeatOf(user, [name]), [noTopic]),
  row("consume any", "ConsumerGroupHeartbeat", (user) => heartbeatOf(user, []), [
    noTopic,
  ], NEW_GROUP),
  row(CONSUME, "DescribeGroups", async (user) => ({ groups: [(await ownMember(user)).groupId] }), [
    noGroup,
  ], DESCRIBED),
  row(
    CONSUME,
    "ConsumerGroupDescribe",
    async (user) => {
      const { group } = await objects.consumerGroup(user);
      return { groupIds: [group], includeAuthorizedOperations: false };
    },
    [noGroup],
    DESCRIBED,
  ),
  row(CONSUME, "OffsetCommit", { groupId: "offsets", ...NO_MEMBER, ...offsets }, [noTopic]),
  row(CONSUME, "OffsetFetch", async (user) => {
    const { groupId } = await ownMember(user);
    return { groupId, topics: [{ name, partitionIndexes: [0] }] };
  }, [noTopic, none]),
  row(CONSUME, "OffsetDelete", async (user) => {
    const { groupId } = await ownMember(user);
    return { groupId, topics: [{ name, partitions: [{ partitionIndex }] }] };
  }, [none, noTopic]),
  row(
    CONSUME,
    "DeleteGroups",
    async (user) => {
      return { groupsNames: [(await objects.consumerGroup(user)).group] };
    },
    [noGroup],
    { note: `a consumer group: ${OWN_TOPICS}` },
  ),
];

/** Opens a share session on partition 0 of a topic. */
export async function shareFetchOf({ cluster }: UserSession, groupId: string, topic = name) {
  const partitions = [{ partitionIndex, acknowledgementBatches: [] }];
  return {
    ...{ groupId, memberId: "m", shareSessionEpoch: 0, maxWaitMs: 0, minBytes: 0 },
    ...{ maxBytes: 1_000, maxRecords: 1, batchSize: 1, forgottenTopicsData: [] },
    topics: [{ topicId: await cluster.topicId(topic), partitions }],
  };
}

const groupSettings = async (user: UserSession) => {
  const resource = { resourceType: 32, resourceName: await objects.workGroup(user) };
  return {
    resources: [{ ...resource, configs: [], configurationKeys: null }],
    validateOnly: false,
  };
};
const ALL = { note: OWN_TOPICS };
const SHARE_GROUP = { note: "a share group" };

const shareGroupRows: readonly Row[] = [
  row(CONSUME, "ShareGroupHeartbeat", (user) => heartbeatOf(user, [name]), [noTopic]),
  row(CONSUME, "ShareFetch", (user) => shareFetchOf(user, "shared"), [none, noTopic]),
  row(CONSUME, "ShareAcknowledge", async (user) => {
    const opening = await shareFetchOf(user, "shared");
    if (user.name !== "") await (await user.kafka()).ask("ShareFetch", 1, opening);
    const acknowledgementBatches = [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [1] }];
    const partitions = [{ partitionIndex, acknowledgementBatches }];
    return { ...opening, shareSessionEpoch: 1, topics: [{ ...opening.topics[0], partitions }] };
  }, [none, noTopic]),
  row(
    CONSUME,
    "ShareGroupDescribe",
    async (user) => {
      return { groupIds: [await objects.workGroup(user)], includeAuthorizedOperations: false };
    },
    [noTopic],
    ALL,
  ),
  row(
    CONSUME,
    "DescribeShareGroupOffsets",
    async (user) => {
      return { groups: [{ groupId: await objects.workGroup(user), topics: null }] };
    },
    [noTopic],
    ALL,
  ),
  row(
    CONSUME,
    "AlterShareGroupOffsets",
    async (user) => ({
      groupId: await objects.workGroup(user),
      topics: [{ topicName: name, partitions: [{ partitionIndex, startOffset: 0 }] }],
    }),
    [noTopic],
    ALL,
  ),
  row(
    CONSUME,
    "AlterShareGroupOffsets",
    ({ cluster }) => {
      return { groupId: cluster.newName(), topics: [{ topicName: name, partitions: [] }] };
    },
    [noTopic],
    { note: "a new group" },
  ),
  row(
    CONSUME,
    "DeleteShareGroupOffsets",
    async (user) => {
      return { groupId: await objects.workGroup(user), topics: [{ topicName: name }] };
    },
    [noTopic],
    ALL,
  ),
  row(CONSUME, "DeleteGroups", async (user) => ({ groupsNames: [await objects.workGroup(user)] }), [
    noTopic,
  ], { note: `a share group: ${OWN_TOPICS}` }),
  row(
    "consume *",
    "DeleteGroups",
    async (user) => {
      return { groupsNames: [await objects.settingsOnlyGroup(user)] };
    },
    [noTopic],
    { note: "a share group without topics" },
  ),
  row("inspect orders", "DescribeConfigs", groupSettings, [noTopic], {
    note: `a share group: ${OWN_TOPICS}`,
  }),
  row(CLUSTER, "AlterConfigs", groupSettings, [noTopic], SHARE_GROUP),
  row(CLUSTER, "IncrementalAlterConfigs", groupSettings, [noTopic], SHARE_GROUP),
];

const transaction = { transactionalId: "t", producerId: 1, producerEpoch: 0 };
const OWNER = { note: "and ownership of the id" };
const OTHERS = "the ids of other users";

const transactionRows: readonly Row[] = [
  row("login", "InitProducerId", { transactionalId: null, transactionTimeoutMs: timeoutMs }, [
    none,
  ], { note: "without a transactional id" }),
  row(
    "produce any",
    "InitProducerId",
    ({ cluster }) => {
      return { transactionalId: cluster.newName(), transactionTimeoutMs: timeoutMs };
    },
    [noTransaction],
    OWNER,
  ),
  row(
    "produce orders",
    "AddPartitionsToTxn",
    {
      ...{ v3AndBelowTransactionalId: "t", v3AndBelowProducerId: 1, v3AndBelowProducerEpoch: 0 },
      v3AndBelowTopics: [{ name, partitions: [0] }],
    },
    [noTopic],
    OWNER,
  ),
  row("produce any", "AddOffsetsToTxn", { ...transaction, groupId: "offsets" }, [
    noTransaction,
  ], OWNER),
  row("produce any", "EndTxn", { ...transaction, committed: true }, [noTransaction], OWNER),
  row(CONSUME, "TxnOffsetCommit", { ...transaction, groupId: "offsets", ...offsets }, [noTopic]),
  row(
    CLUSTER,
    "DescribeTransactions",
    async (user) => {
      return { transactionalIds: [await objects.foreignTransactionalId(user)] };
    },
    [kafkaError.transactionalIdNotFound],
    {
      note: OTHERS,
      shows: ({ transactionStates }) => transactionStates[0].errorCode === none,
    },
  ),
  row(
    CLUSTER,
    "ListTransactions",
    async (user) => {
      const transactionalIdPattern = await objects.foreignTransactionalId(user);
      return { stateFilters: [], producerIdFilters: [], transactionalIdPattern };
    },
    [none],
    { note: OTHERS, shows: ({ transactionStates }) => transactionStates.length > 0 },
  ),
];

export const kafkaRows: readonly Row[] = [
  ...clusterRows,
  ...topicRows,
  ...consumerGroupRows,
  ...shareGroupRows,
  ...transactionRows,
];
