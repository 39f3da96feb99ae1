/** This module decides from the durations of its syncs whether a disk is too slow for a leader. */

import { limits } from "../../base/limits.ts";
import { LATENCY_BOUNDS_SECONDS } from "../../base/metrics.ts";
import type { SyncTimes } from "../storage/timed_disk.ts";
import { LastingFault } from "./lasting_fault.ts";

const FIRST_SLOW_BUCKET = LATENCY_BOUNDS_SECONDS.findIndex((bound) =>
  bound * 1_000 > limits.slowSyncMs
);
/** A server that leads nothing may have nothing to sync, and must be able to recover anyway. */
const MAX_IDLE_CHECKS = 10;

export class SlowDisk {
  readonly fault = new LastingFault();
  private last = { fast: 0, slow: 0, isRunning: false };
  private idleChecks = 0;

  constructor(private readonly syncTimes: SyncTimes) {}

  get isSlow(): boolean {
    return this.fault.isActive;
  }

  /** One fast sync clears the disk for this check, because a busy disk has slow syncs too. */
  check(): void {
    const { counts, running } = this.syncTimes;
    const { last } = this;
    const now = this.last = {
      fast: sum(counts.slice(0, FIRST_SLOW_BUCKET)),
      slow: sum(counts.slice(FIRST_SLOW_BUCKET)),
      isRunning: running > 0,
    };
    const wasFast = now.fast > last.fast;
    const wasSlow = now.slow > last.slow || (now.isRunning && last.isRunning);
    this.idleChecks = wasFast || wasSlow ? 0 : this.idleChecks + 1;
    if (this.idleChecks === 0) this.fault.observe(!wasFast);
    else if (this.idleChecks > MAX_IDLE_CHECKS) this.fault.observe(false);
  }
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
