/** This module holds the requests of workers from their arrival until their response. */

import { TrilogError } from "../../../base/errors.ts";
import type { WorkRequest, WorkResponse } from "../../../protocol/jobs/work.ts";
import type { Worker, Workers } from "../dispatch/workers.ts";
import type { JobRequest } from "../dispatch/round.ts";
import type { Collaborator } from "../life_cycle.ts";
import {
  RELAXED_CHECK_MS,
  sharedTimeBefore,
  SWEEP_INTERVAL_MS,
  TIMER_ERROR_MS,
} from "../check_timer.ts";

export interface PendingRequest extends JobRequest {
  /** A key that is equal for requests that the same jobs could satisfy. */
  readonly matchKey: string;
  deadlineMs: number;
  /** Whether the request ends without jobs. */
  isDismissed?: boolean;
  readonly isCancelled: () => boolean;
  readonly resolve: (response: WorkResponse) => void;
  readonly reject: (reason: unknown) => void;
}

const LONG_WAIT_MS = 10_000;

/**
 * Long waits end a little early, at common times, so that those of many idle queues share a wake-up.
 * The client library repeats its polls, so no user sees when they end.
 */
export function deadlineOf({ maxWaitMs }: WorkRequest, worker: Worker, nowMs: number): number {
  if (maxWaitMs < LONG_WAIT_MS) return nowMs + maxWaitMs;
  const stepMs = worker.isLibrary ? SWEEP_INTERVAL_MS : RELAXED_CHECK_MS;
  return sharedTimeBefore(nowMs + maxWaitMs, stepMs) - TIMER_ERROR_MS;
}

export class RequestQueues implements Collaborator {
  /** The requests that no round has processed yet. */
  readonly newRequests: PendingRequest[] = [];
  waitingRequests: PendingRequest[] = [];
  /** For each group, the last request that has received jobs. A sweep frees their messages. */
  private readonly lastServed = new Map<string, { pending: PendingRequest; atMs: number }>();

  constructor(
    private readonly options: {
      readonly workers: Workers;
      readonly nowMs: () => number;
      readonly schedule: () => void;
    },
  ) {}

  /** Removes the waiting requests that match, and returns them. Both parts keep their order. */
  takeWaiting(matches: (pending: PendingRequest) => boolean): PendingRequest[] {
    const taken = this.waitingRequests.filter(matches);
    if (taken.length > 0) {
      this.waitingRequests = this.waitingRequests.filter((pending) => !matches(pending));
    }
    return taken;
  }

  remove(pending: PendingRequest): void {
    for (const queue of [this.newRequests, this.waitingRequests]) {
      const at = queue.indexOf(pending);
      if (at >= 0) queue.splice(at, 1);
    }
  }

  /** Returns the requests that wait for jobs of a group and have none yet, oldest first. */
  openPollsOf(group: string): PendingRequest[] {
    const isOpen = ({ request, worker, jobs, isDismissed, isCancelled }: PendingRequest) =>
      request.group === group && request.maxJobs > 0 && jobs.length === 0 && !isDismissed &&
      !worker.hasLeft && !worker.hasSuperseded(request) && !isCancelled();
    return [...this.waitingRequests.filter(isOpen), ...this.newRequests.filter(isOpen)];
  }

  recordServed(pending: PendingRequest, atMs: number): void {
    this.lastServed.set(pending.request.group, { pending, atMs });
  }

  /** Returns the last request of a group that has received jobs since `sinceMs`, or is about to. */
  lastServedOf(group: string, sinceMs: number): PendingRequest | null {
    const last = this.lastServed.get(group);
    return this.waitingRequests.findLast(({ request, jobs }) =>
      request.group === group && jobs.length > 0
    ) ?? (last !== undefined && last.atMs >= sinceMs ? last.pending : null);
  }

  stop(reason: TrilogError): void {
    for (const queue of [this.newRequests, this.waitingRequests]) {
      for (const { reject } of queue.splice(0)) reject(reason);
    }
  }

  /** Ends the waits of the cancelled requests, such as those whose permission has been revoked. */
  endCancelledRequests(): void {
    const cancelled = this.waitingRequests.filter(({ isCancelled }) => isCancelled());
    for (const pending of cancelled) pending.deadlineMs = 0;
    if (cancelled.length > 0) this.options.schedule();
  }

  /**
   * Returns the live workers of a group, with the jobs that they hold. An idle worker may wait for
   * jobs for longer than a lease, and is live for as long as it waits.
   */
  workersOf(group: string): readonly Worker[] {
    const live = new Map(this.options.workers.of(group).map((worker) => [worker.id, worker]));
    for (const { worker, isCancelled } of this.waitingRequests) {
      if (worker.group !== group || live.has(worker.id) || worker.hasLeft) continue;
      if (!isCancelled()) live.set(worker.id, worker);
    }
    return [...live.values()];
  }

  /** Finds a worker that was removed because its request has waited for longer than a lease. */
  waitingWorker(key: string): Worker | undefined {
    return this.waitingRequests.find(({ worker }) => worker.key === key && !worker.hasLeft)?.worker;
  }

  /**
   * Ends the waiting requests of a worker that may be dead or blocked. They would otherwise receive
   * the jobs that it has just lost. A worker that can start jobs sends a new request.
   */
  dismissRequestsOf({ key }: Worker): void {
    for (const pending of this.waitingRequests) {
      if (pending.worker.key === key) dismiss(pending);
    }
  }

  check(isSweep: boolean): boolean {
    const nowMs = this.options.nowMs();
    for (const [group, { atMs }] of isSweep ? this.lastServed : []) {
      if (nowMs - atMs > RELAXED_CHECK_MS) this.lastServed.delete(group);
    }
    const timedOut = this.waitingRequests.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    for (const pending of timedOut) pending.deadlineMs = 0;
    return timedOut.length > 0;
  }

  /** A request whose deadline is 0 needs no check, because a round is about to end it. */
  dueInMs(nowMs: number): number {
    let dueMs = Infinity;
    for (const { deadlineMs } of this.waitingRequests) dueMs = Math.min(dueMs, deadlineMs || dueMs);
    return dueMs + TIMER_ERROR_MS - nowMs;
  }
}

export function dismiss(pending: PendingRequest): void {
  pending.isDismissed = true;
  pending.deadlineMs = 0;
}
