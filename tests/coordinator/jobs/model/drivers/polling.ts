/**
 * This module implements the worker of entry points without a client of ours. It takes a batch,
 * runs its jobs concurrently, and renews their leases until it has reported every outcome.
 */

import { type Clock, sleep } from "../../../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../../../lib/base/errors.ts";
import { withTimeout } from "../../../../../lib/base/async/retry.ts";
import type { Outcome } from "../model/history.ts";
import type { Delivery, Handler, WorkerOptions } from "./driver.ts";

export interface LeasedJob extends Pick<Delivery, "body" | "address" | "attempt" | "progress"> {
  readonly leaseMs: number;
  /** Resolves with the new length of the lease, or null if the lease has ended. */
  renew(): Promise<number | null>;
  report(outcome: Outcome): ReturnType<Delivery["report"]>;
}

/** The long-poll time. A stopping worker waits for its last poll. */
export const POLL_MS = 2_000;
export const RETRY_MS = 100;

/** A request that takes this long may have let its lease expire. */
const SLOW_MS = 500;

/** Rejects if a response takes too long, because a server without power closes no connection. */
export function inTime<T>(clock: Clock, response: Promise<T>, waitMs = 0): Promise<T> {
  const late = () => new TrilogError("unavailable", "Cannot complete the request: it timed out");
  return withTimeout(clock, waitMs + 1_000, response, late);
}

export async function poll(
  clock: Clock,
  { concurrency, stop }: WorkerOptions,
  handle: Handler,
  take: (max: number) => Promise<readonly LeasedJob[]>,
): Promise<void> {
  while (!stop.aborted) {
    const jobs = await take(concurrency);
    await Promise.all(jobs.map((job) => run(clock, job, handle)));
  }
}

async function run(clock: Clock, job: LeasedJob, handle: Handler): Promise<void> {
  const lost = new AbortController();
  let isRunning = true;
  let isDoubtful = false;
  const watched = async <T>(request: Promise<T>): Promise<T | null> => {
    const timer = clock.after(SLOW_MS, () => isDoubtful = true);
    try {
      return await request;
    } catch {
      isDoubtful = true;
      return null;
    } finally {
      timer.cancel();
    }
  };
  const keepLease = async () => {
    for (let leaseMs: number | null = job.leaseMs; leaseMs !== null;) {
      await sleep(clock, leaseMs / 3);
      if (!isRunning) return;
      leaseMs = await watched(job.renew());
    }
    if (isRunning) lost.abort();
  };
  void keepLease();
  const report = async (outcome: Outcome) => {
    isRunning = false;
    const receipt = await watched(job.report(outcome));
    return receipt === "refused" ? receipt : isDoubtful ? "doubtful" : "accepted";
  };
  await handle({ ...job, signal: lost.signal, report });
}
