/**
 * This module lets a quiescent leader find its "left-out" members, which were absent when the group
 * quiesced or have exited since. Such a member normally contacts the leader when it returns. It
 * cannot do so if the leader has joined since, and the members that it knows have left. The leader
 * therefore probes it now and then, and the member's reply wakes the group.
 */

import type { ReplicaId } from "../../raft/types.ts";
import type { Replica } from "../replica.ts";

/** The pause between two rounds of probes, in election timeouts. */
const TIMEOUTS_PER_ROUND = 5;
/** Each reply wakes a group, and a restarted process may have thousands of replicas. */
const GROUPS_PER_ROUND = 64;

export class LeftOutMembers {
  /** The members that each leader has left out. The leader that has waited longest is first. */
  private readonly members = new Map<Replica, readonly ReplicaId[]>();
  private readonly intervalMs: number;
  private nextRoundMs = Infinity;

  constructor(
    electionTimeoutMs: number,
    private readonly probe: (leader: Replica, member: ReplicaId) => void,
  ) {
    this.intervalMs = TIMEOUTS_PER_ROUND * electionTimeoutMs;
  }

  add(leader: Replica, members: readonly ReplicaId[], nowMs: number): void {
    if (members.length === 0) return;
    if (this.members.size === 0) this.nextRoundMs = nowMs + this.intervalMs;
    this.members.set(leader, [...this.members.get(leader) ?? [], ...members]);
  }

  has(leader: Replica, member: ReplicaId): boolean {
    return this.members.get(leader)?.includes(member) ?? false;
  }

  /** Removes a leader that has woken or closed. */
  forget(leader: Replica): void {
    this.members.delete(leader);
  }

  tick(nowMs: number): void {
    if (this.members.size === 0 || nowMs < this.nextRoundMs) return;
    this.nextRoundMs = nowMs + this.intervalMs;
    for (const [leader, members] of this.members.entries().take(GROUPS_PER_ROUND).toArray()) {
      this.members.delete(leader);
      this.members.set(leader, members);
      for (const member of members) this.probe(leader, member);
    }
  }
}
