/** This module runs the jobs of generated workflows with the client library. */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { PermanentError, UnreportedOutcomeError } from "../../../queue/client/job_errors.ts";
import type { Queue } from "../../../queue/client/queue.ts";
import type { QueueJob } from "../../../queue/client/queue_job.ts";
import type { ClientProcess } from "../deployment/clients.ts";
import type { JobLife, StepLedger } from "./ledger.ts";
import { type Action, EVENTS_TOPIC, OUTCOMES_TOPIC, type QueueName, QUEUES } from "./workflows.ts";

export const LEASE_MS = 1_000;

export type Queues = Readonly<Record<QueueName, Queue<string, number>>>;

export function queuesOf({ client }: ClientProcess): Queues {
  const common = { steps: true, outcomes: OUTCOMES_TOPIC, leaseMs: LEASE_MS };
  const retried = { ...common, retries: 1_000, backoffMs: 10, longestBackoffMs: 200 };
  return {
    plain: client.queue<string, number>("plain", retried),
    ordered: client.queue<string, number>("ordered", { ...retried, ordered: true }),
    fragile: client.queue<string, number>("fragile", { ...common, retries: 0 }),
  };
}

class PlannedFailure extends Error {}

/** A worker reports the stack of an error, whose paths would make a run depend on its process. */
function throwWithoutStack(error: Error): never {
  throw Object.assign(error, { stack: undefined });
}

/** The workers of one process, one for each queue. */
export class WorkflowWorkers {
  private readonly queues: Queues;
  private readonly processors;

  constructor(private readonly program: ClientProcess, private readonly ledger: StepLedger) {
    this.queues = queuesOf(program);
    this.processors = QUEUES.map((name) =>
      this.queues[name].process((job) => this.handle(job).catch(throwWithoutStack), {
        concurrency: program.random.pick([1, 4]),
        onError: (error) => this.judge(error),
      })
    );
    for (const { finished } of this.processors) finished.catch((thrown) => this.judge(thrown));
  }

  async stop(): Promise<void> {
    const graceMs = this.program.random.pick([0, 500]);
    await Promise.all(this.processors.map((processor) => processor.stop({ graceMs })));
  }

  private judge(thrown: unknown): void {
    if (thrown instanceof PlannedFailure || thrown instanceof UnreportedOutcomeError) return;
    if (thrown instanceof PermanentError && thrown.message === "planned") return;
    const { code, retryable } = toTrilogError(thrown);
    if (code === "fenced") this.ledger.counts.fenced += 1;
    else if (code !== "cancelled" && !retryable) this.ledger.failure ??= thrown;
  }

  private async handle(job: QueueJob<string>): Promise<number> {
    const life = this.ledger.recordAddress(job.data, job.address);
    const nonce = this.ledger.newNonce();
    // Every attempt sends this message, and only that of the last one may arrive.
    job.send(EVENTS_TOPIC, `${job.data} end ${nonce}`);
    for (const [at, action] of life.plan.actions.entries()) {
      await this.perform(job, life, `${at}`, action);
    }
    await this.work();
    if (life.plan.isRejected) throw new PermanentError("planned");
    return nonce;
  }

  private async work(): Promise<void> {
    const { clock, random } = this.program;
    await sleep(clock, random.below(random.pick([2, 100])));
    if (random.chance(0.05)) throw new PlannedFailure();
  }

  private async perform(job: QueueJob<string>, life: JobLife, name: string, action: Action) {
    const { ledger } = this;
    life.waitsSinceMs.getOrInsert(name, ledger.nowMs());
    switch (action.kind) {
      case "steps":
        return void await Promise.all(
          Array.from({ length: action.count }, (_, at) => this.step(job, life, `${name}-${at}`)),
        );
      case "cursor": {
        const value = (job.saved<number>("cursor") ?? 0) + 1;
        await job.save("cursor", value);
        return ledger.recordCursor(life, value);
      }
      case "sleep":
        await job.sleep(name, action.forMs);
        return ledger.recordTimeout(life, name, action.forMs);
      case "signal":
        return await this.waitFor(job, life, name, action.timeoutMs ?? Infinity);
      case "forever":
        return await this.waitFor(job, life, name, Infinity);
      case "children": {
        const children = action.children
          .map(({ queue, name }) => this.queues[queue].child(name, { id: name }));
        const outcomes = (await job.children(name, children))
          .map(({ address, state, result = null }) => ({ address, state, result }));
        return ledger.recordAnswer(life, name, outcomes, "children");
      }
    }
  }

  private async step(job: QueueJob<string>, life: JobLife, name: string): Promise<void> {
    const { ledger, program: { random } } = this;
    let run: { nonce: number; atMs: number } | null = null;
    const value = await job.step(name, async () => {
      const { nonce } = run = { nonce: ledger.newNonce(), atMs: ledger.nowMs() };
      const options = random.chance(0.5) ? { key: job.data } : {};
      job.send(EVENTS_TOPIC, `${job.data} ${name} ${nonce}`, options);
      await this.work();
      return nonce;
    });
    ledger.recordStep(life, name, value, run);
  }

  private async waitFor(job: QueueJob<string>, life: JobLife, name: string, timeoutMs: number) {
    const signal = await job.waitFor(name, { timeoutMs });
    if (signal === null) return this.ledger.recordTimeout(life, name, timeoutMs);
    if (signal.name !== name || signal.value !== job.data) {
      this.ledger.fail(`wait ${name} of job ${job.data} got ${JSON.stringify(signal)}`);
    }
    this.ledger.recordAnswer(life, name, signal, "signals");
  }
}
