/**
 * This module implements the worker, which processes the messages of topics as jobs. Each job is
 * completed, retried or rejected individually. Any number of workers can share the jobs of a group,
 * regardless of the number of partitions.
 */

import type { Job } from "./job.ts";
import { UnreportedOutcomeError } from "./job_errors.ts";
import { JobPrefetcher } from "./job_prefetcher.ts";
import { integerOption } from "../options.ts";
import { printWarning } from "../system_stderr.ts";
import type { WorkAccess, WorkOptions } from "./work_options.ts";

/**
 * Processes the jobs of a work group. Use `client.work` to create it. The worker joins its group
 * when you request the first job.
 */
export class Worker implements AsyncIterable<Job> {
  private readonly prefetcher: JobPrefetcher;
  private readonly warn: (line: string) => void;

  /** @internal */
  constructor(
    access: WorkAccess,
    topics: readonly string[],
    options: WorkOptions,
    onConnected?: () => void,
  ) {
    this.prefetcher = new JobPrefetcher(access, topics, options, onConnected);
    this.warn = access.warn ?? printWarning;
  }

  /**
   * Returns the next job, or null if the worker was stopped. To process jobs concurrently, call it
   * again before the previous job is finished. Rejects if the worker has failed permanently.
   */
  async next(): Promise<Job | null> {
    const [job = null] = await this.prefetcher.next(1);
    return job;
  }

  /**
   * Returns up to `maximum` jobs as soon as at least one is available. Returns an empty list if the
   * worker was stopped.
   */
  async nextBatch(maximum: number): Promise<Job[]> {
    return await this.prefetcher.next(integerOption("most", maximum, 1));
  }

  /**
   * Whether the group's coordinator has responded. The first worker of a cluster has to wait until
   * the coordinator partitions are created.
   */
  get isConnected(): boolean {
    return this.prefetcher.isConnected;
  }

  /**
   * Iterates over jobs. In such a loop, a job is done when you request the next one. If you leave
   * the loop early, by `break`, `return` or an exception, the worker stops. It returns the
   * current job to its group without counting the attempt. The job is normally available again at
   * once. However, if any worker has already left its loop during that job or let the job's lease
   * expire, the group redelivers the job only after its retry delay. Use `client.process` instead
   * if an exception should be stored with the job and count as a failed attempt.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Job, void, undefined> {
    let last: Job | null = null;
    try {
      for (let job = await this.next(); job !== null; job = await this.next()) {
        last = job;
        yield job;
        job.reportMovedOn().catch(() => {});
        last = null;
      }
    } finally {
      // An iterator cannot tell `break` from an exception.
      last?.reportAbandoned().catch(() => {});
      await this.stop();
      this.announceUnreported();
    }
  }

  /**
   * Passes on the jobs whose outcomes a stop has failed to report. By default it prints a line for each.
   *
   * @internal
   */
  announceUnreported(
    announce: (error: Error, job: Job) => void = (error) => this.warn(error.message),
  ): void {
    for (const job of this.prefetcher.takeUnreported()) {
      announce(new UnreportedOutcomeError(job.address), job);
    }
  }

  /**
   * Stops delivering jobs, reports pending outcomes, and releases the jobs that were not started.
   * The worker keeps the leases of the jobs that you have already received until you report their
   * outcomes.
   */
  stop(): Promise<void> {
    return this.prefetcher.stop();
  }
}
