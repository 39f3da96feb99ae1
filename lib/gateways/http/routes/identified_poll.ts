/**
 * This module leases jobs for an HTTP worker that keeps one identity across its requests. The poll is
 * a single request to the coordinator, so that an idle coordinator can rest.
 *
 * The worker may be running other jobs, so this server never makes it leave its group. To end the
 * poll early, it sends a request with a higher sequence number. The client's numbers are doubled,
 * which leaves such a number between any two of them.
 */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { every } from "../../../base/async/periodic.ts";
import type { Delivery, WorkJob, WorkResponse } from "../../../protocol/mod.ts";
import type { ApiClient, Exchange } from "../exchange.ts";
import { abandonPoll, MIN_WAIT_MS, requireReceiver } from "./long_poll.ts";
import { identifiedWorkerId, parseJobName, sendWorkRequest } from "./work_requests.ts";

/** A server that is stopping gives its HTTP requests two seconds to finish. */
const CHECK_INTERVAL_MS = 500;
/** A request that is retried after a failover starts its wait again, and is ended this much late. */
const OVERDUE_MS = 2_000;

export interface WorkerIdentity {
  readonly worker: string;
  readonly sequence: number;
  /** The names of all jobs that the worker holds, if it reports them. */
  readonly held: readonly string[] | undefined;
}

export class IdentifiedPoll {
  readonly worker: string;
  private readonly sequence: number;
  private readonly leased: readonly Delivery[] | null;
  private ending: Promise<void> | null = null;

  /** `immediate` is the number of jobs that start at once, or null if all do. */
  constructor(
    private readonly client: ApiClient,
    private readonly exchange: Exchange,
    { worker, sequence, held }: WorkerIdentity,
    private readonly immediate: number | null,
    name: string | undefined,
  ) {
    this.worker = identifiedWorkerId(worker, name);
    this.sequence = 2 * sequence;
    // A client also holds jobs of other workers if it has polled without its identity before.
    this.leased = held?.map(parseJobName).filter((job) => job.worker === this.worker)
      .map(({ delivery }) => delivery) ?? null;
  }

  /**
   * Waits for up to `maxJobs` jobs. Rejects with `cancelled` if the client disconnects, and with
   * `fenced` if it had already sent a higher sequence number.
   */
  async take(maxJobs: number, waitMs: number): Promise<WorkResponse> {
    const response = await this.poll(maxJobs, waitMs);
    const [own, highest] = [this.sequence / 2, Math.floor(response.highestSequence / 2)];
    if (highest <= own) return response;
    // Any jobs are those of an earlier response, which the worker may be running.
    throw new TrilogError(
      "fenced",
      `Cannot take jobs with sequence ${own}: this worker has already sent sequence ${highest}. ` +
        "Choose a new worker id at each start, and a higher sequence in each request",
    );
  }

  private async poll(maxJobs: number, waitMs: number): Promise<WorkResponse> {
    const { client, exchange, worker, sequence, leased, immediate } = this;
    const { clock } = client;
    requireReceiver(exchange);
    const maxWaitMs = Math.max(MIN_WAIT_MS, waitMs);
    const overdueMs = clock.monotonicMs() + maxWaitMs + OVERDUE_MS;
    const endWait = () => this.endWait();
    const timer = every(clock, CHECK_INTERVAL_MS, () => {
      const isOver = exchange.isServerStopping() || clock.monotonicMs() >= overdueMs;
      if (isOver || exchange.isAbandoned()) endWait();
    });
    exchange.signal().addEventListener("abort", endWait);
    let jobs: readonly WorkJob[] = [];
    try {
      const work = { worker, sequence, maxJobs, immediate, leased, maxWaitMs };
      const response = await sendWorkRequest(client, exchange, work);
      jobs = response.jobs;
      requireReceiver(exchange);
      return response;
    } catch (thrown) {
      if (jobs.length > 0) await this.abandon(jobs);
      else if (toTrilogError(thrown).outcomeUnknown) endWait();
      throw thrown;
    } finally {
      timer.cancel();
      exchange.signal().removeEventListener("abort", endWait);
    }
  }

  /** The poll's request is not cancelled, because its response may hold jobs. */
  private endWait(): void {
    this.ending ??= this.abandon([]).then(() => void (this.ending = null));
  }

  private abandon(jobs: readonly WorkJob[]): Promise<void> {
    const work = { worker: this.worker, sequence: this.sequence + 1 };
    return abandonPoll(this.client, this.exchange, work, jobs);
  }
}
