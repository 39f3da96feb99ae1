/**
 * Release 0.10.0 has four kinds of queue. This program of orders runs with the library of that release
 * and with this one, and leaves unfinished jobs in every state that a kind has.
 */

import { eventually } from "../../tools/harness/harness.ts";

const HOUR_MS = 3_600_000;

export interface Kind {
  readonly name: string;
  /** The method of 0.10.0 that declares such a queue, and the options that select the kind. */
  readonly method: "queue" | "workflow";
  readonly selectors: object;
  /** Its timeout, history and results. */
  readonly settings: object;
}

export const KINDS: readonly Kind[] = [
  { name: "plain", method: "queue", selectors: {}, settings: {} },
  {
    name: "steps",
    method: "queue",
    selectors: { steps: true },
    settings: { timeoutMs: 2 * HOUR_MS, history: true, keepResultsMs: 2 * HOUR_MS },
  },
  {
    name: "unversioned",
    method: "workflow",
    selectors: {},
    settings: { timeoutMs: 3 * HOUR_MS, history: false, keepResultsMs: 3 * HOUR_MS },
  },
  {
    name: "versioned",
    method: "workflow",
    selectors: { version: 1 },
    settings: { timeoutMs: 0, history: { inputs: false }, keepResultsMs: 4 * HOUR_MS },
  },
];

/** The input of a job is also its id, and says how the release leaves it. */
const WITHOUT_STEPS = ["done", "ready", "delayed", "dead", "interrupted"];
export const REFUNDED = ["refunded and suspended", "refunded and dead"];
const WITH_STEPS = [...WITHOUT_STEPS, "begun and dead", "suspended", "parent", ...REFUNDED];
const CHILDREN = ["done child", "suspended child"];

export function jobsOf({ name }: Kind): string[] {
  return name === "plain" ? WITHOUT_STEPS : [...WITH_STEPS, ...CHILDREN];
}

/** Returns the effects that a job must have had when it is done. The last one is its result. */
export function effectsOf({ name }: Kind, job: string): string[] {
  if (name === "plain") return ["mail"];
  return REFUNDED.includes(job) ? ["charge", "refund"] : ["charge", "reserve", "ship"];
}

export class Shop {
  /** While this is true, the handlers fail or hang as their inputs say. */
  hasOutage = false;
  /** Whether the handlers follow the advice for a failure that was caught and not stored. */
  skipsRefunded = false;

  /** `effects` lists those of each job, by the names of its queue and of itself. */
  constructor(readonly effects: Record<string, string[]> = {}) {}

  /** Starts a worker of a queue of either library. */
  async work(queue) {
    const handler = queue.name === "plain" ? this.mail : this.order;
    const options = { concurrency: 20, stopOnSignal: false, onError() {} };
    const worker = queue.process((job) => handler.call(this, queue, job), options);
    await worker.ready;
    return worker;
  }

  private async mail(queue, job): Promise<string> {
    await this.suffer(job, "dead", "interrupted");
    return this.perform(queue, job, "mail");
  }

  private async order(queue, job): Promise<string> {
    const step = (name: string) => job.step(name, () => this.perform(queue, job, name));
    await this.suffer(job, "dead");
    await step("charge");
    await this.suffer(job, "begun and dead", "interrupted");
    const isSkipped = this.skipsRefunded && job.version === 0 && queue.name === "steps" &&
      job.waive("refund");
    const isReserved = !isSkipped && await step("reserve").catch(() => false);
    if (!isReserved) await step("refund");
    await this.suffer(job, "refunded and dead");
    if (job.data.includes("suspended")) await job.waitFor("go");
    if (job.data === "parent") {
      const outcomes = await job.children("parts", CHILDREN.map((id) => queue.child(id, { id })));
      if (outcomes.some(({ result }) => result !== "ship")) throw new Error("a part is missing");
    }
    return isReserved ? await step("ship") : "refund";
  }

  private perform(queue, job, effect: string): string {
    const isSoldOut = this.hasOutage && effect === "reserve" && REFUNDED.includes(job.data);
    if (isSoldOut) throw new Error("the stock is unknown");
    (this.effects[`${queue.name}: ${job.data}`] ??= []).push(effect);
    return effect;
  }

  private async suffer(job, failing: string, hanging?: string): Promise<void> {
    if (!this.hasOutage) return;
    if (job.data === failing) throw new Error("the database is down");
    if (job.data !== hanging) return;
    await job.progress("hangs");
    await new Promise(() => {});
  }
}

/** Declares a queue as a program of 0.10.0 does. */
export function declareReleased(client, { name, method, selectors, settings }: Kind) {
  return client[method](name, { retries: 0, ...selectors, ...settings });
}

/** Returns the state in which the release leaves a job. */
export function storedStateOf(job: string): string {
  if (job === "parent") return "suspended";
  return /done|delayed|dead|suspended/.exec(job)?.[0] ?? "ready";
}

/** Stores the jobs of one kind with a client of 0.10.0. */
export async function storeJobs(client, kind: Kind, shop: Shop): Promise<void> {
  const queue = declareReleased(client, kind);
  const worker = await shop.work(queue);
  const begun = jobsOf(kind).filter((id) => id !== "ready");
  for (const id of begun.filter((id) => !CHILDREN.includes(id))) {
    await queue.add(id, { id, ...id === "delayed" && { delayMs: HOUR_MS } });
  }
  for (const id of begun) {
    await eventually(`the job "${id}" of ${kind.name}`, async () => {
      const { state, progress } = await queue.job({ id }).status();
      return id === "interrupted" ? progress === "hangs" : state === storedStateOf(id);
    });
  }
  await worker.stop({ graceMs: 0 });
  await queue.add("ready", { id: "ready" });
}
