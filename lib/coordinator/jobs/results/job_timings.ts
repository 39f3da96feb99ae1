/**
 * PURE. This module computes percentiles of the times for which the recent jobs of each group have
 * waited and run. The samples exist only in the leader's memory.
 */

import type { Percentiles } from "../../../protocol/jobs/job_results.ts";

const MAX_SAMPLES = 1_000;

class Samples {
  /** A ring buffer. Once it is full, the oldest sample is at `next`. */
  private readonly values: number[] = [];
  private next = 0;
  private cached: Percentiles | null = null;

  add(durationMs: number): void {
    this.values[this.next] = Math.max(0, Math.round(durationMs));
    this.next = (this.next + 1) % MAX_SAMPLES;
    this.cached = null;
  }

  /** Returns the percentiles by the nearest-rank method, or null without samples. */
  percentiles(): Percentiles | null {
    if (this.cached !== null || this.values.length === 0) return this.cached;
    const sorted = Float64Array.from(this.values).sort();
    const at = (percent: number) => sorted[Math.ceil(sorted.length * percent / 100) - 1];
    return this.cached = { samples: sorted.length, p50: at(50), p95: at(95), p99: at(99) };
  }
}

export interface GroupTimings {
  /** The times from when a job became ready until its delivery. */
  readonly waiting: Samples;
  /** The durations of the attempts that completed a job. */
  readonly running: Samples;
}

export class JobTimings {
  private readonly groups = new Map<string, GroupTimings>();

  of(group: string): GroupTimings {
    let timings = this.groups.get(group);
    if (timings === undefined) {
      this.groups.set(group, timings = { waiting: new Samples(), running: new Samples() });
    }
    return timings;
  }

  forget(group: string): void {
    this.groups.delete(group);
  }
}
