/**
 * A process that returns opens thousands of replicas at once, and each needs a word from its
 * quiescent leader. Were all those to wake together, their heartbeats would keep the process from
 * ever catching up. So they wake a part at a time.
 */

import type { Replica } from "./replica.ts";

/** Groups that are awake for a returned member at a time. */
const MOST = 128;

export class Returns {
  private readonly waiting = new Set<Replica>();
  /** When each was woken. */
  private readonly underWay = new Map<Replica, number>();

  constructor(private readonly wake: (replica: Replica) => void) {}

  /** A member has opened its replica of a group that is led here. */
  opened(leader: Replica, nowMs: number): void {
    if (!leader.quiescent) return;
    if (this.underWay.size < MOST) this.begin(leader, nowMs);
    else this.waiting.add(leader);
  }

  /** Call it every tick. A group that clients keep awake makes room after `longestMs`. */
  tick(nowMs: number, longestMs: number): void {
    for (const [replica, sinceMs] of this.underWay) {
      if (replica.quiescent || nowMs - sinceMs >= longestMs) this.underWay.delete(replica);
    }
    for (const replica of this.waiting) {
      if (this.underWay.size >= MOST) return;
      this.waiting.delete(replica);
      if (replica.quiescent) this.begin(replica, nowMs);
    }
  }

  /** A replica has closed. */
  forget(replica: Replica): void {
    this.waiting.delete(replica);
    this.underWay.delete(replica);
  }

  private begin(replica: Replica, nowMs: number): void {
    this.underWay.set(replica, nowMs);
    this.wake(replica);
  }
}
