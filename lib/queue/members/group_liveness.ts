/**
 * PURE. Which members of consumer groups have been silent for their session timeouts, judged by
 * the leader on its own monotonic clock. As with brokers (`liveness.ts`) old news never
 * counts: a new leader counts from zero, and time in which this process was itself asleep does not
 * count.
 */

import type { GroupMemberName } from "../metadata/groups.ts";

/** The part of a group that is judged. */
export interface LivingGroup {
  readonly name: string;
  readonly members: readonly { readonly id: string; readonly sessionTimeoutMs: number }[];
}

interface Watched {
  /** When it was last heard or, before that, first waited for. */
  sinceMs: number;
  readonly isHeard: boolean;
  /** Address that it was heard from; null: not known. */
  readonly host: string | null;
}

export class GroupLiveness {
  /** By group, by member. */
  private readonly groups = new Map<string, Map<string, Watched>>();
  private judgedMs: number | null = null;

  /** `lookEveryMs`: how often {@link judge} is called; a longer gap is sleep. */
  constructor(private readonly lookEveryMs: number) {}

  reset(): void {
    this.groups.clear();
    this.judgedMs = null;
  }

  heard(group: string, member: string, nowMs: number, host: string | null = null): void {
    const members = this.groups.get(group) ?? new Map<string, Watched>();
    this.groups.set(group, members.set(member, { sinceMs: nowMs, isHeard: true, host }));
  }

  hostOf(group: string, member: string): string | null {
    return this.groups.get(group)?.get(member)?.host ?? null;
  }

  /** Monotonic time at which a member was last heard in this leadership, or null. */
  lastHeardMs(group: string, member: string): number | null {
    const watched = this.groups.get(group)?.get(member);
    return watched?.isHeard ? watched.sinceMs : null;
  }

  /** The members to expel now. Former members are forgotten. */
  judge(groups: ReadonlyMap<string, LivingGroup>, nowMs: number): GroupMemberName[] {
    const gapMs = nowMs - (this.judgedMs ?? nowMs);
    // A busy process looks late: heartbeats wait for it then, and are not late themselves.
    const asleepMs = Math.max(0, gapMs - this.lookEveryMs);
    this.judgedMs = nowMs;
    for (const group of this.groups.keys()) {
      if (!groups.get(group)?.members.length) this.groups.delete(group);
    }
    const silent: GroupMemberName[] = [];
    for (const { name: group, members } of groups.values()) {
      if (members.length === 0) continue;
      const before = this.groups.get(group);
      const present = new Map<string, Watched>();
      this.groups.set(group, present);
      for (const { id: member, sessionTimeoutMs } of members) {
        const watched = before?.get(member) ?? { sinceMs: nowMs, isHeard: false, host: null };
        watched.sinceMs = Math.min(nowMs, watched.sinceMs + asleepMs);
        present.set(member, watched);
        if (nowMs - watched.sinceMs >= sessionTimeoutMs) silent.push({ group, member });
      }
    }
    return silent;
  }
}
