/** This module is the code of the workflow of the workload `versions`, in each of its releases. */

import { PermanentError, type Queue, type QueueJob } from "../../../../../client/mod.ts";
import type { Session } from "../../session.ts";
import { withoutStack } from "../workers.ts";
import type { Run, StepStart, VersionLedger } from "./ledger.ts";
import { type Notice, NOTICES, SIGNAL, type State } from "./orders.ts";

type Job = QueueJob<State>;
type StepFunction = Parameters<Job["step"]>[1];

export interface Release {
  readonly version: number;
  readonly session: Session;
  readonly queue: Queue<State>;
  crash(): void;
}

export class RenewalHandler {
  constructor(private readonly ledger: VersionLedger, private readonly release: Release) {}

  async handle(job: Job): Promise<void> {
    const { ledger, release: { version, session, queue } } = this;
    const { order, round, isParent } = job.data;
    if (isParent) {
      const [renewal] = await job.children("renewal", [queue.child({ order, round })]);
      // The audit judges the child, so its parent is done however that has ended.
      return void renewal.state;
    }
    const life = ledger.lifeOf(ledger.orders[order], job.address);
    const given = { life, round, session, workerVersion: version, jobVersion: job.version };
    const run = ledger.beginRun(given, job.restarts, job.idempotencyKey);
    await this.bill(job, run);
    await this.deliver(job, run);
    const isLast = round === life.order.rounds.length - 1;
    job.send(NOTICES, noticeOf(isLast ? "done" : "renewal", run));
    ledger.noteEnd(run);
    if (!isLast) await job.restart({ order, round: round + 1 });
  }

  /** The bill shows in the final topic whether the clean-up of its step was stored. */
  private async bill(job: Job, run: Run): Promise<void> {
    const { cleanUp } = run.life.order.rounds[run.round];
    const billedBy = await this.step(job, run, "bill", ({ send, sendAtEnd }) => {
      send(NOTICES, noticeOf("bill", run));
      if (cleanUp !== "none") {
        sendAtEnd(NOTICES, noticeOf("clean_up", run), { ifDead: cleanUp === "if_dead" });
      }
      return run.number;
    });
    this.ledger.noteBill(run, billedBy as number);
  }

  private async deliver(job: Job, run: Run): Promise<void> {
    const { ledger, ledger: { world }, release: { session, crash } } = this;
    const { life, round } = run;
    const [{ workMs, waitMs, defect }, record] = [life.order.rounds[round], life.rounds[round]];
    await this.step(job, run, "provide", async () => {
      await session.sleep(workMs);
      if (record.hasFailed || world.isHealed) return;
      record.hasFailed = true;
      if (defect === "flaky") throw withoutStack(new Error("no provider"));
      if (defect === "crash") crash();
    });
    if (defect === "dies" && !life.isRepaired) {
      life.hasThrown = true;
      throw withoutStack(new PermanentError("a declined card"));
    }
    if (job.version >= 2) await this.step(job, run, "screen", () => session.sleep(workMs));
    if (waitMs !== 0) {
      record.waitedMs ??= world.nowMs;
      const signal = await job.waitFor<string>(SIGNAL, waitMs ? { timeoutMs: waitMs } : {});
      ledger.noteSignal(run, signal?.value ?? null);
    }
    if (job.version >= 3) await this.step(job, run, "report", () => session.sleep(workMs));
  }

  private async step(job: Job, run: Run, name: string, perform: StepFunction): Promise<unknown> {
    const starts: StepStart[] = [];
    const value = await job.step(name, async (step) => {
      const start = this.ledger.beginStep(run, name);
      starts.push(start);
      try {
        return await perform(step);
      } finally {
        run.life.running.delete(start);
      }
    });
    for (const start of starts) this.ledger.noteStored(start);
    return value;
  }
}

function noticeOf(kind: Notice["kind"], { life, round, number }: Run): Notice {
  return { kind, life: life.index, round, run: number };
}
