/**
 * This module defines the jobs of the steps workload. An order runs a step, waits for a signal,
 * creates children called parts, sleeps, and runs another step. Its input says how each part must
 * end, so the results and messages that the order must produce are known.
 */

import { sleep } from "../../base/time/clock.ts";
import type { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Recorder } from "../../apps/history/recorder.ts";
import { type Client, PermanentError, type Queue, type QueueJob } from "../../client/mod.ts";
import type { StepReturn } from "./steps_audit.ts";

export const ORDERS = "orders";
export const PARTS = "parts";
export const MESSAGES = "messages";
export const OUTCOMES = "outcomes";
export const APPROVAL = "approval";
export const PART_ENDINGS = ["done", "done", "done", "dead", "cancelled"] as const;

/** The retries are never used up, so a job dies only if its input says so. */
const SETTINGS = { retries: 100, backoffMs: 20, longestBackoffMs: 200, leaseMs: 2_000 };
const FAILURE_PROBABILITY = 0.1;
const MAX_STEP_MS = 30;
const SLEEP_MS = 100;

type PartEnding = (typeof PART_ENDINGS)[number];

export interface Order {
  readonly name: string;
  readonly parts: readonly PartEnding[];
}

export interface Part {
  readonly name: string;
  readonly ending: PartEnding;
}

export interface Queues {
  readonly orders: Queue<Order, string>;
  readonly parts: Queue<Part, string>;
}

export function queuesOf(client: Client): Queues {
  return {
    orders: client.queue(ORDERS, { ...SETTINGS, outcomes: OUTCOMES }),
    parts: client.queue(PARTS, SETTINGS),
  };
}

function partsOf({ name, parts }: Order): Part[] {
  return parts.map((ending, at) => ({ name: `${name}.${at + 1}`, ending }));
}

/** Returns the result that an order must have. */
export function expectedResultOf(order: Order): string {
  const parts = partsOf(order).map(({ name, ending }) => ending === "done" ? name : ending);
  return `${order.name} approved, parts ${parts}`;
}

/** The handlers of all workers, and what they have observed. */
export class Handlers {
  readonly returns: StepReturn[] = [];
  /** The addresses of the parts that wait until they are cancelled. */
  readonly toCancel = new Set<string>();
  private runs = 0;

  constructor(private readonly random: Prng, private readonly history: Recorder) {}

  async runOrder(job: QueueJob<Order>, { parts }: Queues): Promise<string> {
    await this.step(job, "charge");
    const approval = await job.waitFor(APPROVAL);
    const outcomes = await job.children("parts", partsOf(job.data).map((one) => parts.child(one)));
    const endings = outcomes.map(({ state, result }) => state === "done" ? result : state);
    await job.sleep("pause", SLEEP_MS);
    await this.step(job, "ship");
    this.sendLast(job);
    return `${approval!.value} approved, parts ${endings}`;
  }

  async runPart(job: QueueJob<Part>): Promise<string> {
    await this.step(job, "pack");
    if (job.data.ending === "cancelled") {
      this.toCancel.add(job.address);
      await job.waitFor("cancellation");
    }
    this.sendLast(job);
    if (job.data.ending === "dead") throw new PermanentError("This part is meant to die");
    return job.data.name;
  }

  /** Returns the messages that these orders and their parts must have sent once they have ended. */
  expectedMessagesOf(orders: readonly Order[]): string[] {
    const doneParts = orders.flatMap(partsOf).filter(({ ending }) => ending === "done");
    return [
      ...new Set(this.returns.map(({ step, returned }) => `${step}: ${returned}`)),
      ...[...orders, ...doneParts].map(({ name }) => `end of ${name}`),
    ];
  }

  /** Runs a step whose value and message name the run, so that each run can be told from the others. */
  private async step(job: QueueJob<Order | Part>, name: string): Promise<void> {
    const step = `${name} of ${job.data.name}`;
    let computed: string | null = null;
    const operation = this.history.invoke({ process: `run ${++this.runs}`, f: "step", key: step });
    const run = `run ${this.runs}`;
    try {
      const returned = await job.step(name, async () => {
        job.send(MESSAGES, `${step}: ${run}`);
        await sleep(systemClock, this.random.between(0, MAX_STEP_MS));
        this.failSometimes();
        return computed = run;
      });
      this.returns.push({ step, returned, computed });
      operation.ok(returned);
    } catch (thrown) {
      if (computed === null) operation.fail();
      else operation.info();
      throw thrown;
    }
  }

  /** Sends a message that must be stored only if this attempt completes the job. */
  private sendLast(job: QueueJob<Order | Part>): void {
    job.send(MESSAGES, `end of ${job.data.name}`);
    this.failSometimes();
  }

  private failSometimes(): void {
    if (this.random.chance(FAILURE_PROBABILITY)) throw new Error("This attempt is meant to fail");
  }
}
