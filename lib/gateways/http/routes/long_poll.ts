/**
 * This module leases jobs for an HTTP request without an identity, which the coordinator treats as a
 * separate worker. The poll ends when its connection closes, and jobs that the client cannot receive
 * are released without costing an attempt.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import type { WorkJob, WorkRequest, WorkResponse } from "../../../protocol/mod.ts";
import type { ApiClient, Exchange } from "../exchange.ts";
import { requestError } from "../message.ts";
import { newWorkerId, sendWorkRequest } from "./work_requests.ts";

/**
 * The longest wait of one request to the coordinator. A longer poll consists of several such
 * requests. They are short for two reasons. A request that is retried after a failover starts its
 * wait again. Also, a server that is stopping gives its HTTP requests only two seconds to finish.
 */
const ROUND_MS = 1_500;
/** The minimum wait, which lets the coordinator read jobs that already exist. */
export const MIN_WAIT_MS = 500;

export class LongPoll {
  readonly worker: string;
  private sequence = 0;

  /** `immediate` is the number of jobs that start at once, or null if all do. */
  constructor(
    private readonly client: ApiClient,
    private readonly exchange: Exchange,
    private readonly immediate: number | null = null,
    name?: string,
  ) {
    this.worker = newWorkerId(client, name);
  }

  /** Waits for up to `maxJobs` jobs. Rejects with `cancelled` if the client disconnects. */
  async take(maxJobs: number, waitMs: number): Promise<WorkResponse> {
    const signal = this.exchange.signal();
    const endMs = this.client.clock.monotonicMs() + Math.max(MIN_WAIT_MS, waitMs);
    requireReceiver(this.exchange);
    // If the client disconnects, the worker leaves its group. The request to the coordinator is not
    // cancelled, because its response may hold jobs that must be released.
    const leave = () => void this.leave([]);
    signal.addEventListener("abort", leave);
    let jobs: readonly WorkJob[] = [];
    try {
      for (;;) {
        const response = await this.request(maxJobs, endMs - this.client.clock.monotonicMs());
        jobs = response.jobs;
        requireReceiver(this.exchange);
        if (jobs.length > 0) return response;
        const isOver = this.client.clock.monotonicMs() >= endMs || this.exchange.isServerStopping();
        const mayGetJobs = maxJobs > 0 && (this.immediate !== 0 || response.mayPrefetch);
        if (!isOver && mayGetJobs) continue;
        // Leave the group, which would otherwise list this poll as a worker until its lease
        // expires.
        await this.leave([], this.exchange.remainingMs());
        return response;
      }
    } catch (thrown) {
      // The worker leaves only if it may hold jobs, because the request to leave would create the
      // group again if the group has just been deleted.
      if (jobs.length > 0) await this.leave(jobs);
      else if (!signal.aborted && toTrilogError(thrown).outcomeUnknown) leave();
      throw thrown;
    } finally {
      signal.removeEventListener("abort", leave);
    }
  }

  private request(maxJobs: number, waitMs: number): Promise<WorkResponse> {
    const { client, exchange, worker, immediate } = this;
    const maxWaitMs = Math.max(0, Math.min(ROUND_MS, Math.ceil(waitMs)));
    const remainingMs = () => Math.min(limits.responseMs, exchange.remainingMs());
    const work = { worker, sequence: ++this.sequence, maxJobs, immediate, leased: null, maxWaitMs };
    return sendWorkRequest(client, { ...exchange, remainingMs }, work);
  }

  /**
   * Releases jobs and leaves the group. The request has a new sequence number, which makes the
   * coordinator also release any jobs that it sent in a lost response.
   */
  private leave(jobs: readonly WorkJob[], deadlineMs?: number): Promise<void> {
    const work = { worker: this.worker, sequence: ++this.sequence };
    return abandonPoll(this.client, this.exchange, work, jobs, deadlineMs);
  }
}

/** Throws unless the client is still connected and still allowed to receive jobs. */
export function requireReceiver(exchange: Exchange): void {
  if (exchange.isAbandoned()) throw requestError("cancelled", "the client has disconnected");
  exchange.reauthorize();
}

/**
 * Ends a poll with a request of a higher sequence number, and releases the jobs that its client will
 * not receive. It never rejects. If the request fails, the jobs return when their lease expires.
 */
export async function abandonPoll(
  client: ApiClient,
  pollExchange: Exchange,
  work: Pick<WorkRequest, "worker" | "sequence">,
  jobs: readonly WorkJob[],
  deadlineMs: number = limits.responseMs,
): Promise<void> {
  const results = jobs.map(({ sharePartition, offset, delivery }) => {
    const release = { outcome: "release", delayMs: null, error: null } as const;
    return { sharePartition, offset, delivery, ...release };
  });
  const exchange: Exchange = {
    ...pollExchange,
    // Jobs are released with the permissions of the client token, because the caller may have
    // lost its own since it received them. A request without jobs uses the caller's permissions,
    // so that a refused caller cannot create the group.
    principal: jobs.length > 0 ? { kind: "client" } : pollExchange.principal,
    signal: () => new AbortController().signal,
    isAbandoned: () => false,
    remainingMs: () => Math.min(deadlineMs, limits.responseMs),
  };
  await sendWorkRequest(client, exchange, { ...work, results }).catch(
    ignoreBecause("the jobs return when their lease expires"),
  );
}
