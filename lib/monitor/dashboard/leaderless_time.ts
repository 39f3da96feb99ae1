/**
 * PURE. Nothing can be recorded while the managers have no majority, so every manager notes when
 * they last had a leader, and the one that is elected afterwards records the outage.
 */

import type { Moment } from "../explain/reports/recent_history.ts";

/** An ordinary election is shorter. A lost majority is noticed up to a few seconds late. */
const MIN_OUTAGE_MS = 5_000;

export class LeaderlessTime {
  /** The last time until which the history needs no outage, or null if there is none since the start. */
  private coveredMs: number | null = null;
  private leader: string | null = null;

  /** Notes the leader that this manager knows. Calls must be at most two seconds apart. */
  observe(leader: string | null, isSelf: boolean, nowMs: number): void {
    // Another leader has had the time to record an outage once it is seen for the second time.
    const isCovered = isSelf
      ? !("outageMs" in this.unrecorded(nowMs))
      : leader !== null && leader === this.leader;
    if (isCovered) this.coveredMs = nowMs;
    this.leader = leader;
  }

  /** Returns the part that the next record needs. */
  unrecorded(nowMs: number): Pick<Moment, "outageMs"> {
    if (this.coveredMs === null) return { outageMs: null };
    const outageMs = Math.round(nowMs - this.coveredMs);
    return outageMs < MIN_OUTAGE_MS ? {} : { outageMs };
  }

  markRecorded(nowMs: number): void {
    this.coveredMs = Math.max(this.coveredMs ?? nowMs, nowMs);
  }
}
