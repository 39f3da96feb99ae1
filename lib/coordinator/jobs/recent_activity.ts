/**
 * This module remembers the recent activity of queues for their metrics. Its state is in memory, so
 * a new coordinator starts without any.
 */

import type { Clock } from "../../base/time/clock.ts";
import { JOB_ACTIVITY_MS } from "../../protocol/jobs/work.ts";
import type { WorkTable } from "./table/work_table.ts";

const SAMPLE_INTERVAL_MS = 30_000;

export interface Attempts {
  readonly completed: number;
  readonly failed: number;
  readonly suspended: number;
}

/** Counts the attempts that have ended within the last {@link JOB_ACTIVITY_MS}. */
export class RecentAttempts {
  /** The totals of each table at earlier times, oldest first. */
  private readonly samples = new WeakMap<WorkTable, (Attempts & { readonly atMs: number })[]>();

  /** Returns the recent attempts of a table. It must be called every few seconds. */
  measure(table: WorkTable, nowMs: number): Attempts {
    const { uncompleted, failedAttempts: failed } = table.totals;
    const completed = table.count("finished") - uncompleted;
    const samples = this.samples.getOrInsertComputed(table, () => []);
    while (samples.length > 0 && nowMs - samples[0].atMs > JOB_ACTIVITY_MS) samples.shift();
    if (nowMs - (samples.at(-1)?.atMs ?? -Infinity) >= SAMPLE_INTERVAL_MS) {
      samples.push({ atMs: nowMs, completed, failed, suspended: table.suspensionCount });
    }
    return {
      completed: Math.max(0, completed - samples[0].completed),
      failed: Math.max(0, failed - samples[0].failed),
      suspended: table.suspensionCount - samples[0].suspended,
    };
  }
}

/**
 * Remembers when each group was last asked for jobs. SQS clients never count as workers, and HTTP
 * clients and share consumers may not count between their requests.
 */
export class RecentRequests {
  private readonly timesMs = new Map<string, number>();
  private prunedMs = 0;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  record(group: string): void {
    const nowMs = this.clock.monotonicMs();
    this.timesMs.set(group, nowMs);
    if (nowMs - this.prunedMs < JOB_ACTIVITY_MS) return;
    this.prunedMs = nowMs;
    for (const name of this.timesMs.keys()) {
      if (this.sinceMs(name) === null) this.timesMs.delete(name);
    }
  }

  /** Returns the time since a group's last request, or null if it has had none recently. */
  sinceMs(group: string): number | null {
    const elapsedMs = this.clock.monotonicMs() - (this.timesMs.get(group) ?? -Infinity);
    return elapsedMs > JOB_ACTIVITY_MS ? null : elapsedMs;
  }
}
