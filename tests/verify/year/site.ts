/** This module runs the three servers of the simulated year, and lets time pass between its active periods. */

import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import type { Deployment } from "../../../lib/verify/sim/deployment/deployment.ts";
import { healthProblems } from "../../../lib/verify/sim/deployment/health.ts";
import { BrokenInvariant } from "../../../lib/verify/sim/groups/oracle.ts";
import { serversOptions } from "../../server/virtual_servers.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
/** The time from the start of one active period to the start of the next. */
export const INTERVAL_MS = 3 * DAY_MS;
/** The time by which a job, a tick or a message may be early. */
export const TOLERANCE_MS = 1_500;
/** The time within which the cluster must do what is due, even during a trouble. */
const PROGRESS_MS = 90_000;
const POLL_MS = 100;
const RETRY_MS = 200;

/** Small segments and journals make the logs reach their steady size with a small load. */
const OPTIONS = {
  ...serversOptions(3),
  hasOracles: false,
  heartbeatMs: 400,
  turnMs: 1,
  electionTimeoutMs: 1_600,
  maintenance: { replaceAfterMs: 600_000, rebalancing: "auto" },
  segmentBytes: 16_384,
  managerSegmentBytes: 16_384,
  journalBytes: 256 * 1024,
  retentionEveryMs: 1_000,
} as const;

/** One kind of use of the cluster, which checks the guarantees that apply to it. */
export interface Workload {
  /** Runs when the application starts, which it does again after a restore. */
  start(application: ClientProcess): Promise<void>;
  /** Does the work of an active period. `visitor` is a process that is killed at its end. */
  work(period: number, application: ClientProcess, visitor: ClientProcess): Promise<void>;
  /** Describes what is due and has not happened yet. */
  missing(): string[];
}

export class Site {
  readonly deployment: Deployment;
  /** The numbers of jobs, ticks and other events so far. */
  readonly counts: Record<string, number> = {};
  suspendedMs = 0;
  private failure: unknown = null;

  private constructor(readonly cluster: VirtualCluster) {
    this.deployment = cluster.deployment;
  }

  static async start(seed: number): Promise<Site> {
    const cluster = await VirtualCluster.start(
      seed,
      OPTIONS,
      undefined,
      ({ deployment, program }) => {
        for (const machine of deployment.machines) {
          machine.jumpClock(program.clock.wallMs() - machine.clock.wallMs());
        }
      },
    );
    return new Site(cluster);
  }

  /** The true date. */
  get nowMs(): number {
    return this.cluster.program.clock.wallMs();
  }

  newProgram(name: string): ClientProcess {
    return new ClientProcess(this.deployment, name, this.cluster.random.fork());
  }

  count(event: string): void {
    this.counts[event] = (this.counts[event] ?? 0) + 1;
  }

  /** Ends the run unless a guarantee holds. It does not throw, because handlers of jobs call it. */
  require(holds: boolean, violation: string): void {
    if (!holds) this.failure ??= new BrokenInvariant(violation);
  }

  /** Ends the run if a task fails. */
  watch(task: Promise<unknown>): void {
    task.catch((thrown) => this.failure ??= thrown);
  }

  /** Stops all servers and programs, while their wall clocks and monotonic clocks continue. */
  async suspend(forMs: number): Promise<void> {
    this.cluster.scheduler.skip(forMs);
    this.suspendedMs += forMs;
    await this.cluster.run(0);
  }

  /** Advances time until nothing is missing. */
  async until(missing: () => string[]): Promise<void> {
    for (let waitedMs = 0;; waitedMs += POLL_MS) {
      if (this.failure !== null) throw this.failure;
      const names = missing();
      if (names.length === 0) return;
      if (waitedMs >= PROGRESS_MS) {
        throw new Error(`still missing after ${PROGRESS_MS} ms: ${names.slice(0, 5).join("; ")}`);
      }
      await this.cluster.run(POLL_MS);
    }
  }

  async finish<T>(what: string, task: Promise<T>): Promise<T> {
    let missing = [what];
    this.watch(task.then(() => missing = []));
    await this.until(() => missing);
    return task;
  }

  untilHealthy(): Promise<void> {
    return this.until(() => healthProblems(this.deployment));
  }
}

/** Repeats a request for as long as it fails with an error that allows a retry. */
export async function retried<T>({ clock }: ClientProcess, request: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await request();
    } catch (thrown) {
      const { retryable, outcomeUnknown } = toTrilogError(thrown);
      if (!retryable && !outcomeUnknown) throw thrown;
      await sleep(clock, RETRY_MS);
    }
  }
}
