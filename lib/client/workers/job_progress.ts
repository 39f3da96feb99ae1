/** PURE. This module decides when a worker sends the progress of its jobs. */

import type { Delivery, WorkRequest } from "../../protocol/mod.ts";

const MIN_INTERVAL_MS = 250;
/** Progress exists only in the coordinator's memory, so a new coordinator must receive it again. */
const RESEND_INTERVAL_MS = 2_000;
/** With values of up to 1 KiB each, this many fit into a frame beside the list of leases. */
const MAX_PER_REQUEST = 500;

export class JobProgress {
  /** The JSON text of each job's latest progress. */
  private readonly latest = new Map<Delivery, string>();
  private readonly unsent = new Set<Delivery>();
  private sentMs = -Infinity;
  private resentMs = 0;

  set(job: Delivery, value: string): void {
    if (this.latest.get(job) === value) return;
    this.latest.set(job, value);
    this.unsent.add(job);
  }

  remove(job: Delivery): void {
    if (this.latest.size > 0 && this.latest.delete(job)) this.unsent.delete(job);
  }

  /** Returns the progress to send now, or null if there is none. */
  take(nowMs: number): WorkRequest["progress"] {
    if (nowMs - this.sentMs < MIN_INTERVAL_MS) return null;
    if (nowMs - this.resentMs >= RESEND_INTERVAL_MS) {
      this.resentMs = nowMs;
      for (const job of this.latest.keys()) this.unsent.add(job);
    }
    const progress = [];
    for (const job of this.unsent) {
      if (progress.length === MAX_PER_REQUEST) break;
      const { sharePartition, offset, delivery } = job;
      progress.push({ sharePartition, offset, delivery, value: this.latest.get(job)! });
      this.unsent.delete(job);
    }
    if (progress.length === 0) return null;
    this.sentMs = nowMs;
    return progress;
  }
}
