/**
 * PURE. This module tracks which members of a consumer group are affected by each change, so that
 * only their heartbeats are answered early. In a group of five hundred members, a typical change
 * affects two members. The state exists only in the leader's memory, and a change that the leader
 * did not observe is assumed to affect every member.
 */

import type { ConsumerGroup, GroupPartition } from "../../manager/metadata/groups/group_records.ts";

interface ObservedGroup {
  group: ConsumerGroup;
  /** The generation at which this leader began to track the group's changes. */
  readonly since: number;
  /** The generation of the last change that affected each member, by member id. */
  readonly lastAffected: Map<string, number>;
}

export class AssignmentChanges {
  private readonly observed = new Map<string, ObservedGroup>();

  reset(): void {
    this.observed.clear();
  }

  /** Compares the groups with their previous state and records which members are affected. */
  observe(groups: ReadonlyMap<string, ConsumerGroup>): void {
    for (const name of this.observed.keys()) if (!groups.has(name)) this.observed.delete(name);
    for (const [name, group] of groups) {
      const observed = this.observed.get(name);
      if (observed === undefined) {
        const since = group.generation;
        this.observed.set(name, { group, since, lastAffected: new Map() });
      } else if (observed.group !== group) recordChanges(observed, group);
    }
  }

  /** Returns whether no change since `generation` has affected the member. */
  isUpToDate(group: ConsumerGroup, member: string, generation: number): boolean {
    if (group.generation === generation) return true;
    const observed = this.observed.get(group.name);
    if (observed?.group !== group || generation < observed.since) return false;
    return (observed.lastAffected.get(member) ?? observed.since) <= generation;
  }
}

function recordChanges(observed: ObservedGroup, group: ConsumerGroup): void {
  const { lastAffected } = observed;
  const before = new Map(observed.group.partitions.map((grant) => [grant.raftGroupId, grant]));
  const markAffected = ({ owner, target }: GroupPartition) => {
    lastAffected.set(owner, group.generation);
    if (target !== null) lastAffected.set(target, group.generation);
  };
  for (const partition of group.partitions) {
    const old = before.get(partition.raftGroupId);
    before.delete(partition.raftGroupId);
    const { owner, target, generation } = partition;
    if (old?.owner === owner && old.target === target && old.generation === generation) continue;
    markAffected(partition);
    if (old !== undefined) markAffected(old);
  }
  for (const removed of before.values()) markAffected(removed);
  const members = new Set(group.members.map(({ id }) => id));
  for (const member of lastAffected.keys()) if (!members.has(member)) lastAffected.delete(member);
  observed.group = group;
}
