/**
 * MACHINE. This module records which partitions were created after a consumer group subscribed to
 * their topic. A group that starts at the end of a topic must still read those partitions from
 * their first message.
 */

import * as t from "../../base/encoding/codec.ts";
import type { ConsumerGroup } from "../../manager/metadata/groups/group_records.ts";

export const storedAddedPartitions = t.nullable(
  t.list(t.record({ topic: t.name, group: t.name, from: t.whole })),
);
type Stored = t.Decoded<typeof storedAddedPartitions>;

export class AddedPartitions {
  /** The number of the first added partition, by topic and then by group. */
  private readonly topics = new Map<string, Map<string, number>>();

  has(group: string, topic: string, partition: number): boolean {
    return partition >= (this.topics.get(topic)?.get(group) ?? Infinity);
  }

  /**
   * Records a change of a topic for the groups that consume it. `before` and `after` are the ids of
   * the topic's partitions; a topic that does not exist has none.
   */
  topicChanged(
    topic: string,
    before: readonly string[],
    after: readonly string[],
    groups: Iterable<ConsumerGroup>,
  ): void {
    // Ids are never reused, so a topic that was created again differs in its first partition.
    const from = before[0] === after[0] ? before.length : 0;
    if (from === 0) this.topics.delete(topic);
    if (from >= after.length) return;
    for (const { name, topics, members } of groups) {
      const consumes = topics.includes(topic) ||
        members.some((member) => member.topics.includes(topic));
      if (consumes && !this.has(name, topic, from)) this.set(topic, name, from);
    }
  }

  removeGroup(group: string): void {
    for (const [topic, groups] of this.topics) {
      if (groups.delete(group) && groups.size === 0) this.topics.delete(topic);
    }
  }

  /** The result is sorted, so that equal states give equal snapshots. */
  store(): Stored {
    if (this.topics.size === 0) return null;
    return [...this.topics.keys()].sort().flatMap((topic) => {
      const groups = this.topics.get(topic)!;
      return [...groups.keys()].sort().map((group) => ({ topic, group, from: groups.get(group)! }));
    });
  }

  load(stored: Stored): void {
    for (const { topic, group, from } of stored ?? []) this.set(topic, group, from);
  }

  private set(topic: string, group: string, from: number): void {
    this.topics.set(topic, (this.topics.get(topic) ?? new Map()).set(group, from));
  }
}
