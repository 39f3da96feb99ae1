/**
 * PURE. This module derives the topic ids (KIP-516) by which newer API versions identify topics. An
 * id consists of the cluster id and the topic's number, which is never reused. Ids therefore need
 * no storage, and every broker can compute the id for each partition that it hosts.
 */

import { NO_UUID } from "../wire/schema.ts";

/** Matches the Raft group id of a partition, which is `p/TOPIC NUMBER/PARTITION`. */
const RAFT_GROUP_PATTERN = /^p\/(\d+)\/\d+$/;
const CLUSTER_ID_PATTERN = /^[0-9a-f]{16}$/;
const NUMBER_DIGITS = 16;

/**
 * Returns the id of the topic that a Raft group belongs to, or `NO_UUID` if either argument has an
 * unexpected format.
 */
export function topicIdOf(clusterId: string, raftGroupId: string): string {
  const number = RAFT_GROUP_PATTERN.exec(raftGroupId)?.[1];
  if (number === undefined || !CLUSTER_ID_PATTERN.test(clusterId)) return NO_UUID;
  return idPrefixOf(clusterId) + Number(number).toString(16).padStart(NUMBER_DIGITS, "0");
}

/** The cache of Raft group ids is cleared when it has this many. */
export const MAX_CACHED_GROUPS = 32_768;

/**
 * The results of {@link raftGroupOf}, by topic id and partition. A new string for each request
 * would have to be hashed for every lookup. The results depend only on the arguments, so they stay
 * correct when a topic is deleted or created again.
 */
const cache = { clusterId: "", size: 0, groups: new Map<string, Map<number, string>>() };

/** Returns the Raft group id of a partition, or null if the topic id belongs to another cluster. */
export function raftGroupOf(clusterId: string, topicId: string, partition: number): string | null {
  const cached = cache.groups.get(topicId)?.get(partition);
  if (cached !== undefined && cache.clusterId === clusterId) return cached;
  if (!CLUSTER_ID_PATTERN.test(clusterId) || !topicId.startsWith(idPrefixOf(clusterId))) {
    return null;
  }
  if (cache.clusterId !== clusterId || cache.size === MAX_CACHED_GROUPS) {
    Object.assign(cache, { clusterId, size: 0, groups: new Map() });
  }
  const raftGroupId = `p/${parseInt(topicId.slice(-NUMBER_DIGITS), 16)}/${partition}`;
  cache.groups.set(topicId, (cache.groups.get(topicId) ?? new Map()).set(partition, raftGroupId));
  cache.size += 1;
  return raftGroupId;
}

/** Returns the number of cached Raft group ids. */
export function cachedGroupCount(): number {
  return [...cache.groups.values()].reduce((sum, { size }) => sum + size, 0);
}

/**
 * Returns the first half of a topic id, which is the cluster id with its first bit cleared. Kafka's
 * tools take ids as base64 arguments, and clearing the bit prevents such an argument from beginning
 * with a dash.
 */
function idPrefixOf(clusterId: string): string {
  return (parseInt(clusterId[0], 16) & 7).toString(16) + clusterId.slice(1);
}

/** Converts between topic ids and names. Topics that do not exist are omitted from the results. */
export interface TopicIds {
  namesOf(ids: readonly string[]): Promise<ReadonlyMap<string, string>>;
  idsOf(names: readonly string[]): Promise<ReadonlyMap<string, string>>;
  /** Returns the Raft group ids of each topic's partitions. */
  raftGroupsOf(names: readonly string[]): Promise<ReadonlyMap<string, readonly string[]>>;
  allNames(): Promise<readonly string[]>;
}

/** A topic in a request. It is identified by its name, or by its id if the name is empty. */
export interface TopicRef {
  readonly name: string;
  readonly topicId: string;
}

/**
 * Resolves topic ids to names, calls `handle` with the named topics, and adds the ids to the
 * results of `handle`. `refuse` returns the result for an unknown id.
 */
export async function withTopicNames<Topic extends TopicRef, Result extends object>(
  ids: Pick<TopicIds, "namesOf">,
  topics: readonly Topic[],
  handle: (topics: readonly Topic[]) => Promise<readonly Result[]>,
  refuse: (topic: Topic) => Result,
): Promise<(Result & { readonly topicId: string })[]> {
  const names = await ids.namesOf(topics.map(({ topicId }) => topicId));
  const existingTopics = topics.filter(({ topicId }) => names.has(topicId));
  const unknownTopics = topics.filter(({ topicId }) => !names.has(topicId));
  const namedTopics = existingTopics.map((topic) => ({
    ...topic,
    name: names.get(topic.topicId)!,
  }));
  const results = await handle(namedTopics);
  return [
    ...results.map((result, index) => ({ ...result, topicId: existingTopics[index].topicId })),
    ...unknownTopics.map((topic) => ({ ...refuse(topic), topicId: topic.topicId })),
  ];
}
