/**
 * This module runs a handler function for the jobs of a work group (`client.process`). The result
 * of the handler decides the outcome of each job.
 */

import { afterLongDelay, type Clock, type Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Job } from "./job.ts";
import { PermanentError } from "./job_errors.ts";
import { RELEASE_UNSTARTED_AFTER_MS } from "./job_prefetcher.ts";
import { integerOption, numberOption, requireKnownOptions } from "./options.ts";
import type { WorkAccess, WorkOptions } from "./work_options.ts";
import { Worker } from "./worker.ts";

/** The options of `client.process`. */
export interface ProcessOptions extends WorkOptions {
  /** The number of jobs that this worker runs at a time, up to 10,000. Defaults to 1. */
  readonly concurrency?: number;
}

/** The options for stopping a {@link JobProcessor}. */
export interface StopProcessingOptions {
  /**
   * How long running handlers may continue, in milliseconds. Defaults to 30,000. With `Infinity`
   * they may take any time.
   */
  readonly graceMs?: number;
}

/**
 * Processes one job. The job is done when the handler returns, or when its promise resolves. If it
 * throws, the attempt has failed and the job is retried. A {@link PermanentError} rejects the job.
 */
export type JobHandler = (job: Job) => unknown;

const OPTION_NAMES: readonly (keyof ProcessOptions)[] = [
  "group",
  "concurrency",
  "retries",
  "backoffMs",
  "longestBackoffMs",
  "leaseMs",
  "deadLetters",
  "ordered",
  "prefetch",
  "name",
];
export const MAX_CONCURRENCY = 10_000;
const DEFAULT_GRACE_MS = 30_000;
/**
 * After a timeout, a handler has this long to react to its signal. After this time the worker
 * starts another job in the handler's place, because handlers that hang would otherwise block the
 * worker permanently.
 */
const TIMEOUT_GRACE_MS = 1_000;

/** Throws `invalid_argument` for unknown options, and explains the two most common mistakes. */
function requireProcessOptions(options: ProcessOptions): void {
  if (typeof options !== "object" || options === null) {
    const reason = "the options are missing. Call process(topic, { group }, handler)";
    throw new TrilogError("invalid_argument", `Cannot process jobs: ${reason}`);
  }
  const setting = ["timeoutMs", "rate", "keepDeadMs"].find((name) => name in options);
  if (setting !== undefined) {
    const reason =
      `it is a setting of the group. Call client.jobs(group).configure({ ${setting} })`;
    throw new TrilogError("invalid_argument", `Cannot use option ${setting}: ${reason}`);
  }
  requireKnownOptions(options, OPTION_NAMES);
}

/** A worker that runs a handler for each job. Use `client.process` to create it. */
export class JobProcessor {
  /**
   * Resolves when the worker has stopped. Rejects if it has failed permanently, for example because
   * a topic does not exist or the user lacks a permission. Errors of the handler never reject it.
   */
  readonly finished: Promise<void>;
  private readonly worker: Worker;
  private readonly clock: Clock;
  /** The jobs whose handlers are running, each with a function that ends the wait for it. */
  private readonly running = new Map<Job, () => void>();

  /** @internal */
  constructor(
    access: WorkAccess,
    topics: readonly string[],
    options: ProcessOptions,
    private readonly handler: JobHandler,
  ) {
    requireProcessOptions(options);
    const concurrency = integerOption("concurrency", options.concurrency ?? 1, 1);
    if (concurrency > MAX_CONCURRENCY) {
      const reason = `${concurrency} is more than ${MAX_CONCURRENCY}. Start more workers instead`;
      throw new TrilogError("invalid_argument", `Cannot use option concurrency: ${reason}`);
    }
    if (typeof handler !== "function") {
      const message = "Cannot process jobs: the handler is not a function";
      throw new TrilogError("invalid_argument", message);
    }
    this.clock = access.clock;
    this.worker = new Worker(access, topics, options);
    this.finished = this.run(concurrency);
  }

  /**
   * Stops the worker. It releases prefetched jobs at once, and waits up to `graceMs` for running
   * handlers. It then aborts their signals and releases their jobs, which does not count as a
   * failed attempt. Resolves when all outcomes have been reported. A later call can shorten the
   * wait.
   */
  async stop({ graceMs = DEFAULT_GRACE_MS }: StopProcessingOptions = {}): Promise<void> {
    const delayMs = numberOption("graceMs", graceMs, 0);
    const timer = afterLongDelay(this.clock, delayMs, () => this.releaseRunning());
    void this.worker.stop();
    await this.finished.catch(() => {});
    timer.cancel();
  }

  /**
   * Runs `concurrency` loops in parallel, and reports the last outcomes when all loops have ended.
   */
  private async run(concurrency: number): Promise<void> {
    const loops = await Promise.allSettled(Array.from({ length: concurrency }, () => this.loop()));
    await this.worker.stop();
    for (const loop of loops) if (loop.status === "rejected") throw loop.reason;
  }

  /** Handles one job after another until the worker is stopped. */
  private async loop(): Promise<void> {
    for (let job = await this.worker.next(); job !== null; job = await this.worker.next()) {
      await this.runHandler(job);
    }
  }

  /** Resolves when the handler has ended, or when the worker no longer waits for it. */
  private runHandler(job: Job): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | null = null;
      const endWait = () => {
        timer?.cancel();
        this.running.delete(job);
        resolve();
      };
      this.running.set(job, endWait);
      job.onTimeout = () => timer = this.clock.after(TIMEOUT_GRACE_MS, endWait);
      void this.handle(job).then(endWait);
    });
  }

  /**
   * Runs the handler and reports the outcome. It does not wait for the coordinator to confirm the
   * outcome. If an outcome cannot be reported, the job is delivered again when its lease expires.
   */
  private async handle(job: Job): Promise<void> {
    // Jobs that arrive together start in one turn, so their handlers' times would add up.
    let waitEndMs: number | null = null;
    for (let turn; this.running.size > 1 && (turn = this.clock.yieldIfBusy?.());) {
      job.timeout?.cancel();
      waitEndMs ??= this.clock.monotonicMs() + RELEASE_UNSTARTED_AFTER_MS;
      await turn;
      // The coordinator counts the timeout from the delivery, and allows only for a short wait.
      const isLate = job.timeout !== null && this.clock.monotonicMs() >= waitEndMs;
      if (isLate || job.isAborted) return void job.release().catch(() => {});
    }
    if (waitEndMs !== null) job.timeout?.restart();
    let reported: Promise<void>;
    try {
      await this.handler(job);
      reported = job.reportMovedOn();
    } catch (thrown) {
      const error = thrown ?? `The handler threw ${thrown}`;
      reported = error instanceof PermanentError ? job.reject({ error }) : job.retry({ error });
    }
    reported.catch(() => {});
  }

  /** Releases and aborts the jobs whose handlers still run when the `graceMs` of `stop` is over. */
  private releaseRunning(): void {
    const reason = new TrilogError("cancelled", "Cannot finish the job: its worker was stopped");
    for (const [job, endWait] of [...this.running]) {
      // The release comes first, so that a listener of the signal cannot fail the attempt.
      job.release().catch(() => {});
      job.abort(reason);
      endWait();
    }
  }
}
