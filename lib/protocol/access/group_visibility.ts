/**
 * This module determines which parts of a consumer group a caller may see. Groups have no grants of
 * their own. Permissions for a group follow from the permissions for its topics.
 */

import type { GroupDescription } from "../mod.ts";
import { ANY_TOPIC } from "./access.ts";

/** Whether the caller may consume a topic. */
export type MayConsume = (topic: string) => boolean;

/**
 * Returns the topics to check for a group or member. If the group or member has no topics, the
 * caller needs permission to consume at least one topic of the cluster.
 */
export function topicsOrAny(topics: readonly string[]): readonly string[] {
  return topics.length > 0 ? topics : [ANY_TOPIC];
}

/**
 * Returns the topics of a group. A caller must be allowed to consume at least one of them to
 * describe the group.
 */
export function describedTopics({ group, members }: GroupDescription): readonly string[] {
  return topicsOrAny([...new Set([...group.topics, ...members.flatMap(({ topics }) => topics)])]);
}

/**
 * Returns the description restricted to the topics that the caller may consume, or null if there
 * are none. The request is not refused merely because the group has a forbidden topic. Otherwise
 * another user could lock the group's owner out by joining the group with a topic that the owner
 * may not consume.
 */
export function visibleDescription(
  description: GroupDescription,
  mayConsume: MayConsume,
): GroupDescription | null {
  const topics = describedTopics(description);
  if (topics.every(mayConsume)) return description;
  if (!topics.some(mayConsume)) return null;
  const { group, members, partitions } = description;
  return {
    group: { ...group, topics: group.topics.filter(mayConsume) },
    members: members.map((member) => ({ ...member, topics: member.topics.filter(mayConsume) }))
      .filter((member) => member.topics.length > 0),
    partitions: partitions.filter(({ topic }) => mayConsume(topic)),
  };
}
