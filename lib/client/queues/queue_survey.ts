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
  type WorkDescription,
} from "../../protocol/mod.ts";
import { LINEARIZABLE_TIMEOUT_MS } from "../connection/metadata_cache.ts";
import { limitedOf } from "../connection/request_limit.ts";
import { FEATURE_NAMES } from "../jobs/feature_options.ts";
import type { settingsRequestOf } from "../jobs/job_group_options.ts";
import { TopicAdmin } from "../topic_admin.ts";
import type { QueueAccess } from "./queue_access.ts";

type Limits = ReturnType<typeof settingsRequestOf>["limits"];

/** What the managers know about a queue. */
export interface TopicSurvey {
  /** The queue's topic, or null if it or one of its output topics is missing or unknown. */
  readonly topic: TopicMetadata | null;
  /** Whether that topic holds the ids of unfinished jobs. It is asked only for a workflow. */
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
  isWorkflow: boolean,
): Promise<TopicSurvey> {
  const ignore = ignoreBecause("the next request that needs it reports the failure", null);
  // The first lookup is sent during the handshake, unless it names a topic of the application.
  await client.topic(COORDINATOR_TOPIC).catch(ignore);
  void client.topic(topic).catch(ignore);
  const limited = limitedOf(client);
  const request = { consistency: "linearizable" } as const;
  const [topics, options] = await Promise.all([
    new TopicAdmin(limited).findAll([topic, ...outputs]).catch(ignore),
    isWorkflow
      ? limited.managers.request(topicOptionsMethod, request, LINEARIZABLE_TIMEOUT_MS).catch(ignore)
      : null,
  ]);
  return {
    topic: topics?.find(({ name }) => name === topic) ?? null,
    holdsIds: holdsIds(options?.topics.find((one) => one.topic === topic)?.options ?? []),
  };
}

/**
 * Returns whether configuring an existing group would change nothing and refuse nothing. A feature
 * that the group already has is one that the cluster supports.
 */
export function isConfigured(
  { lanes, settings }: Pick<WorkDescription, "lanes" | "settings">,
  { topic, holdsIds }: TopicSurvey,
  limits: Limits,
): boolean {
  if (topic === null) return false;
  const read = new Set(
    lanes.filter((lane) => lane.topic === topic.name).map((lane) => lane.partition),
  );
  return topic.partitions.every(({ partition }) => read.has(partition)) &&
    FEATURE_NAMES.every((name) => !limits[name]?.value || Boolean(settings[name])) &&
    (!limits.workflow || (Boolean(settings.workflow) && holdsIds));
}
