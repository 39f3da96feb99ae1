/**
 * This module handles Metadata, DescribeCluster and DescribeTopicPartitions. It also creates
 * missing topics automatically when a client requests them.
 */

import { sleep } from "../../../base/time/clock.ts";
import { isValidName } from "../../../base/limits.ts";
import {
  type ClusterMetadata,
  KAFKA_INTERNAL_TOPICS,
  type TopicMetadata,
} from "../../../protocol/mod.ts";
import {
  clusterOperations,
  isVisible,
  topicOperations,
} from "../security/authorized_operations.ts";
import { topicDefaultsOf } from "../settings/configs.ts";
import { outcomeOf } from "../outcomes.ts";
import { createTopic, defaultTopic } from "../admin/topic_creation.ts";
import type { ClusterView, KafkaNode } from "./cluster_view.ts";
import type { Handler, KafkaPeer } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import type { TopicConfigs } from "../settings/topic_configs.ts";
import { apis, type KafkaRequest, type KafkaResponse } from "../messages/mod.ts";
import { mapInSlices } from "../time_slicing.ts";
import { NO_UUID } from "../wire/schema.ts";

/** How long a response waits for new partitions to elect their leaders. */
const FIRST_ELECTION_WAIT_MS = 5_000;
/**
 * How long a response waits for a lost leader to be replaced. After such a wait has timed out, no
 * response waits for a replacement for `FAILOVER_WAIT_COOLDOWN_MS`.
 */
const FAILOVER_WAIT_MS = 1_000;
const FAILOVER_WAIT_COOLDOWN_MS = 10_000;
/**
 * The initial and the maximum interval between checks for leaders. The interval doubles each time.
 */
const MIN_CHECK_INTERVAL_MS = 20;
const MAX_CHECK_INTERVAL_MS = 320;

export function metadataHandler(
  host: KafkaHost,
  view: ClusterView,
  configs: Pick<TopicConfigs, "creatable">,
): Handler<"Metadata"> {
  const failoverWait = { fromMs: -Infinity };
  return async (request, { version, peer }) => {
    const isHidden = hiddenTopicCheck(peer);
    const byId = [...new Set(request.topics?.filter(isById).map(({ topicId }) => topicId))];
    const existing = byId.length === 0 ? new Map<string, string>() : await view.namesOf(byId);
    const isKnown = (id: string) => existing.has(id) && !isHidden(existing.get(id)!);
    const namesFromIds = byId.filter(isKnown).map((id) => existing.get(id)!);
    const requestedNames = requestedTopicNames(request, version, namesFromIds);
    const names = requestedNames?.filter((name) => !isHidden(name)) ?? null;
    const { topicAuthorizationFailed } = kafkaError;
    const errorCodesByTopic = new Map<string, number>();
    for (const name of requestedNames?.filter(isHidden) ?? []) {
      errorCodesByTopic.set(name, topicAuthorizationFailed);
    }
    let metadata = await view.read(names);
    if (host.autoCreatesTopics && request.allowAutoTopicCreation && names !== null) {
      const missing = await configs.creatable(missingTopics(names, metadata));
      await mapInSlices(host.clock, missing, async (name) => {
        const mayCreate = peer.allows("admin", name);
        errorCodesByTopic.set(
          name,
          mayCreate ? await create(host, peer, name, metadata) : topicAuthorizationFailed,
        );
      });
      if (missing.length > 0) metadata = await view.read(names);
    }
    metadata = await waitForLeaders(host, view, metadata, names, failoverWait);
    const nodes = view.nodes(metadata, peer.origin);
    const missing = requestedNames === null ? [] : missingTopics(requestedNames, metadata);
    const operationsOn = (name: string) =>
      request.includeTopicAuthorizedOperations &&
        errorCodesByTopic.get(name) !== topicAuthorizationFailed
        ? topicOperations(peer, name)
        : undefined;
    const described = metadata.topics.filter(({ name }) => !isHidden(name)).map((topic) => ({
      ...describe(view, topic, nodes),
      topicAuthorizedOperations: operationsOn(topic.name),
    }));
    const leaders = new Set(
      described.flatMap(({ partitions }) => partitions.map(({ leaderId }) => leaderId)),
    );
    return {
      // Dead brokers are omitted, because clients would keep trying to reach them. A broker that is
      // reported as a leader is always included.
      brokers: nodes.filter(({ nodeId, alive }) => alive || leaders.has(nodeId)),
      clusterId: metadata.clusterId,
      controllerId: view.ownNodeId ?? -1,
      ...request.includeClusterAuthorizedOperations &&
        { clusterAuthorizedOperations: clusterOperations(peer) },
      topics: [
        ...described,
        ...missing.map((name) => ({
          name,
          partitions: [],
          errorCode: codeOf(name, errorCodesByTopic),
          isInternal: KAFKA_INTERNAL_TOPICS.includes(name) && !isHidden(name),
          topicAuthorizedOperations: operationsOn(name),
        })),
        ...byId.filter((id) => !isKnown(id)).map((topicId) => {
          return { name: null, topicId, partitions: [], errorCode: kafkaError.unknownTopicId };
        }),
      ],
    };
  };
}

/**
 * Returns a check that keeps its first result for each topic. A revocation while a request waits
 * would otherwise leave a requested topic out of the response.
 */
function hiddenTopicCheck(peer: KafkaPeer): (name: string) => boolean {
  const results = new Map<string, boolean>();
  return (name) => results.getOrInsertComputed(name, () => !isVisible(peer, name));
}

/**
 * Returns the names of the requested topics, or null for all topics. `namesFromIds` contains the
 * names of the topics that were requested by id.
 */
function requestedTopicNames(
  { topics }: KafkaRequest<"Metadata">,
  version: number,
  namesFromIds: readonly string[],
): string[] | null {
  if (topics === null || (version === 0 && topics.length === 0)) return null;
  return [
    ...new Set([...topics.flatMap((topic) => isById(topic) ? [] : topic.name!), ...namesFromIds]),
  ];
}

/** Returns whether a topic is requested by id. The Java client sends an empty name with the id. */
function isById({ name, topicId }: { readonly name: string | null; readonly topicId: string }) {
  return name === null || topicId !== NO_UUID;
}

function missingTopics(names: readonly string[], { topics }: ClusterMetadata): string[] {
  const existing = new Set(topics.map(({ name }) => name));
  return names.filter((name) => !existing.has(name));
}

function codeOf(name: string, errorCodesByTopic: ReadonlyMap<string, number>): number {
  const { invalidTopic, unknownTopicOrPartition } = kafkaError;
  return errorCodesByTopic.get(name) ||
    (isValidName(name) ? unknownTopicOrPartition : invalidTopic);
}

/**
 * Creates a topic and returns an error code. It is not an error if another client created the topic
 * first.
 */
async function create(
  host: KafkaHost,
  peer: KafkaPeer,
  name: string,
  metadata: ClusterMetadata,
): Promise<number> {
  const { errorCode } = await outcomeOf(() =>
    createTopic(host, peer, defaultTopic(name, topicDefaultsOf(metadata)))
  );
  return errorCode === kafkaError.topicAlreadyExists ? kafkaError.none : errorCode;
}

/**
 * Waits for a bounded time until the metadata is complete, and returns it. The function waits in
 * three cases:
 * - A new topic has no leaders yet. Some clients fail entirely if a partition has no leader.
 * - This broker is not registered yet.
 * - A partition has lost its leader, and this broker would report itself as the leader, as a
 *   placeholder until the real leader is known. Some clients keep using the placeholder. This wait
 *   is brief, and is skipped until the time `failoverWait.fromMs`.
 */
async function waitForLeaders(
  { clock }: KafkaHost,
  view: ClusterView,
  first: ClusterMetadata,
  names: readonly string[] | null,
  failoverWait: { fromMs: number },
): Promise<ClusterMetadata> {
  const startMs = clock.monotonicMs();
  let metadata = first;
  const mustWait = () => {
    const nowMs = clock.monotonicMs();
    const leaders = metadata.topics.flatMap(({ name, partitions }) =>
      partitions.map((partition) => view.leaderOf(name, partition))
    );
    if (view.ownNodeId === null || leaders.includes(null)) {
      return nowMs < startMs + FIRST_ELECTION_WAIT_MS;
    }
    if (nowMs < failoverWait.fromMs || !leaders.some((leader) => leader?.isPlaceholder)) {
      return false;
    }
    if (nowMs < startMs + FAILOVER_WAIT_MS) return true;
    failoverWait.fromMs = nowMs + FAILOVER_WAIT_COOLDOWN_MS;
    return false;
  };
  for (let delayMs = MIN_CHECK_INTERVAL_MS; mustWait();) {
    await sleep(clock, delayMs);
    delayMs = Math.min(2 * delayMs, MAX_CHECK_INTERVAL_MS);
    metadata = await view.read(names);
  }
  return metadata;
}

function describe(
  view: ClusterView,
  topic: TopicMetadata,
  nodes: readonly KafkaNode[],
): KafkaResponse<"Metadata">["topics"][number] {
  const { name, partitions } = topic;
  const byReplica = new Map(nodes.map((node) => [node.replicaId, node]));
  return {
    name,
    topicId: view.idOf(topic),
    errorCode: kafkaError.none,
    partitions: partitions.map((partition) => {
      const replicas = partition.replicas.flatMap((id) => byReplica.get(id) ?? []);
      const leader = view.leaderOf(name, partition);
      // If no leader is known, report the preferred replica. If that replica is not the leader, it
      // refuses the client's request, and the client refreshes its metadata.
      const node = byReplica.get(leader?.replicaId ?? "") ?? replicas[0];
      const lagging = view.laggingReplicas(name, partition.partition);
      const nodeIdsOf = (subset: readonly KafkaNode[]) => subset.map(({ nodeId }) => nodeId);
      return {
        errorCode: kafkaError.none,
        partitionIndex: partition.partition,
        leaderId: node?.nodeId ?? -1,
        // Clients ignore metadata with a lower epoch than they have seen, but accept an unknown
        // epoch (-1).
        leaderEpoch: leader?.epoch ?? -1,
        replicaNodes: nodeIdsOf(replicas),
        isrNodes: nodeIdsOf(
          replicas.filter(({ alive, replicaId }) => alive && !lagging.includes(replicaId)),
        ),
        offlineReplicas: nodeIdsOf(replicas.filter(({ alive }) => !alive)),
      };
    }),
  };
}

const EndpointType = { broker: 1, controller: 2 } as const;

export function describeClusterHandler(view: ClusterView): Handler<"DescribeCluster"> {
  return async (request, { peer }) => {
    const { endpointType, includeFencedBrokers, includeClusterAuthorizedOperations } = request;
    if (endpointType !== EndpointType.broker) {
      const errorCode = endpointType === EndpointType.controller
        ? kafkaError.mismatchedEndpointType
        : kafkaError.unsupportedEndpointType;
      const errorMessage = "Cannot describe the cluster: only brokers serve Kafka's protocol";
      return { errorCode, errorMessage, clusterId: "", brokers: [] };
    }
    const metadata = await view.read([]);
    return {
      errorCode: kafkaError.none,
      clusterId: metadata.clusterId,
      controllerId: view.ownNodeId ?? -1,
      brokers: view.nodes(metadata, peer.origin).filter(({ alive }) =>
        alive || includeFencedBrokers
      )
        .map((node) => ({ ...node, brokerId: node.nodeId, isFenced: !node.alive })),
      ...includeClusterAuthorizedOperations &&
        { clusterAuthorizedOperations: clusterOperations(peer) },
    };
  };
}

/** The maximum number of partitions in one page, which is the same as in Kafka. */
const MAX_PAGE_PARTITIONS = 2_000;

/**
 * Returns the handler of DescribeTopicPartitions (KIP-966). It reports the same topics as Metadata,
 * in pages sorted by name.
 */
export function describeTopicPartitionsHandler(
  metadata: Handler<"Metadata">,
): Handler<"DescribeTopicPartitions"> {
  return async ({ topics: requestedTopics, responsePartitionLimit, cursor }, context) => {
    const names = requestedTopics.map(({ name }) => name);
    const isCursorValid = cursor === null ||
      (cursor.partitionIndex >= 0 && (names.length === 0 || names.includes(cursor.topicName)));
    if (!isCursorValid) {
      const errorCode = kafkaError.invalidRequest;
      return {
        topics: names.map((name) => ({ name, errorCode, partitions: [] })),
        nextCursor: null,
      };
    }
    const { topics: allTopics } = (await metadata({
      topics: requestedTopics.length === 0
        ? null
        : requestedTopics.map(({ name }) => ({ name, topicId: NO_UUID })),
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: true,
    }, { ...context, version: apis.Metadata.versions[1] }))!;
    const remainingTopics = allTopics.filter(({ name }) => name! >= (cursor?.topicName ?? ""))
      .sort((item, other) => item.name! < other.name! ? -1 : 1);
    const topics: KafkaResponse<"DescribeTopicPartitions">["topics"][number][] = [];
    let capacity = Math.max(1, Math.min(responsePartitionLimit, MAX_PAGE_PARTITIONS));
    for (const topic of remainingTopics) {
      if (capacity === 0) {
        return { topics, nextCursor: { topicName: topic.name!, partitionIndex: 0 } };
      }
      const first = topic.name === cursor?.topicName ? cursor.partitionIndex : 0;
      const remainingPartitions = topic.partitions.filter(({ partitionIndex }) =>
        partitionIndex >= first
      );
      // The lists of eligible leader replicas outside the ISR are empty, because Raft elects only a
      // replica that has all committed messages.
      const noEligibleReplicas = { eligibleLeaderReplicas: [], lastKnownElr: [] };
      const partitions = remainingPartitions.slice(0, capacity).map((item) => ({
        ...noEligibleReplicas,
        ...item,
      }));
      topics.push({ ...topic, partitions });
      if (remainingPartitions.length > capacity) {
        const { partitionIndex } = remainingPartitions[capacity];
        return { topics, nextCursor: { topicName: topic.name!, partitionIndex } };
      }
      capacity -= remainingPartitions.length;
    }
    return { topics, nextCursor: null };
  };
}
