/** This module drives a work group through the client library. */

import { toTrilogError } from "../../../../../lib/base/errors.ts";
import * as library from "../../../../../lib/client/mod.ts";
import type { Answer, Counts, JobRequest, ListedJob, Outcome } from "../model/history.ts";
import {
  answerOfError,
  bodyOf,
  countsIn,
  type Delivery,
  type Driver,
  type DriverContext,
  type Handler,
  headersOf,
  nameIn,
  type Operator,
  REFUSED,
  type Sent,
  type Target,
  TICKS,
  WALL_START_MS,
  type WorkerOptions,
} from "./driver.ts";

const REFUSALS: readonly string[] = ["invalid_argument", "message_too_large"];
/** Small pages make the lists of every audit use several of them. */
const PAGE_JOBS = 7;

export class LibraryDriver implements Driver {
  readonly mayPrefetch = true;
  private readonly client: library.Client;

  constructor(private readonly context: DriverContext) {
    this.client = context.program.client;
  }

  adaptJob(job: JobRequest): JobRequest {
    return job;
  }

  adaptOutcome(outcome: Outcome): Outcome {
    return outcome;
  }

  async send(job: JobRequest): Promise<Sent> {
    try {
      return await this.enqueue(job);
    } catch (thrown) {
      if (REFUSALS.includes(toTrilogError(thrown).code)) return REFUSED;
      throw thrown;
    }
  }

  private async enqueue(job: JobRequest): Promise<Sent> {
    const { id, key, delayMs, ttlMs, priority } = job;
    const { address, duplicate } = await this.client.enqueue(
      this.context.names.topic,
      bodyOf(job),
      {
        ...id !== null && { id },
        ...key !== null && { key },
        ...delayMs > 0 && { delayMs },
        ...ttlMs !== null && { expiresInMs: ttlMs },
        priority,
      },
    );
    return { result: duplicate ? "duplicate" : "stored", address };
  }

  /** Uses `process` if the worker runs one job at a time or three, and `work` otherwise. */
  async work({ concurrency, settings, stop }: WorkerOptions, handle: Handler): Promise<void> {
    const options = { group: this.context.names.group, ...settings };
    if (concurrency % 2 === 1) {
      const worker = this.client.process(
        this.context.names.topic,
        { ...options, concurrency },
        processWith(handle),
      );
      stop.addEventListener("abort", () => void worker.stop({ graceMs: 60_000 }).catch(() => {}));
      return await worker.finished;
    }
    const worker = this.client.work(this.context.names.topic, options);
    stop.addEventListener("abort", () => void worker.stop());
    await Promise.all(Array.from({ length: concurrency }, async () => {
      for (let job = await worker.next(); job !== null; job = await worker.next()) {
        await handle(deliveryOf(job, (outcome) => report(job, outcome)));
      }
    }));
    await worker.stop();
  }

  async counts(): Promise<Record<string, Counts>> {
    const jobs = this.client.jobs(this.context.names.group);
    const groups = await this.client.jobGroups();
    return {
      "counts()": countsIn(await jobs.counts()),
      "describe()": countsIn((await jobs.describe()).counts),
      "jobGroups()": countsIn(
        groups.find(({ group }) => group === this.context.names.group)!.counts,
      ),
    };
  }

  async lookUp(target: Target, timeoutMs: number): Promise<Answer> {
    const jobs = this.client.jobs(this.context.names.group);
    const job = jobs.job("id" in target ? target : target.address);
    try {
      if (timeoutMs > 0) return { state: "done", value: await job.result({ timeoutMs }) };
      return answerOf(await job.status());
    } catch (thrown) {
      return answerOfError(toTrilogError(thrown));
    }
  }

  get operator(): Operator {
    const jobs = this.client.jobs(this.context.names.group);
    return {
      configure: (change) => jobs.configure(change),
      setPaused: (isPaused) => isPaused ? jobs.pause() : jobs.resume(),
      act: (kind, target) => jobs[kind]("id" in target ? target : target.address),
      revive: () => jobs.retry({ state: "dead" }),
      setSchedule: (name, cron, missed) => this.client.schedules(TICKS).set(name, { cron, missed }),
      deleteSchedule: (name) => this.client.schedules(TICKS).delete(name),
      async list() {
        const listed: ListedJob[] = [];
        for (let after: string | null = ""; after !== null;) {
          const limit = Math.min(1_000, Math.max(PAGE_JOBS, listed.length));
          const page: library.JobPage = await jobs.list({ limit, ...after && { after } });
          listed.push(...page.jobs.map(listedJobOf));
          after = page.next;
        }
        return listed;
      },
    };
  }
}

export function messageOf(job: JobRequest, { clock }: library.Client): library.OutgoingMessage {
  return { key: job.key, value: bodyOf(job), headers: headersOf(job, clock.wallMs()) };
}

export function answerOf(job: library.JobStatus | library.JobResult): Answer {
  const { state, address, id, attempts, result: value, endedAtMs } = job;
  const endedMs = endedAtMs === null ? null : endedAtMs - WALL_START_MS;
  const progress = "progress" in job ? job.progress : undefined;
  return { state, address, id, attempts, value, endedMs, progress };
}

function listedJobOf(job: library.JobDetails): ListedJob {
  const { address, state, attempts, priority, id, readyAtMs } = job;
  return {
    ...{ name: nameIn(job.value), address, state, attempts, priority, id },
    readyAtMs: readyAtMs === null ? null : readyAtMs - WALL_START_MS,
    errors: job.errors.map(({ message }) => message),
  };
}

function deliveryOf(job: library.Job, report: Delivery["report"]): Delivery {
  const { attempt, signal } = job;
  return {
    body: job.text(),
    address: `${job.topic}/${job.partition}/${job.offset}`,
    attempt,
    signal,
    progress: (text) => job.progress(text),
    report,
  };
}

async function report(job: library.Job, { kind, delayMs, error, value }: Outcome) {
  const options = {
    ...delayMs !== undefined && { in: delayMs },
    ...error !== undefined && { error: new Error(error) },
  };
  try {
    await (kind === "done" ? job.done({ result: value }) : job[kind](options));
    return "accepted";
  } catch (thrown) {
    return toTrilogError(thrown).code === "invalid_argument" ? "refused" : "doubtful";
  }
}

/** Returns a handler for `process`, which reports outcomes by returning or throwing if it can. */
function processWith(handle: Handler): (job: library.Job) => Promise<unknown> {
  return async (job) => {
    const outcomes: Outcome[] = [];
    await handle(deliveryOf(job, (outcome) => {
      if (outcome.kind === "release" || outcome.delayMs !== undefined) return report(job, outcome);
      outcomes.push(outcome);
      return Promise.resolve("accepted");
    }));
    const [{ kind, error, value } = { kind: "done" }] = outcomes;
    if (kind === "retry") throw new Error(error);
    if (kind === "reject") throw new library.PermanentError(error);
    return value;
  };
}
