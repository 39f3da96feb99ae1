/**
 * What a caller may see of a consumer group. There are no grants for groups: a permission for a
 * group follows from the permissions for its topics.
 */

import type { GroupDescription } from "../protocol/mod.ts";
import { ANY_TOPIC } from "./access.ts";

/** Whether the caller may consume a topic. */
export type MayConsume = (topic: string) => boolean;

/** The topics that stand for a group or a member; one without topics is closed to non-consumers. */
export function topicsOrAny(topics: readonly string[]): readonly string[] {
  return topics.length > 0 ? topics : [ANY_TOPIC];
}

/** The topics of which a caller has to consume at least one to describe a group. */
export function describedTopics({ group, members }: GroupDescription): readonly string[] {
  return topicsOrAny([...new Set([...group.topics, ...members.flatMap(({ topics }) => topics)])]);
}

/**
 * The members and partitions of the topics that the caller may consume; null if there is no such
 * topic. A refusal for one foreign topic would let any other consumer lock the group's owner out.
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
