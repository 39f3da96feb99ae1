/** This module runs the workload `jobs`: it supervises the workers, and brings all jobs to an end. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { JUMP_FOLLOWED_AFTER_MS } from "../../../../../consensus/multiraft/time/cluster_time.ts";
import { readFindings } from "../../findings.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Program } from "../../programs.ts";
import type { Session } from "../../session.ts";
import type { ProbeAllowance, RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { backlogOf, machineOf } from "../steps/backlog.ts";
import { startWorker } from "../workers.ts";
import { JobAdder } from "./adding.ts";
import { auditJobs } from "./audit.ts";
import { type Job, JobLedger } from "./ledger.ts";
import { LibraryWorker } from "./library_worker.ts";
import { JobOperator } from "./operator.ts";
import { HttpWorker, ShareConsumer } from "./polling_workers.ts";
import type { Settings, WorkerKind } from "./settings.ts";
import { JobViews } from "./views.ts";
import { finalRead } from "../../final_reads.ts";

export class RunningJobs implements RunningWorkload {
  readonly ledger: JobLedger;
  readonly adder: JobAdder;
  readonly operator: JobOperator;
  readonly views: JobViews;
  private workers: Program[] = [];
  private isAssisting = false;

  constructor(readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new JobLedger(world, plan.settings);
    this.adder = new JobAdder(this.ledger, () => this.session);
    this.operator = new JobOperator(this.ledger);
    this.views = new JobViews(this.ledger);
    if (plan.settings.keySettings) world.keys.add(plan.settings.group);
    world.atHealing(() => this.ledger.onDelivery = null);
  }

  get session(): Session {
    return this.world.session(this.plan.user);
  }

  async setUp(): Promise<void> {
    await this.operator.open();
    this.world.judge.watch(this.watchCoordinator());
    this.workers = this.plan.settings.workers.map((kind, at) => this.startWorker(kind, at + 1));
  }

  /** Each partition gets a job, because a lasting fault may stop only one of them. */
  async probe(): Promise<void> {
    const { world, ledger, views } = this;
    const mayBeMissing = () => world.judge.accepts(ledger.groupLosses().at(0)?.excuse);
    await finalRead(world, () => views.checkSettings(), mayBeMissing);
    await this.operator.open();
    if (!this.isAssisting) world.judge.watch(this.assist());
    await Promise.all(["p0", "p1", "p2", "p3"].map(async (key) => {
      const add = () => this.adder.add([{ key, runs: ["done"] }], "library");
      const [added] = await world.untilDone(add, 300);
      const job = this.ledger.jobs.find(({ message }) => message === added)!;
      // A fault that has just healed may have cost the job its only attempt.
      const hasEnded = () => job.deliveries.length > 0 || this.pending().length === 0;
      while (!hasEnded()) await world.sleep(200);
    }));
  }

  /** After a sleep of all machines, delayed jobs may fill a small table until delays follow the jump. */
  probeAllowance(): ProbeAllowance | null {
    const { history, nowMs, plan } = this.world;
    const sleeps = history.periodsBetween(["sleep"], nowMs - 2 * JUMP_FOLLOWED_AFTER_MS, nowMs);
    if (!plan.cluster.limits?.tableSpans || sleeps.length === 0) return null;
    return { excuse: "delays_after_sleep", ms: JUMP_FOLLOWED_AFTER_MS };
  }

  pending(): string[] {
    const { group, topic, declared } = this.plan.settings;
    return backlogOf(this.world.deployment, group, topic)
      .filter((reason) => declared.deadLetters !== null || !reason.endsWith("dead jobs"));
  }

  async audit(): Promise<void> {
    this.isAssisting = false;
    await auditJobs(this.ledger, this.views);
    this.adder.judge();
    const { world, plan: { settings: { group, keySettings } } } = this;
    if (keySettings) await finalRead(world, () => world.keys.listKeys(world.operator, group));
  }

  /** Returns a job, counted from the newest, and prefers those that no worker has completed. */
  pick(number: number): Job | null {
    const { jobs } = this.ledger;
    const open = jobs.filter((job) => job.deliveries.every(({ outcome }) => outcome !== "done"));
    const among = open.length > 0 && number % 4 < 3 ? open : jobs;
    return among.at(-1 - number % among.length) ?? null;
  }

  /** Stops the workers for a command, and starts them again after `forMs`. */
  async withoutWorkers(forMs: number, command: () => Promise<Call>): Promise<Call> {
    await Promise.all(this.workers.map((worker) => worker.stop(forMs)));
    this.world.during("stop_program", this.plan.settings.group, forMs);
    return await command();
  }

  private startWorker(kind: WorkerKind, number: number): Program {
    const { ledger, world } = this;
    return startWorker(world, `${kind}-worker${number}`, this.plan.user, (session, exit) => {
      const context = { ledger, exit };
      if (kind === "library") return new LibraryWorker(session, context);
      if (kind === "kafka") return new ShareConsumer(session, context).start();
      return new HttpWorker(session, context, kind === "http").start();
    });
  }

  private async watchCoordinator(): Promise<void> {
    for (; !this.world.isHealed; await this.world.sleep(200)) this.ledger.recordTerm();
  }

  private async assist(): Promise<void> {
    let stuckSeconds = 0;
    for (this.isAssisting = true; this.isAssisting; await this.world.sleep(1_000)) {
      const pending = this.pending().join();
      if (pending.includes("waiting")) await this.operator.assist();
      // Dead jobs can fill a tiny table, which then has no room for later jobs.
      const mayBeFull = this.world.plan.cluster.limits?.tableSpans !== undefined;
      stuckSeconds = mayBeFull && pending.includes("unread") ? stuckSeconds + 1 : 0;
      if (stuckSeconds > 3 || await this.doDeadRecordsStopJobs()) {
        await this.operator.act("cancel", { state: "dead" }, "library");
      }
    }
  }

  /**
   * A dead job of a queue may have a record without any step, so a few can fill a tiny limit. The
   * operator acts only on the advice of `explain`, so that an unexplained stop still fails the run.
   */
  private async doDeadRecordsStopJobs(): Promise<boolean> {
    const { world, plan: { settings: { group } } } = this;
    if (world.plan.cluster.limits?.jobRecordsBytes === undefined) return false;
    if (!machineOf(world.deployment, group)?.hasRecords(group)) return false;
    const findings = await readFindings(world.operator).catch(
      ignoreBecause("faults make requests fail", []),
    );
    // The queue that has stopped may be another one of the same coordinator partition.
    return findings.some(({ code }) =>
      code === "job_records_large" || code === "job_records_full"
    ) &&
      findings.some(({ code, subject }) => code === "dead_records_large" && subject === group);
  }
}
