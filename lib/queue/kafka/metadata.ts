/** Brokers and topics for Kafka clients, and the topics that are made because a client asks. */

import { sleep } from "../../base/clock.ts";
import { isValidName } from "../../base/limits.ts";
import type { ClusterMetadata, TopicMetadata } from "../protocol/mod.ts";
import { outcomeOf } from "./outcomes.ts";
import { createTopic, defaultTopic } from "./topic_creation.ts";
import type { ClusterView, KafkaNode } from "./cluster_view.ts";
import type { Handler, KafkaPeer } from "./dispatcher.ts";
import { kafkaError } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import type { TopicConfigs } from "./topic_configs.ts";
import { apis, type KafkaRequest, type KafkaResponse } from "./messages/mod.ts";
import { forParts } from "./parts.ts";
import { NO_UUID } from "./schema.ts";

/** Time for new partitions to find their leaders. */
const ELECTION_MS = 5_000;
/** The same where a leader was lost. After a wait in vain, no client is held up for a while. */
const SUCCESSION_MS = 1_000;
const NO_WAIT_MS = 10_000;
/** They are looked for after this time, and then less and less often. */
const LOOK_MS = 20;
const LONGEST_LOOK_MS = 320;

export function metadataHandler(
  host: KafkaHost,
  view: ClusterView,
  configs: Pick<TopicConfigs, "creatable">,
): Handler<"Metadata"> {
  const patience = { fromMs: -Infinity };
  return async (request, { version, peer }) => {
    const isHidden = (name: string) =>
      !peer.allows("consume", name) && !peer.allows("produce", name);
    const byId = [...new Set(request.topics?.filter(isById).map(({ topicId }) => topicId))];
    const known = byId.length === 0 ? new Map<string, string>() : await view.namesOf(byId);
    const isSeen = (id: string) => known.has(id) && !isHidden(known.get(id)!);
    const seen = byId.filter(isSeen).map((id) => known.get(id)!);
    const asked = namesOf(request, version, seen);
    const names = asked?.filter((name) => !isHidden(name)) ?? null;
    const { topicAuthorizationFailed } = kafkaError;
    const refused = new Map<string, number>();
    for (const name of asked?.filter(isHidden) ?? []) refused.set(name, topicAuthorizationFailed);
    let metadata = await view.read(names);
    if (host.makesTopics && request.allowAutoTopicCreation && names !== null) {
      const missing = await configs.creatable(missingOf(names, metadata));
      await forParts(host.clock, missing, async (name) => {
        const mayCreate = peer.allows("admin", name);
        refused.set(name, mayCreate ? await create(host, peer, name) : topicAuthorizationFailed);
      });
      if (missing.length > 0) metadata = await view.read(names);
    }
    metadata = await settled(host, view, metadata, names, patience);
    const nodes = view.nodes(metadata, peer.origin);
    const missing = asked === null ? [] : missingOf(asked, metadata);
    const described = metadata.topics.filter(({ name }) => !isHidden(name))
      .map((topic) => describe(view, topic, nodes));
    const leaders = new Set(
      described.flatMap(({ partitions }) => partitions.map(({ leaderId }) => leaderId)),
    );
    return {
      // Clients would go on trying to reach a dead one; a leader is named wherever a topic names it.
      brokers: nodes.filter(({ nodeId, alive }) => alive || leaders.has(nodeId)),
      clusterId: metadata.clusterId,
      controllerId: view.ownNumber ?? -1,
      topics: [
        ...described,
        ...missing.map((name) => ({ name, partitions: [], errorCode: codeOf(name, refused) })),
        ...byId.filter((id) => !isSeen(id)).map((topicId) => {
          return { name: null, topicId, partitions: [], errorCode: kafkaError.unknownTopicId };
        }),
      ],
    };
  };
}

/** The topics that are asked for, among them those `seen` by their ids; null for all. */
function namesOf(
  { topics }: KafkaRequest<"Metadata">,
  version: number,
  seen: readonly string[],
): string[] | null {
  if (topics === null || (version === 0 && topics.length === 0)) return null;
  return [...new Set([...topics.flatMap((topic) => isById(topic) ? [] : topic.name!), ...seen])];
}

/** Java sends an empty name with an id. */
function isById({ name, topicId }: { readonly name: string | null; readonly topicId: string }) {
  return name === null || (name === "" && topicId !== NO_UUID);
}

function missingOf(names: readonly string[], { topics }: ClusterMetadata): string[] {
  const known = new Set(topics.map(({ name }) => name));
  return names.filter((name) => !known.has(name));
}

function codeOf(name: string, refused: ReadonlyMap<string, number>): number {
  if (!isValidName(name)) return kafkaError.invalidTopic;
  return refused.get(name) || kafkaError.unknownTopicOrPartition;
}

/** Makes a topic; returns the code of the refusal. Another client may have been quicker. */
async function create(host: KafkaHost, peer: KafkaPeer, name: string): Promise<number> {
  const { errorCode } = await outcomeOf(() => createTopic(host, peer, defaultTopic(name)));
  return errorCode === kafkaError.topicAlreadyExists ? kafkaError.none : errorCode;
}

/**
 * Some clients fail altogether where a partition has no leader, so the metadata of a new topic is
 * held back until all are elected. So is that of a new broker until it is registered. Others
 * stay with a broker that was named in the place of a lost leader, so its successor is waited for.
 */
async function settled(
  { clock }: KafkaHost,
  view: ClusterView,
  first: ClusterMetadata,
  names: readonly string[] | null,
  patience: { fromMs: number },
): Promise<ClusterMetadata> {
  const startMs = clock.monotonicMs();
  let metadata = first;
  const mustWait = () => {
    const nowMs = clock.monotonicMs();
    const leaders = metadata.topics.flatMap(({ name, partitions }) =>
      partitions.map((partition) => view.leaderOf(name, partition))
    );
    if (view.ownNumber === null || leaders.includes(null)) return nowMs < startMs + ELECTION_MS;
    if (nowMs < patience.fromMs || !leaders.some((leader) => leader?.standsIn)) return false;
    if (nowMs < startMs + SUCCESSION_MS) return true;
    patience.fromMs = nowMs + NO_WAIT_MS;
    return false;
  };
  for (let pauseMs = LOOK_MS; mustWait();) {
    await sleep(clock, pauseMs);
    pauseMs = Math.min(2 * pauseMs, LONGEST_LOOK_MS);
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
      // Where none is known, the preferred leader says so when it is asked.
      const node = byReplica.get(leader?.replicaId ?? "") ?? replicas[0];
      const lagging = view.laggingOf(name, partition.partition);
      const numbersOf = (some: readonly KafkaNode[]) => some.map(({ nodeId }) => nodeId);
      return {
        errorCode: kafkaError.none,
        partitionIndex: partition.partition,
        leaderId: node?.nodeId ?? -1,
        // Clients hold on to what they know of a higher epoch, but not against an unknown one.
        leaderEpoch: leader?.epoch ?? -1,
        replicaNodes: numbersOf(replicas),
        isrNodes: numbersOf(
          replicas.filter(({ alive, replicaId }) => alive && !lagging.includes(replicaId)),
        ),
        offlineReplicas: numbersOf(replicas.filter(({ alive }) => !alive)),
      };
    }),
  };
}

/** The type of the servers that clients talk to here; Kafka's controllers have another one. */
const BROKERS = 1;

export function describeClusterHandler(view: ClusterView): Handler<"DescribeCluster"> {
  return async ({ endpointType, includeFencedBrokers }, { peer }) => {
    const metadata = await view.read([]);
    const isBrokers = endpointType === BROKERS;
    const nodes = isBrokers ? view.nodes(metadata, peer.origin) : [];
    return {
      errorCode: isBrokers ? kafkaError.none : kafkaError.mismatchedEndpointType,
      endpointType,
      clusterId: metadata.clusterId,
      controllerId: view.ownNumber ?? -1,
      brokers: nodes.filter(({ alive }) => alive || includeFencedBrokers)
        .map((node) => ({ ...node, brokerId: node.nodeId, isFenced: !node.alive })),
    };
  };
}

/** Of one page; Kafka's own limit. */
const MOST_PARTITIONS = 2_000;

/** What Metadata says of topics, in pages that are sorted by name (KIP-966). */
export function describeTopicPartitionsHandler(
  metadata: Handler<"Metadata">,
): Handler<"DescribeTopicPartitions"> {
  return async ({ topics: named, responsePartitionLimit, cursor }, context) => {
    const { topics: all } = (await metadata({
      topics: named.length === 0 ? null : named.map(({ name }) => ({ name, topicId: NO_UUID })),
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    }, { ...context, version: apis.Metadata.versions[1] }))!;
    const left = all.filter(({ name }) => name! >= (cursor?.topicName ?? ""))
      .sort((one, other) => one.name! < other.name! ? -1 : 1);
    const topics: KafkaResponse<"DescribeTopicPartitions">["topics"][number][] = [];
    let room = Math.max(1, Math.min(responsePartitionLimit, MOST_PARTITIONS));
    for (const topic of left) {
      const first = topic.name === cursor?.topicName ? cursor.partitionIndex : 0;
      const wanted = topic.partitions.filter(({ partitionIndex }) => partitionIndex >= first);
      // Only replicas that have all messages are ever elected.
      const noOthers = { eligibleLeaderReplicas: [], lastKnownElr: [] };
      const partitions = wanted.slice(0, room).map((one) => ({ ...noOthers, ...one }));
      if (room > 0 || wanted.length === 0) topics.push({ ...topic, partitions });
      if (wanted.length > room) {
        const { partitionIndex } = wanted[room];
        return { topics, nextCursor: { topicName: topic.name!, partitionIndex } };
      }
      room -= wanted.length;
    }
    return { topics, nextCursor: null };
  };
}
