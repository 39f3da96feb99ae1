/** The programs of the workload `singletons` are two workers, and callers that race. */

import { PermanentError, type Queue, type QueueJob } from "../../../../../client/mod.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { backlogOf } from "../steps/backlog.ts";
import { QUIET, startWorker } from "../workers.ts";
import { type Addition, type Settings, SingletonLedger, SINGLETONS } from "./ledger.ts";

const OPTIONS = { retries: 1_000, backoffMs: 20, longestBackoffMs: 200, leaseMs: 4_000 };
const NO_WARNINGS = { onWarning() {} };
const PROBE: Addition = { mode: "skip", afterMs: 0, runMs: 0, ending: "done" };
const WORKERS = 2;
const POLL_MS = 500;
const POLLS_PER_PROBE = 20;

export class RunningSingletons implements RunningWorkload {
  private readonly ledger: SingletonLedger;
  private readonly died = new Set<string>();
  private readonly endedIds = new Set<string>();
  private probes = 0;
  private isAssisting = false;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new SingletonLedger(world);
  }

  async setUp(): Promise<void> {
    await this.open();
    const options = { concurrency: 4, ...QUIET };
    for (let number = 1; number <= WORKERS; number += 1) {
      startWorker(
        this.world,
        `${SINGLETONS}-worker-${number}`,
        this.plan.user,
        (session) => this.queueOf(session).process((job) => this.run(job, session), options),
      );
    }
  }

  async probe(): Promise<void> {
    const { world } = this;
    if (!this.isAssisting) world.judge.watch(this.assist());
    const ids: string[] = [];
    for (let polls = 0; !ids.some((id) => this.endedIds.has(id)); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) {
        ids.push(`probe-${this.probes += 1}`);
        await this.open().then(() => this.add(ids.at(-1)!, PROBE));
      }
      await world.sleep(POLL_MS);
    }
  }

  pending(): string[] {
    return backlogOf(this.world.deployment, SINGLETONS);
  }

  audit(): void {
    this.isAssisting = false;
    this.ledger.audit();
  }

  async race(id: string, additions: readonly Addition[]): Promise<boolean> {
    if (!this.ledger.hasSingletons) return false;
    await Promise.all(additions.map(async (addition) => {
      await this.world.session(this.plan.user).sleep(addition.afterMs);
      await this.add(id, addition);
    }));
    return true;
  }

  retryDead(byAddress: boolean): Promise<Call> {
    return this.call("retry_singletons", async (queue) => {
      const dead = { state: "dead" } as const;
      const selections = byAddress
        ? (await queue.list(dead)).jobs.map((job) => job.address)
        : [dead];
      for (const jobs of selections) {
        if (await queue.retry(jobs, NO_WARNINGS) > 0) this.ledger.count("retried_singletons");
      }
    });
  }

  private add(id: string, addition: Addition): Promise<Call> {
    const { ledger, world, plan: { settings: { isOrdered } } } = this;
    const { mode: singleton } = addition;
    return this.call("add_singleton", async (queue) => {
      const options = { id, singleton, ...isOrdered && { key: id } };
      const { address, duplicate } = await queue.add(addition, options);
      world.judge.require(
        singleton === "skip" || !duplicate,
        "Only skip drops a job",
        () => address,
      );
      ledger.count(duplicate ? "skipped_singletons" : `singletons_with_${singleton}`);
      if (!duplicate) ledger.note("accepted", id, address);
    });
  }

  private async run(job: QueueJob<Addition>, session: Session): Promise<void> {
    const { ledger, died } = this;
    const { id, address, data: { runMs, ending } } = job;
    ledger.noteId(id!, address);
    if (ending === "sleeps") await job.sleep("pause", runMs);
    await session.sleep(runMs);
    ledger.note("ended", id!, address);
    this.endedIds.add(id!);
    if (ending !== "dies" || died.has(address)) return;
    died.add(address);
    throw new PermanentError("The job dies once");
  }

  /** Dead jobs would stay pending, so it retries them, or cancels them if a loss may have hit them. */
  private async assist(): Promise<void> {
    const { world, ledger } = this;
    for (this.isAssisting = true; this.isAssisting; await world.sleep(POLL_MS)) {
      if (this.pending().length === 0) continue;
      if (!world.judge.accepts(ledger.excuse)) await this.retryDead(true);
      else {await this.call("cancel_singletons", (queue) =>
          queue.cancel({ state: "dead" }, NO_WARNINGS));}
    }
  }

  private call(kind: string, perform: (queue: Queue<Addition>) => Promise<unknown>) {
    const { world } = this;
    const session = this.isAssisting ? world.operator : world.session(this.plan.user);
    return session.call({ kind, subject: SINGLETONS }, () => perform(this.queueOf(session)));
  }

  /** Declares the queue afresh, because a loss may have undone its settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    await operator.retried(() => this.queueOf(operator).configure(OPTIONS), ["no_such_topic"]);
  }

  private queueOf({ client }: Session): Queue<Addition> {
    const { partitions, isOrdered: ordered } = this.plan.settings;
    return client.queue<Addition>(SINGLETONS, { ...OPTIONS, history: false, partitions, ordered });
  }
}
