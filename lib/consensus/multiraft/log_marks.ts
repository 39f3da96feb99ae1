/**
 * This module calls `LogStore.mark` on the log of each active group once per second, but on at most
 * about a hundred logs per second. A "mark" records how far the log has been synced. Writing a mark
 * opens and writes a file, which costs as much as a small batch of messages. An idle group marks
 * its log once, when it stops its timers ("quiesces").
 */

import type { Replica } from "./replica.ts";

const MARK_INTERVAL_MS = 1_000;
const MAX_MARKS_PER_SECOND = 100;

export class LogMarks {
  private roundStartMs = -Infinity;
  /** Replicas that are still to be marked in this round. */
  private waiting: Replica[] = [];
  private perTick = 1;

  constructor(private readonly active: ReadonlySet<Replica>, private readonly tickMs: number) {}

  tick(nowMs: number): void {
    if (this.waiting.length === 0 && nowMs - this.roundStartMs >= MARK_INTERVAL_MS) {
      this.roundStartMs = nowMs;
      this.waiting = [...this.active];
      const perSecond = Math.min(this.waiting.length, MAX_MARKS_PER_SECOND);
      this.perTick = Math.ceil(perSecond * this.tickMs / MARK_INTERVAL_MS);
    }
    for (const replica of this.waiting.splice(0, this.perTick)) {
      if (this.active.has(replica)) replica.store.mark();
    }
  }
}
