/**
 * This module runs the workers of the model test, each in a process of its own under a supervisor.
 * Their handler follows each job's script and records the runs in the history.
 */

import type { ClientProcess } from "../../../../lib/verify/sim/deployment/clients.ts";
import { type Delivery, type Driver, nameIn, type WorkerOptions } from "./drivers/driver.ts";
import { type DriverName, DRIVERS } from "./drivers/drivers.ts";
import type { JobCluster } from "./job_cluster.ts";
import { EFFECT_MS, type History, type Outcome, type Run, type Worker } from "./model/history.ts";

/** What a handler does in one run. It ends early if its signal is aborted. */
export interface Step {
  readonly forMs: number;
  /** `crash` kills the worker, as a poison job does. */
  readonly outcome: Outcome | "crash";
}

/** Returns the step of a job's run, given the number of its earlier runs. */
export type Script = (runs: number) => Step;

export const SUCCEED: Step = { forMs: 1, outcome: { kind: "done" } };
const RESTART_MS = 200;

export interface WorkersContext {
  readonly cluster: JobCluster;
  readonly history: History;
  /** Whether the workers report progress and results. */
  readonly hasResults: boolean;
  readonly scriptOf: (name: string) => Script;
  /** Returns the longest lease that a worker may hold. */
  readonly longestLeaseMs: () => number;
  /** Ends the run because of a fault that needs no model. */
  readonly fail: (thrown: unknown) => void;
}

export class SimulatedWorker {
  readonly record: Worker;
  readonly ended = Promise.withResolvers<void>();
  private readonly program: ClientProcess;
  private readonly driver: Driver;
  private readonly stopping = new AbortController();

  constructor(
    private readonly context: WorkersContext,
    driver: DriverName,
    options: Omit<WorkerOptions, "stop">,
    /** Called when the worker should be restarted after a crash. */
    private readonly restart: () => void,
  ) {
    const { cluster, history } = context;
    const program = this.program = cluster.newProgram(driver);
    const { addresses, names, partitionOf } = cluster;
    const usesIdentity = cluster.seed % 2 === 0;
    this.driver = new DRIVERS[driver]({
      program,
      addresses,
      names,
      partitionOf,
      usesIdentity,
    });
    const { concurrency, idleMs = null } = options;
    this.record = {
      ...{ name: program.name, driver, concurrency, idleMs, mayPrefetch: this.driver.mayPrefetch },
      ...{ fromMs: cluster.nowMs, toMs: Infinity, ending: null, killedMs: Infinity, runs: [] },
    };
    history.workers.push(this.record);
    const handle = (delivery: Delivery) => this.handle(delivery).catch(context.fail);
    this.driver.work({ ...options, stop: this.stopping.signal }, handle).then(async () => {
      if (this.record.ending === null) this.end("exited");
      program.client.close();
      await cluster.sleep(EFFECT_MS);
      this.ended.resolve();
    }, context.fail);
  }

  stop(): Promise<void> {
    if (this.record.ending === null) this.end("stopped");
    this.stopping.abort();
    return this.ended.promise;
  }

  /** Kills the process, which also abandons its long poll. */
  kill(): void {
    const { record, context: { cluster, history, longestLeaseMs } } = this;
    if (!this.program.process.alive) return;
    const { nowMs } = cluster;
    const running = record.runs.filter(({ toMs }) => toMs === Infinity);
    for (const run of running) run.toMs = nowMs;
    // Only a job that was to start at once may lose an attempt.
    const mayLoseAttempt = running.length < record.concurrency;
    history.hazards.push({
      ...{ what: `${record.name} is killed`, isServerFault: false, attempts: +mayLoseAttempt },
      ...{ fromMs: nowMs, toMs: nowMs + 20, recoveredMs: nowMs + longestLeaseMs() + 2 * EFFECT_MS },
    });
    const shouldRestart = record.ending === null;
    this.end("killed");
    this.program.process.kill();
    this.ended.resolve();
    if (shouldRestart) void cluster.sleep(RESTART_MS).then(this.restart);
  }

  private end(ending: Worker["ending"]): void {
    this.record.toMs = Math.min(this.record.toMs, this.context.cluster.nowMs);
    this.record.ending = ending;
    if (ending === "killed") this.record.killedMs = this.context.cluster.nowMs;
  }

  private async handle(delivery: Delivery): Promise<void> {
    const { cluster, history, scriptOf, hasResults } = this.context;
    const { body, address, attempt, signal } = delivery;
    const { record: worker, program: { clock, process } } = this;
    if (!process.alive) return;
    const job = history.jobs.get(nameIn(body));
    if (job === undefined || body.length !== job.bytes || (job.address ??= address) !== address) {
      throw new Error(`${worker.name} received ${nameIn(body)} at ${address}, which was not sent`);
    }
    const { forMs, outcome } = scriptOf(job.name)(job.runs.length);
    const label = hasResults && delivery.progress ? `${job.name} run ${job.runs.length}` : null;
    if (label !== null) delivery.progress!(label);
    const run: Run = {
      ...{ job, worker, attempt, fromMs: cluster.nowMs, toMs: Infinity },
      ...{ outcome: null, isDoubtful: false, abortedMs: null, label },
    };
    job.runs.push(run);
    worker.runs.push(run);
    const isAborted = await new Promise<boolean>((resolve) => {
      clock.after(forMs, () => resolve(false));
      signal.addEventListener("abort", () => resolve(true));
    });
    if (!process.alive) return;
    if (outcome === "crash" && !isAborted) return this.kill();
    if (isAborted) run.abortedMs = cluster.nowMs;
    await this.report(
      run,
      delivery,
      isAborted || outcome === "crash" ? { kind: "retry" } : outcome,
    );
  }

  private async report(run: Run, delivery: Delivery, wanted: Outcome): Promise<void> {
    const { cluster, history } = this.context;
    const outcome = run.outcome = this.driver.adaptOutcome(wanted);
    run.toMs = cluster.nowMs;
    const receipt = await delivery.report(
      outcome.kind === "done" && run.label !== null ? { ...outcome, value: run.label } : outcome,
    );
    run.isDoubtful ||= receipt === "doubtful";
    const { delayMs, ...withoutDelay } = outcome;
    const isRefused = receipt === "refused";
    if (delayMs !== undefined) {
      history.pauses.push({ delayMs, driver: run.worker.driver, isRefused });
    }
    if (!isRefused) return;
    if (delayMs === undefined) throw new Error(`${JSON.stringify(outcome)} was refused`);
    await this.report(run, delivery, withoutDelay);
  }
}
