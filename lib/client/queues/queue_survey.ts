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
  const limited = limitedOf(client);
  const request = { consistency: "linearizable" } as const;
  const [topics, options] = await Promise.all([
    new TopicAdmin(limited).findAll([topic, ...outputs]).catch(ignore),
    limited.managers.request(topicOptionsMethod, request, LINEARIZABLE_TIMEOUT_MS).catch(ignore),
  ]);
  return {
    topic: topics?.find(({ name }) => name === topic) ?? null,
    holdsIds: holdsIds(options?.topics.find((one) => one.topic === topic)?.options ?? []),
  };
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
