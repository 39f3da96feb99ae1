/**
 * This module keeps the requests that wait for a job to change. They exist only in the leader's
 * memory, so their callers repeat them after a failover.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { JobChanges } from "../table/changes.ts";
import type { StoredResult } from "./group_results.ts";

/** With `isCertain`, a waiter wakes whether or not the change concerns it. */
type Wake = (result: StoredResult | null, isCertain: boolean) => void;

export class JobWaiters {
  /** The waiters by share partition and offset. No inner map or set is empty. */
  private readonly waiters = new Map<number, Map<number, Set<Wake>>>();

  constructor(private readonly clock: Pick<Clock, "after">) {}

  /**
   * Resolves when a job may have changed, when `signal` aborts, or after `timeoutMs`. If the job
   * has finished, it resolves with the result, which the table may evict at once. Changes of the job
   * are ignored while `isPending` returns true.
   */
  wait(
    sharePartition: number,
    offset: number,
    timeoutMs: number,
    signal: AbortSignal,
    isPending: () => boolean = () => false,
  ): Promise<StoredResult | null> {
    return new Promise((resolve) => {
      const offsets = this.waiters.get(sharePartition) ?? new Map<number, Set<Wake>>();
      const ofJob = offsets.get(offset) ?? new Set<Wake>();
      const wake: Wake = (result, isCertain) => {
        if ((!isCertain && isPending()) || !ofJob.delete(wake)) return;
        if (ofJob.size === 0) offsets.delete(offset);
        if (offsets.size === 0) this.waiters.delete(sharePartition);
        timer.cancel();
        signal.removeEventListener("abort", giveUp);
        resolve(result);
      };
      const giveUp = () => wake(null, true);
      this.waiters.set(sharePartition, offsets.set(offset, ofJob.add(wake)));
      const timer = this.clock.after(timeoutMs, giveUp);
      signal.addEventListener("abort", giveUp, { once: true });
    });
  }

  onResult(result: StoredResult): void {
    const { sharePartition, offset, count } = result;
    this.notify(sharePartition, offset, offset + count, (wake) => wake(result, true));
  }

  onCommitted(changes: JobChanges): void {
    if (this.waiters.size === 0) return;
    for (const [sharePartition, list] of changes.sharePartitions) {
      for (const { from, to } of list) this.wake(sharePartition, from, to);
    }
  }

  /** Wakes all waiters of the share partitions that match. */
  wakeAll(matches: (sharePartition: number) => boolean = () => true): void {
    for (const sharePartition of [...this.waiters.keys()]) {
      if (matches(sharePartition)) {
        this.notify(sharePartition, 0, Infinity, (wake) => wake(null, true));
      }
    }
  }

  /** Wakes the waiters of the jobs in [from, to). */
  wake(sharePartition: number, from: number, to: number): void {
    this.notify(sharePartition, from, to, (wake) => wake(null, false));
  }

  private notify(
    sharePartition: number,
    from: number,
    to: number,
    call: (wake: Wake) => void,
  ): void {
    const offsets = this.waiters.get(sharePartition);
    if (offsets === undefined) return;
    const wakeJob = (offset: number) => offsets.get(offset)?.forEach(call);
    if (to - from <= offsets.size) {
      for (let offset = from; offset < to; offset += 1) wakeJob(offset);
    } else {
      for (const offset of [...offsets.keys()]) if (offset >= from && offset < to) wakeJob(offset);
    }
  }
}
