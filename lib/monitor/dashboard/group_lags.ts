/**
 * PURE. This module tracks the lag of consumer groups, as last reported by the partition leaders.
 * The last report of a partition stays valid while the partition has no leader, because its groups
 * cannot catch up meanwhile.
 */

import type { GroupLag, PartitionLag } from "../explain/evidence.ts";
import { lagsByTopic, trendOf } from "../explain/findings/lagging.ts";

/** The time for which samples are kept to compute the trend of a lag. */
const TREND_WINDOW_MS = 20_000;
/**
 * A partition's leader refreshes all its lag reports within this time. An older report is dropped
 * if the partition has a leader or was deleted.
 */
const REPORT_MAX_AGE_MS = 3_000;

interface LagReport extends PartitionLag {
  readonly atMs: number;
}

export class GroupLags {
  private readonly reports = new Map<string, LagReport>();
  /**
   * Samples of the age of the oldest unconsumed message (`waitedMs`), by group and topic. The
   * oldest sample comes first.
   */
  private readonly samples: { atMs: number; lagTimesMs: ReadonlyMap<string, number | null> }[] = [];

  record(lags: readonly PartitionLag[], atMs: number): void {
    for (const lag of lags) {
      this.reports.set(`${lag.group} ${lag.topic} ${lag.partition}`, { ...lag, atMs });
    }
  }

  /**
   * Returns the current lags. `leaderless` holds the existing partitions that have no responsive
   * leader, as `TOPIC/PARTITION`.
   */
  current(nowMs: number, leaderless: ReadonlySet<string>): GroupLag[] {
    for (const [key, { topic, partition, atMs }] of this.reports) {
      if (nowMs - atMs > REPORT_MAX_AGE_MS && !leaderless.has(`${topic}/${partition}`)) {
        this.reports.delete(key);
      }
    }
    const currentLags = [...this.reports.values()].map(({ atMs, waitedMs, ...lag }) => {
      const isWaiting = waitedMs !== null && lag.messages > 0;
      return { ...lag, waitedMs: isWaiting ? waitedMs + nowMs - atMs : waitedMs };
    });
    const lags = lagsByTopic(currentLags);
    const lagTimesMs = new Map(lags.map((lag) => [`${lag.group} ${lag.topic}`, lag.waitedMs]));
    this.samples.push({ atMs: nowMs, lagTimesMs });
    while (nowMs - this.samples[0].atMs > TREND_WINDOW_MS) this.samples.shift();
    const [oldestSample] = this.samples;
    return lags.map((lag) => {
      const earlierMs = oldestSample.lagTimesMs.get(`${lag.group} ${lag.topic}`) ?? null;
      return { ...lag, trend: trendOf(earlierMs, lag.waitedMs, nowMs - oldestSample.atMs) };
    });
  }
}
