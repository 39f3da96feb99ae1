/** This module runs the workload `steps`: it supervises the workers, and brings all jobs to an end. */

import type { WorkloadPlan } from "../../plan.ts";
import type { Program } from "../../programs.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { startWorker } from "../workers.ts";
import { Application } from "./application.ts";
import { StepAudit } from "./audit.ts";
import { backlogOf } from "./backlog.ts";
import { type JobLife, StepLedger } from "./ledger.ts";
import { QueueOperator } from "./operator.ts";
import type { Settings } from "./settings.ts";
import { WorkflowWorker } from "./worker.ts";
import { simpleJob } from "./workflows.ts";

/** The operator looks at the queues less often while nothing changes. */
const ASSIST_MS = { first: 100, longest: 2_000 };
const PROBE_WAIT_MS = 2_000;

export class RunningSteps implements RunningWorkload {
  readonly ledger: StepLedger;
  readonly application: Application;
  readonly operator: QueueOperator;
  private readonly workers = new Map<string, Program[]>();
  private isAssisting = false;

  constructor(readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new StepLedger(world, plan.settings);
    this.application = new Application(this.ledger, () => world.session(plan.user));
    this.operator = new QueueOperator(this.ledger);
    for (const { name, keySettings } of plan.settings.queues) if (keySettings) world.keys.add(name);
  }

  /** A process that adds no jobs, and only waits for results. */
  get waiter(): Session {
    return this.world.session(this.plan.user, "waiter");
  }

  private get queues(): string[] {
    return this.plan.settings.queues.map(({ name }) => name);
  }

  async setUp(): Promise<void> {
    await Promise.all(this.queues.map((queue) => this.operator.open(queue)));
    for (const { name, workers: length } of this.plan.settings.queues) {
      this.workers.set(name, Array.from({ length }, (_, at) => this.startWorker(name, at + 1)));
    }
  }

  async probe(): Promise<void> {
    await Promise.all(this.queues.map((queue) => this.operator.open(queue)));
    if (!this.isAssisting) {
      this.isAssisting = true;
      for (const queue of this.queues) this.world.judge.watch(this.assist(queue));
    }
    await Promise.all(this.queues.map((queue) => this.probeQueue(queue)));
  }

  pending(): string[] {
    return this.queues.flatMap((queue) => backlogOf(this.world.deployment, queue));
  }

  audit(): Promise<void> {
    this.isAssisting = false;
    return new StepAudit(this.ledger).run();
  }

  /** Returns a job that may exist and meets a condition. Every fourth number accepts any job instead. */
  pick(number: number, isPreferred: (job: JobLife) => boolean): JobLife | null {
    const jobs = [...this.ledger.jobs.values()]
      .filter(({ parent, address }) => parent === null || address !== null);
    const preferred = jobs.filter(isPreferred);
    const among = preferred.length === 0 && number % 4 === 3 ? jobs : preferred;
    return among.at(-1 - number % among.length) ?? null;
  }

  /** Stops the workers of a queue for a command, and starts them again after `forMs`. */
  async withoutWorkers<T>(queue: string, forMs: number, command: () => Promise<T>): Promise<T> {
    const workers = this.workers.get(queue)!;
    await Promise.all(workers.map((worker) => worker.stop(forMs)));
    this.world.during("stop_program", queue, forMs);
    return await command();
  }

  hasWorkers(queue: string): boolean {
    return this.workers.get(queue)!.some(({ session }) => session !== null);
  }

  private startWorker(queue: string, number: number): Program {
    const launch = (session: Session) => new WorkflowWorker(session, this.ledger, queue);
    return startWorker(this.world, `${queue}-worker${number}`, this.plan.user, launch);
  }

  private async assist(queue: string): Promise<void> {
    const { world } = this;
    for (let pauseMs = ASSIST_MS.first, last = ""; this.isAssisting; await world.sleep(pauseMs)) {
      const backlog = backlogOf(world.deployment, queue).join();
      const isStill = backlog === last && backlog !== "";
      pauseMs = isStill ? Math.min(ASSIST_MS.longest, 1.5 * pauseMs) : ASSIST_MS.first;
      last = backlog;
      if (/waiting|dead/.test(backlog)) await this.operator.assist(queue);
    }
  }

  private async probeQueue(queue: string): Promise<void> {
    const { application, world } = this;
    const plan = simpleJob(queue, { kind: "steps", count: 1, bytes: 0, topic: null });
    for (;; await world.sleep(500)) {
      // The job has no id, because a partition at its limit on ids would refuse it for an hour.
      const { value: job } = await application.add(plan, "library", 0, false);
      if (job === undefined) continue;
      let call;
      do call = await application.awaitResult(job, "handle", PROBE_WAIT_MS); while (
        call.outcome === "unknown"
      );
      if (call.outcome === "done" || call.error!.code === "forgotten") return;
    }
  }
}
