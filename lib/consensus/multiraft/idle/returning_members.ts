/**
 * This module limits how many quiescent leaders wake at once for a member that has restarted. A
 * leader is "quiescent" if it has stopped its heartbeats because its group is idle. A restarted
 * process opens thousands of replicas, and each needs a heartbeat from its leader. If all those
 * leaders woke together, their heartbeats would keep the restarted process from ever catching up.
 */

import type { Replica } from "../replica.ts";

/** The maximum number of groups that are awake for restarted members at one time. */
const MAX_AWAKE_GROUPS = 128;

export class ReturningMembers {
  private readonly waiting = new Set<Replica>();
  /** The time at which each group was woken. */
  private readonly inFlight = new Map<Replica, number>();

  constructor(private readonly wake: (replica: Replica) => void) {}

  /** Whether no group waits to be woken. */
  get isIdle(): boolean {
    return this.waiting.size === 0;
  }

  /** Wakes or queues a local leader after a member of its group has opened its replica. */
  onMemberOpened(leader: Replica, nowMs: number): void {
    if (!leader.quiescent) return;
    if (this.inFlight.size < MAX_AWAKE_GROUPS) this.begin(leader, nowMs);
    else this.waiting.add(leader);
  }

  /**
   * Wakes queued groups. Call it on every tick. A group that clients keep awake stops counting
   * towards the limit after `maxAwakeMs`.
   */
  tick(nowMs: number, maxAwakeMs: number): void {
    for (const [replica, sinceMs] of this.inFlight) {
      if (replica.quiescent || nowMs - sinceMs >= maxAwakeMs) this.inFlight.delete(replica);
    }
    for (const replica of this.waiting) {
      if (this.inFlight.size >= MAX_AWAKE_GROUPS) return;
      this.waiting.delete(replica);
      if (replica.quiescent) this.begin(replica, nowMs);
    }
  }

  /** Removes a replica that has closed. */
  forget(replica: Replica): void {
    this.waiting.delete(replica);
    this.inFlight.delete(replica);
  }

  private begin(replica: Replica, nowMs: number): void {
    this.inFlight.set(replica, nowMs);
    this.wake(replica);
  }
}
