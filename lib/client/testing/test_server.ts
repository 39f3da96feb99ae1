/** This module starts a server for a test, and controls the jobs on it. */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import {
  type BaseQueue,
  Client,
  type JobGroupSummary,
  type JobProcessor,
  type QueueHandler,
  type QueueProcessOptions,
} from "../../client/mod.ts";
import { numberOption, requireKnownOptions } from "../options.ts";
import { WAKE_SIGNAL } from "../../protocol/jobs/job_steps.ts";
import { activitiesOf } from "./idleness.ts";
import { readMetrics, spawnServer } from "./system_process.ts";

/** The options of {@link startServer}. */
export interface TestServerOptions {
  /**
   * The path of the command `trilog`. It defaults to `TRILOG_BINARY`, then to the command of the
   * installed package, and then to the one on the PATH.
   */
  readonly command?: string | undefined;
  /** Further flags for `trilog server`. */
  readonly flags?: readonly string[] | undefined;
}

/** Selects some of a server's queues. */
export interface QueueSelection {
  /** The queues, or the names of queues or work groups. Defaults to all. */
  readonly queues?: readonly (string | { readonly name: string })[] | undefined;
}

/** The options of {@link TestServer.idle}. */
export interface IdleOptions extends QueueSelection {
  /** How long to wait. Defaults to 30,000. */
  readonly timeoutMs?: number | undefined;
}

const START_TIMEOUT_MS = 60_000;
const IDLE_TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 20;

/** Starts an empty server on a free port of this machine, and resolves when it is ready. */
export async function startServer(options: TestServerOptions = {}): Promise<TestServer> {
  requireKnownOptions(options, ["command", "flags"]);
  const process = spawnServer(options.command, options.flags ?? []);
  const timer = systemClock.after(START_TIMEOUT_MS, () => void process.stop());
  try {
    const address = await process.address;
    // The environment may have the login and the CA of another cluster.
    const client = await Client.connect(
      { bootstrap: [address], token: "", tlsCa: "" },
      START_TIMEOUT_MS,
    );
    return new TestServer(address, client, process.stop);
  } catch (thrown) {
    await process.stop();
    throw thrown;
  } finally {
    timer.cancel();
  }
}

/** A server whose data is deleted when it stops. Use {@link startServer} to create it. */
export class TestServer {
  /** The address of the server, as `host:port`. */
  readonly address: string;
  /** A client of the server, which `stop` closes. */
  readonly client: Client;
  private readonly workers: JobProcessor[] = [];
  private stopped: Promise<void> | null = null;

  /** @internal */
  constructor(address: string, client: Client, private readonly stopProcess: () => Promise<void>) {
    this.address = address;
    this.client = client;
  }

  /** Like `queue.process`, but resolves when the worker is ready, and stops it with the server. */
  async work<Input, Output, Data, Result>(
    queue: BaseQueue<Input, Output, Data, Result>,
    handler: QueueHandler<NoInfer<Data>, NoInfer<Output>>,
    options: QueueProcessOptions<NoInfer<Data>> = {},
  ): Promise<JobProcessor> {
    const worker = queue.process(handler, options);
    this.workers.push(worker);
    await worker.ready;
    return worker;
  }

  /**
   * Resolves when no job is ready or running, and everything that jobs have sent has arrived.
   * Delayed, suspended and dead jobs may remain. After `timeoutMs` it rejects with
   * `deadline_exceeded`, and names the queues that are busy.
   */
  async idle(options: IdleOptions = {}): Promise<void> {
    requireKnownOptions(options, ["queues", "timeoutMs"]);
    const timeoutMs = numberOption("timeoutMs", options.timeoutMs ?? IDLE_TIMEOUT_MS, 0);
    const endMs = systemClock.monotonicMs() + timeoutMs;
    for (;;) {
      const activities = await activitiesOf({
        groups: () => this.groups(options),
        metrics: () => readMetrics(this.address),
      });
      if (activities.length === 0) return await this.client.logWriter.flush();
      if (systemClock.monotonicMs() >= endMs) {
        const message = `Cannot wait until the queues are idle: ${activities.join(", and ")}`;
        throw new TrilogError("deadline_exceeded", message);
      }
      await sleep(systemClock, POLL_INTERVAL_MS);
    }
  }

  /**
   * Ends the present delays, backoffs and sleeps of jobs, and lets their other waits time out.
   * Resolves with the number of these jobs. Waits without a deadline continue.
   */
  async endDelays(options: QueueSelection = {}): Promise<number> {
    requireKnownOptions(options, ["queues"]);
    const groups = (await this.groups(options)).map(({ group }) => this.client.jobs(group));
    // All are listed first, or this call could also end the next wait of a job that it has woken.
    const waiting = [];
    for (const group of groups) {
      for (const state of ["delayed", "suspended"] as const) {
        let after: string | null = null;
        do {
          const { jobs, next } = await group.list({ state, after });
          waiting.push(...jobs.filter((job) => job.readyAtMs).map((job) => ({ group, ...job })));
          after = next;
        } while (after !== null);
      }
    }
    const counts = await Promise.all(waiting.map(({ group, address, state }) => {
      if (state === "delayed") return group.retry(address);
      return group.job(address).signal(WAKE_SIGNAL).then(Number, (thrown) => {
        if (toTrilogError(thrown).code !== "job_finished") throw thrown;
        return 0;
      });
    }));
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** Stops the workers that `work` has started, closes the client, and deletes the server. */
  stop(): Promise<void> {
    return this.stopped ??= Promise.all(this.workers.map((worker) => worker.stop({ graceMs: 0 })))
      .then(() => {
        this.client.close();
        return this.stopProcess();
      });
  }

  /** Calls `stop` at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** A misspelt name would otherwise select nothing, and the test would not wait. */
  private async groups({ queues }: QueueSelection): Promise<JobGroupSummary[]> {
    const groups = await this.client.jobGroups();
    if (queues !== undefined && !(Array.isArray(queues) && queues.every(Boolean))) {
      const message = "Cannot use option queues: it is not a list of queues or their names";
      throw new TrilogError("invalid_argument", message);
    }
    return queues?.map((queue) => {
      const name = typeof queue === "string" ? queue : queue.name;
      const found = groups.find(({ group }) => group === name);
      if (found !== undefined) return found;
      const reason = "the test server does not have it. Add a job or start a worker first";
      throw new TrilogError("no_such_group", `Cannot use queue ${name}: ${reason}`);
    }) ?? groups;
  }
}
