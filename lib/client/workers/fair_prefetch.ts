/**
 * PURE. This module limits how many jobs a worker of a fair group fetches at a time. A new key's job
 * waits behind the prefetched ones, so a worker takes only as many as it starts in a short time.
 */

const PREFETCHED_WORK_MS = 25;
/** The weight of the newest measurement in the mean. */
const SMOOTHING = 1 / 4;

export class FairPrefetch {
  /** The mean time for which one job keeps the application from asking for more. */
  private meanBusyMs: number | null = null;
  private takenJobs = 0;
  private takenAtMs = 0;

  get maxWindow(): number {
    return Math.max(1, Math.floor(PREFETCHED_WORK_MS / (this.meanBusyMs ?? Infinity)));
  }

  recordTaken(count: number, nowMs: number): void {
    this.takenJobs += count;
    this.takenAtMs = nowMs;
  }

  /** The wait for the coordinator does not count, because prefetching is meant to hide it. */
  recordRequest(nowMs: number): void {
    if (this.takenJobs === 0) return;
    const busyMs = (nowMs - this.takenAtMs) / this.takenJobs;
    const meanMs = this.meanBusyMs ?? busyMs;
    this.meanBusyMs = meanMs + (busyMs - meanMs) * SMOOTHING;
    this.takenJobs = 0;
  }
}
