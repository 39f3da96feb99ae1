/**
 * PURE. This module tracks the running jobs that have been cancelled, until their workers learn of
 * the cancellation. The replicated tables of job states show such jobs as finished, but they still
 * count towards the concurrency limit.
 */

import type { Delivery } from "../../../protocol/work.ts";

export class CancelledRuns {
  /** For each group and delivery, the time at which the job's lease would have expired. */
  private readonly groups = new Map<string, Map<string, number>>();

  count(group: string): number {
    return this.groups.get(group)?.size ?? 0;
  }

  add(group: string, job: Delivery, expiresMs: number): void {
    const runs = this.groups.get(group) ?? new Map<string, number>();
    this.groups.set(group, runs.set(keyOf(job), expiresMs));
  }

  /** Removes jobs that their worker no longer runs. Returns whether any was tracked. */
  remove(group: string, jobs: readonly Delivery[]): boolean {
    const runs = this.groups.get(group);
    if (runs === undefined) return false;
    const removed = jobs.filter((job) => runs.delete(keyOf(job)));
    if (runs.size === 0) this.forget(group);
    return removed.length > 0;
  }

  /** Removes the jobs whose leases have expired. Returns whether there were any. */
  expire(nowMs: number): boolean {
    let hasExpired = false;
    for (const [group, runs] of this.groups) {
      for (const [key, expiresMs] of runs) if (expiresMs <= nowMs) hasExpired = runs.delete(key);
      if (runs.size === 0) this.forget(group);
    }
    return hasExpired;
  }

  forget(group: string): void {
    this.groups.delete(group);
  }
}

function keyOf({ sharePartition, offset, delivery }: Delivery): string {
  return `${sharePartition}/${offset}/${delivery}`;
}
