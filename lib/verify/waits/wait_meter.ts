/** This module keeps the longest wait of each client, including a wait that has not ended. */

import { roundedDuration } from "../../base/text/units.ts";
import type { Clock } from "../../base/time/clock.ts";

export class WaitMeter {
  /** The number of waits that have ended. */
  count = 0;
  private readonly endedMs = new Map<string, number>();
  private readonly open = new Set<{ readonly client: string; readonly sinceMs: number }>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  async time<Value>(client: string, work: Promise<Value>): Promise<Value> {
    const wait = { client, sinceMs: this.clock.monotonicMs() };
    this.open.add(wait);
    try {
      return await work;
    } finally {
      this.open.delete(wait);
      this.count += 1;
      const waitedMs = this.clock.monotonicMs() - wait.sinceMs;
      this.endedMs.set(client, Math.max(waitedMs, this.endedMs.get(client) ?? 0));
    }
  }

  /** Describes the longest wait of each client that has waited for at least `minMs`. */
  longest(minMs = 0): string[] {
    const waitsMs = new Map(this.endedMs);
    const nowMs = this.clock.monotonicMs();
    for (const { client, sinceMs } of this.open) {
      waitsMs.set(client, Math.max(nowMs - sinceMs, waitsMs.get(client) ?? 0));
    }
    return [...waitsMs].filter(([, ms]) => ms >= minMs)
      .map(([client, ms]) => `${client} ${roundedDuration(ms)}`).sort();
  }
}
