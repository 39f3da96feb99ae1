/**
 * This module finds out in one round trip whether a queue needs any setting up. Its requests only
 * read, so unlike the steps that create a queue, they need not wait for each other.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import {
  COORDINATOR_TOPIC,
  holdsIds,
  type TopicMetadata,
  topicOptionsMethod,
} from "../../protocol/mod.ts";
import { LINEARIZABLE_TIMEOUT_MS } from "../connection/metadata_cache.ts";
import { limitedOf } from "../connection/request_limit.ts";
import type { StoredGroup } from "../jobs/settings_change.ts";
import { TopicAdmin } from "../topic_admin.ts";
import type { QueueAccess } from "./queue_access.ts";

/** The managers list the options of all topics, so the queues of one client share that response. */
const listsByClient = new WeakMap<QueueAccess, { atMs: number; names: Promise<Set<string>> }>();
const LIST_LIFETIME_MS = 10_000;

/** What the managers know about a queue. */
export interface TopicSurvey {
  /** The queue's topic, or null if it or one of its output topics is missing or unknown. */
  readonly topic: TopicMetadata | null;
  /** Whether that topic holds the ids of unfinished jobs. */
  readonly holdsIds: boolean;
}

/**
 * Never rejects, because the steps that create the queue report every failure. It also fetches the
 * routes to `topic`, for the request that follows.
 */
export async function surveyTopics(
  client: QueueAccess,
  topic: string,
  outputs: readonly string[],
): Promise<TopicSurvey> {
  const ignore = ignoreBecause("the next request that needs it reports the failure", null);
  // The first lookup is sent during the handshake, unless it names a topic of the application.
  await client.topic(COORDINATOR_TOPIC).catch(ignore);
  void client.topic(topic).catch(ignore);
  const [topics, holding] = await Promise.all([
    new TopicAdmin(limitedOf(client)).findAll([topic, ...outputs]).catch(ignore),
    topicsThatHoldIds(client),
  ]);
  return {
    topic: topics?.find(({ name }) => name === topic) ?? null,
    holdsIds: holding.has(topic),
  };
}

/** A topic that is missing from an old list only makes its queue take the slower way, which creates it. */
function topicsThatHoldIds(client: QueueAccess): Promise<Set<string>> {
  const nowMs = client.clock.monotonicMs();
  const known = listsByClient.get(client);
  if (known !== undefined && nowMs - known.atMs < LIST_LIFETIME_MS) return known.names;
  const request = { consistency: "linearizable" } as const;
  const names = limitedOf(client).managers
    .request(topicOptionsMethod, request, LINEARIZABLE_TIMEOUT_MS)
    .catch(ignoreBecause("the steps that create the queue report the failure", { topics: [] }))
    .then(({ topics }) => topics.flatMap(({ topic, options }) => holdsIds(options) ? [topic] : []))
    .then((holding) => new Set(holding));
  listsByClient.set(client, { atMs: nowMs, names });
  return names;
}

/** Returns whether a group exists, and a request that creates it if it is missing would change nothing. */
export function isConfigured(
  { lanes, settings }: StoredGroup,
  { topic, holdsIds }: TopicSurvey,
): boolean {
  if (topic === null || settings === null) return false;
  const read = new Set(
    lanes.filter((lane) => lane.topic === topic.name).map((lane) => lane.partition),
  );
  return topic.partitions.every(({ partition }) => read.has(partition)) &&
    (holdsIds || !settings.steps);
}
