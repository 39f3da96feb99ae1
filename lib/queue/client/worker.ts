/**
 * Works on the messages of topics one by one: each is a job that is finished, tried again or given up
 * by itself. Any number of workers share the jobs of a group, whatever the number of partitions.
 */

import type { Job } from "./job.ts";
import { JobSupply } from "./job_supply.ts";
import { wholeOption } from "./options.ts";
import type { WorkAccess, WorkOptions } from "./work_options.ts";

/**
 * Works on jobs of a group. Made by `client.work`; the first job that is asked for makes it one of the
 * group's workers.
 */
export class Worker implements AsyncIterable<Job> {
  private readonly supply: JobSupply;

  /** @internal */
  constructor(access: WorkAccess, topics: readonly string[], options: WorkOptions) {
    this.supply = new JobSupply(access, topics, options);
  }

  /**
   * The next job; null when the worker was stopped. May be called again before the last one is
   * finished, by as many callers as there is work to be done at the same time. Rejects when the
   * worker cannot go on.
   */
  async next(): Promise<Job | null> {
    const [job = null] = await this.supply.next(1);
    return job;
  }

  /** The same for up to `most` jobs: it waits for one only. None when the worker was stopped. */
  async nextBatch(most: number): Promise<Job[]> {
    return await this.supply.next(wholeOption("most", most, 1));
  }

  /** Whether the group has answered: the first worker of a cluster waits until its home is made. */
  get isConnected(): boolean {
    return this.supply.isConnected;
  }

  /** Job by job: each is done when the next one is asked for. To leave the loop stops the worker. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Job, void, undefined> {
    let last: Job | null = null;
    try {
      for (let job = await this.next(); job !== null; job = await this.next()) {
        last = job;
        yield job;
        job.done().catch(() => {});
        last = null;
      }
    } finally {
      // The loop was left in the middle of a job, by `break` or an error.
      last?.release().catch(() => {});
      await this.stop();
    }
  }

  /**
   * Hands out nothing more, reports pending outcomes, and gives back what was not begun. Jobs that were
   * begun stay this worker's until it says what became of them.
   */
  stop(): Promise<void> {
    return this.supply.stop();
  }
}
