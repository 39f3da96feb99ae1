/**
 * This module tracks a leader's rounds. A round is a sequence number that the leader puts in its
 * messages and that followers echo in their responses. The leader needs to remember only when each
 * round was sent. It is always safe to assume an earlier time, so rounds within the same
 * millisecond share the send time of the first of them.
 */

/** Rounds that are less than this far apart share a send time. */
const RESOLUTION_MS = 1;

export class Rounds {
  /** The number of the latest round, or 0 before the first. */
  latest = 0;
  /** Pairs of `[first round, send time]`, ascending in both. */
  private sendTimes: [first: number, sentMs: number][] = [];

  /** Opens the next round. */
  open(nowMs: number): number {
    this.latest += 1;
    const newest = this.sendTimes[this.sendTimes.length - 1];
    if (newest === undefined || nowMs - newest[1] >= RESOLUTION_MS) {
      this.sendTimes.push([this.latest, nowMs]);
    }
    return this.latest;
  }

  /** Returns the send time of `round`, or minus infinity if it was discarded or never sent. */
  sentMs(round: number): number {
    if (round > this.latest) return -Infinity;
    for (let at = this.sendTimes.length - 1; at >= 0; at -= 1) {
      if (this.sendTimes[at][0] <= round) return this.sendTimes[at][1];
    }
    return -Infinity;
  }

  /** Discards the send times before `beforeMs`, which no longer affect any decision. */
  discardBefore(beforeMs: number): void {
    let count = 0;
    while (count < this.sendTimes.length - 1 && this.sendTimes[count][1] < beforeMs) count += 1;
    if (count > 0) this.sendTimes.splice(0, count);
  }
}
