/**
 * This module implements the worker, which processes the messages of topics as jobs. Each job is
 * completed, retried or rejected individually. Any number of workers can share the jobs of a group,
 * regardless of the number of partitions.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { ClusterRestoredError, pinnedOf } from "../connection/succession.ts";
import type { Job } from "./job.ts";
import { UnreportedOutcomeError } from "./job_errors.ts";
import { JobPrefetcher } from "./job_prefetcher.ts";
import { integerOption } from "../options.ts";
import { printWarning } from "../system_stderr.ts";
import type { SlotTurns } from "./slot_turns.ts";
import type { WorkAccess, WorkOptions } from "./work_options.ts";

/**
 * Processes the jobs of a work group. Use `client.work` to create it. The worker joins its group
 * when you request the first job.
 */
export class Worker implements AsyncIterable<Job> {
  private prefetcher: JobPrefetcher;
  private readonly newPrefetcher: () => JobPrefetcher;
  /** The preparation of the cluster that the worker has followed last. */
  private preparing: Promise<void> | null = null;
  private isStopped = false;
  private readonly warn: (line: string) => void;

  /**
   * In a restored cluster, the worker requests no jobs until `prepareAgain` has resolved.
   *
   * @internal
   */
  constructor(
    private readonly access: WorkAccess,
    topics: readonly string[],
    options: WorkOptions,
    onConnected?: () => void,
    private readonly prepareAgain?: () => Promise<void>,
    onUnseenDeath?: (error: Error, job: Job) => void,
    turns?: SlotTurns,
  ) {
    this.newPrefetcher = () =>
      new JobPrefetcher(pinnedOf(access), topics, options, onConnected, onUnseenDeath, turns);
    this.prefetcher = this.newPrefetcher();
    this.warn = access.warn ?? printWarning;
  }

  /**
   * Returns the next job, or null if the worker was stopped. To process jobs concurrently, call it
   * again before the previous job is finished. Rejects if the worker has failed permanently.
   */
  next(): Promise<Job | null> {
    return this.prefetcher.next(1).then(
      (jobs) => jobs[0] ?? null,
      async (thrown) => await this.followRestore(thrown) ? await this.next() : null,
    );
  }

  /**
   * Returns up to `maximum` jobs as soon as at least one is available. Returns an empty list if the
   * worker was stopped.
   */
  async nextBatch(maximum: number): Promise<Job[]> {
    try {
      return await this.prefetcher.next(integerOption("maximum", maximum, 1));
    } catch (thrown) {
      return await this.followRestore(thrown) ? await this.nextBatch(maximum) : [];
    }
  }

  /**
   * Joins the group again as a new worker, and returns false if this one was stopped. The jobs of the
   * lost cluster stay with their prefetcher, which has aborted them and can report nothing.
   */
  private async followRestore(thrown: unknown): Promise<boolean> {
    if (!(thrown instanceof ClusterRestoredError)) throw thrown;
    const rejoin = async () => {
      await this.prepareAgain?.();
      if (!this.isStopped) this.prefetcher = this.newPrefetcher();
      this.preparing = null;
    };
    if (this.prefetcher.hasFailed && !this.isStopped) this.preparing ??= rejoin();
    await this.preparing;
    return !this.isStopped;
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
        job.reportMovedOn().catch(ignoreBecause("the worker handles a failed report"));
        last = null;
      }
    } finally {
      // An iterator cannot tell `break` from an exception.
      last?.reportAbandoned().catch(ignoreBecause("the worker handles a failed report"));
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
    const stopped = this.stopFetching();
    this.access.earlyStops?.add(stopped);
    return stopped;
  }

  /**
   * Like {@link stop}, for a processor, whose own stop delays the closing of the client.
   *
   * @internal
   */
  stopFetching(): Promise<void> {
    this.isStopped = true;
    return this.prefetcher.stop();
  }
}
