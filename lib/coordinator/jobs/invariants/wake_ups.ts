/**
 * This module checks that a coordinator will not sleep through anything for which a worker waits. It
 * does not use the methods from which the timer is set, so it also finds their omissions.
 */

import { assert } from "../../../base/assert.ts";
import { RELAXED_CHECK_MS, TIMER_ERROR_MS } from "../check_timer.ts";
import type { PartitionJobs } from "../dispatch/partition_jobs.ts";
import type { Workers } from "../dispatch/workers.ts";
import type { PendingRequest } from "../requests/request_queues.ts";

export interface WakeUpState {
  readonly nowMs: number;
  readonly logTimeMs: number;
  readonly checkDueMs: number;
  readonly workers: Workers;
  readonly requests: readonly PendingRequest[];
  readonly partitions: readonly PartitionJobs[];
}

export function checkWakeUps(state: WakeUpState): void {
  const { nowMs, logTimeMs, checkDueMs, workers, requests, partitions } = state;
  const wakesWithin = (delayMs: number) =>
    checkDueMs - nowMs <= Math.max(0, delayMs) + RELAXED_CHECK_MS + TIMER_ERROR_MS;
  for (const { deadlineMs } of requests) {
    assert(wakesWithin(deadlineMs - nowMs), "the coordinator wakes when a request times out");
  }
  for (const { worker, leaseMs } of [...workers.all()].flatMap(({ jobs }) => [...jobs])) {
    const leftMs = worker.lastContactMs + leaseMs - nowMs;
    assert(wakesWithin(leftMs), "the coordinator wakes when a lease expires");
  }
  for (const { scan, sharePartition: { table } } of partitions) {
    assert(wakesWithin(table.earliestMs() - logTimeMs), "the coordinator wakes when a job is due");
    assert(scan.isWaiting || wakesWithin(0), "the coordinator wakes to continue a scan");
  }
}
