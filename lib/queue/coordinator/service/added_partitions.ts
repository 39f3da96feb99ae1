/**
 * This module adds the new partitions of a topic to the work groups that consume it. The requests
 * of workers also add new partitions. A group without workers needs them too, so that its jobs can
 * be counted and listed.
 */

import type { Logger } from "../../../base/logging/logger.ts";
import { logFailure } from "../../../base/logging/failure_log.ts";
import { type Client, REQUEST_TIMEOUT_MS } from "../../client/client.ts";
import { restoredTopicsMethod } from "../../protocol/mod.ts";
import type { GroupMachine } from "../machine.ts";
import type { GroupRegistration } from "../work_groups/group_registration.ts";

export interface TopicFollower {
  readonly client: Client;
  readonly machine: GroupMachine;
  readonly registration: GroupRegistration;
}

/** Adds the partitions that the cached metadata shows and a group lacks. It needs feature level 3. */
export async function followTopic(
  { client, machine, registration }: TopicFollower,
  group: string,
  topic: string,
): Promise<void> {
  const { partitions } = await client.topic(topic);
  const hasOnlySome = () => {
    const known = partitions.filter(({ raftGroupId }) =>
      machine.group(group)?.sharePartitions.has(raftGroupId)
    );
    return known.length > 0 && known.length < partitions.length;
  };
  if (!hasOnlySome()) return;
  // A restore from a backup adds the partitions itself. While the restore is running, a read of
  // those partitions would block until the read timed out.
  const { topics } = await client.managers.request(restoredTopicsMethod, {}, REQUEST_TIMEOUT_MS);
  const isBeingRestored = topics.some((restored) => restored.topic === topic && !restored.isOpen);
  if (!isBeingRestored && hasOnlySome()) await registration.addPartitions(group, topic);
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
