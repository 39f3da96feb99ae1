/**
 * PURE. This module detects the members of consumer groups whose sessions have expired, using the
 * leader's monotonic clock. As with brokers (`liveness.ts`), a member is never expelled on outdated
 * information. A new leader starts every session timeout from zero, and time during which this
 * process was paused does not count.
 */

import type { GroupMemberName } from "../../manager/metadata/groups/groups.ts";

/** The fields of a group that are needed to check its sessions. */
export interface GroupSessions {
  readonly name: string;
  readonly members: readonly { readonly id: string; readonly sessionTimeoutMs: number }[];
}

interface Session {
  /**
   * The time of the member's last heartbeat or, if there has been none, the time at which tracking
   * began.
   */
  sinceMs: number;
  readonly hasHeartbeat: boolean;
  /** The address that the last heartbeat came from, or null if it is unknown. */
  readonly host: string | null;
}

export class GroupLiveness {
  /** The sessions, by group name and then by member id. */
  private readonly groups = new Map<string, Map<string, Session>>();
  private lastCheckMs: number | null = null;

  /**
   * `checkIntervalMs` is the interval between calls of {@link expiredMembers}. If a call comes
   * later than that, the extra time counts as a pause of this process.
   */
  constructor(private readonly checkIntervalMs: number) {}

  reset(): void {
    this.groups.clear();
    this.lastCheckMs = null;
  }

  recordHeartbeat(group: string, member: string, nowMs: number, host: string | null = null): void {
    const members = this.groups.get(group) ?? new Map<string, Session>();
    this.groups.set(group, members.set(member, { sinceMs: nowMs, hasHeartbeat: true, host }));
  }

  hostOf(group: string, member: string): string | null {
    return this.groups.get(group)?.get(member)?.host ?? null;
  }

  /**
   * Returns the monotonic time of a member's last heartbeat during this leadership, or null if
   * there was none.
   */
  lastHeartbeatMs(group: string, member: string): number | null {
    const session = this.groups.get(group)?.get(member);
    return session?.hasHeartbeat ? session.sinceMs : null;
  }

  /** Returns the members whose sessions have expired, and stops tracking former members. */
  expiredMembers(groups: ReadonlyMap<string, GroupSessions>, nowMs: number): GroupMemberName[] {
    const gapMs = nowMs - (this.lastCheckMs ?? nowMs);
    // If this check is late, the process was busy and heartbeats may be waiting in its queue, so
    // the delay is not counted against the members.
    const pausedMs = Math.max(0, gapMs - this.checkIntervalMs);
    this.lastCheckMs = nowMs;
    for (const group of this.groups.keys()) {
      if (!groups.get(group)?.members.length) this.groups.delete(group);
    }
    const expired: GroupMemberName[] = [];
    for (const { name: group, members } of groups.values()) {
      if (members.length === 0) continue;
      const before = this.groups.get(group);
      const current = new Map<string, Session>();
      this.groups.set(group, current);
      for (const { id: member, sessionTimeoutMs } of members) {
        const session = before?.get(member) ?? { sinceMs: nowMs, hasHeartbeat: false, host: null };
        session.sinceMs = Math.min(nowMs, session.sinceMs + pausedMs);
        current.set(member, session);
        if (nowMs - session.sinceMs >= sessionTimeoutMs) expired.push({ group, member });
      }
    }
    return expired;
  }
}
