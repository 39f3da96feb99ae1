/** This module times the leases of a worker that has `abortWhenCutOff` on the worker's own clock. */

import type { Delivery } from "../../protocol/mod.ts";

export class LeaseDeadlines {
  private readonly leases = new WeakMap<Delivery, { sinceMs: number; leaseMs: number }>();

  /** Records a delivery or a renewal. Responses may arrive out of order. */
  confirm(jobs: readonly Delivery[], sinceMs: number, leaseMs: number): void {
    const lease = { sinceMs, leaseMs };
    for (const job of jobs) {
      if (sinceMs >= (this.leases.get(job)?.sinceMs ?? -Infinity)) this.leases.set(job, lease);
    }
  }

  /** Returns those of `jobs` whose leases have run out since the last call. */
  takeExpired(jobs: Iterable<Delivery>, nowMs: number): Delivery[] {
    const expired = [...jobs].filter((job) => {
      const lease = this.leases.get(job);
      return lease !== undefined && nowMs >= lease.sinceMs + lease.leaseMs;
    });
    for (const job of expired) this.leases.delete(job);
    return expired;
  }
}
