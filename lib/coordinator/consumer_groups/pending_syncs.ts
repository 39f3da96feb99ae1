/**
 * PURE. This module tracks the members of classic Kafka groups that have joined a generation but
 * have not sent SyncGroup yet. Without a deadline, a group leader that sends heartbeats but never
 * assigns the partitions would block its group forever. The state exists only in the leader's
 * memory.
 */

import type { KafkaGroup } from "../../manager/metadata/groups/group_records.ts";
import type { GroupsView } from "../../manager/metadata/groups/group_state.ts";

interface PendingGeneration {
  readonly generation: number;
  readonly deadlineMs: number;
  readonly members: Set<string>;
}

export class PendingSyncs {
  private readonly groups = new Map<string, PendingGeneration>();

  /** Starts to wait for these members, unless the generation is already being tracked. */
  expect(group: KafkaGroup, generation: number, members: readonly string[], nowMs: number): void {
    if (this.groups.get(group.name)?.generation === generation) return;
    const timeoutMs = Math.max(...group.members.map(({ joined }) => joined.rebalanceTimeoutMs));
    const deadlineMs = nowMs + timeoutMs;
    this.groups.set(group.name, { generation, deadlineMs, members: new Set(members) });
  }

  recordSync(group: string, member: string): void {
    this.groups.get(group)?.members.delete(member);
  }

  /** Stops tracking the generations that are past their deadline, and returns their late members. */
  takeLate({ groups }: GroupsView, nowMs: number): Map<string, string[]> {
    const late = new Map<string, string[]>();
    for (const [name, { generation, deadlineMs, members }] of this.groups) {
      const isCurrent = groups.get(name)?.generation === generation;
      if (isCurrent && nowMs < deadlineMs) continue;
      this.groups.delete(name);
      if (isCurrent && members.size > 0) late.set(name, [...members]);
    }
    return late;
  }

  /** Stops waiting for a group's members, because they have to join again. */
  cancel(group: string): void {
    this.groups.delete(group);
  }

  clear(): void {
    this.groups.clear();
  }
}
