/**
 * This module adds the new partitions of a topic to the work groups that consume it. The requests
 * of workers also add new partitions. A group without workers needs them too, so that its jobs can
 * be counted and listed.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { resolvesWithin } from "../../../base/async/retry.ts";
import type { Clock } from "../../../base/time/clock.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import { logFailure } from "../../../base/logging/failure_log.ts";
import { type Client, REQUEST_TIMEOUT_MS } from "../../../client/client.ts";
import { restoredTopicsMethod } from "../../../protocol/mod.ts";
import { isTopicDeletedError } from "../../leadership.ts";
import type { GroupMachine } from "../../machine.ts";
import type { GroupRegistration } from "../group_registration.ts";

export interface TopicFollower {
  readonly client: Client;
  readonly machine: GroupMachine;
  readonly registration: GroupRegistration;
}

const METADATA_TIMEOUT_MS = 1_000;

/**
 * Adds the partitions that the cached metadata shows and a group lacks. A topic that was deleted and
 * created again is added only with `followsSuccessor`.
 */
export async function followTopic(
  { client, machine, registration }: TopicFollower,
  group: string,
  topic: string,
  followsSuccessor = false,
): Promise<void> {
  const { partitions } = await client.topic(topic);
  const lacksSome = () => {
    const known = partitions.filter(({ raftGroupId }) =>
      machine.group(group)?.sharePartitions.has(raftGroupId)
    );
    return (followsSuccessor || known.length > 0) && known.length < partitions.length;
  };
  if (!lacksSome()) return;
  // A restore from a backup adds the partitions itself. While the restore is running, a read of
  // those partitions would block until the read timed out.
  const { topics } = await client.managers.request(restoredTopicsMethod, {}, REQUEST_TIMEOUT_MS);
  const isBeingRestored = topics.some((restored) => restored.topic === topic && !restored.isOpen);
  if (!isBeingRestored && lacksSome()) await registration.addPartitions(group, topic);
}

/** Refreshes the cached topics, and returns false if the managers are slow or unreachable. */
export async function tryToRefreshTopics(client: Client, clock: Clock): Promise<boolean> {
  const refresh = client.latestMetadata(METADATA_TIMEOUT_MS)
    .then(() => true, ignoreBecause("the cached topics are used instead", false));
  return await resolvesWithin(clock, METADATA_TIMEOUT_MS, refresh) && await refresh;
}

/**
 * Gives groups every partition that their next workers would give them, so that a query leaves no
 * job out. `mayConsume` tells whether the caller could be such a worker.
 */
export async function followLatestTopics(
  follower: TopicFollower,
  clock: Clock,
  names: readonly string[],
  mayConsume: (topic: string) => boolean,
): Promise<void> {
  // Without the managers, looking up a topic that is not cached would wait until its timeout.
  if (names.length === 0 || !await tryToRefreshTopics(follower.client, clock)) return;
  for (const name of names) {
    const group = follower.machine.group(name);
    if (group === undefined) continue;
    const current = group.sharePartitions.values().map(({ topic }) => topic);
    for (const topic of new Set([...current, ...group.deletedTopics ?? []])) {
      await followTopic(follower, name, topic, mayConsume(topic)).catch((thrown) => {
        if (!isTopicDeletedError(thrown)) throw thrown;
      });
    }
  }
}

/** Calls {@link followTopic} for all groups. It is called regularly, so it only logs failures. */
export async function followAllTopics(follower: TopicFollower, logger: Logger): Promise<void> {
  for (const { name, sharePartitions } of follower.machine.list()) {
    for (const topic of new Set(sharePartitions.values().map(({ topic }) => topic))) {
      await followTopic(follower, name, topic).catch(
        logFailure(logger, "cannot add new partitions to a work group", { group: name, topic }),
      );
    }
  }
}
