/**
 * This module enqueues and runs the jobs of the simulated year. Every job must run, never early and
 * never again after it is done. Its id must admit no second job, it must get a dead letter exactly
 * if it dies, and it must keep its place among the jobs of its key.
 */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import type { Job } from "../../../lib/client/workers/job.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import {
  DAY_MS,
  HOUR_MS,
  INTERVAL_MS,
  retried,
  type Site,
  TOLERANCE_MS,
  type Workload,
} from "./site.ts";

const [REMINDERS, ACCOUNTS, LETTERS] = ["reminders", "accounts", "letters"];
const REMINDERS_PER_PERIOD = 16;
const JOBS_PER_KEY = 3;
const PADDING = " ".repeat(1_000);

interface OpenJob {
  readonly key: string | null;
  /** The delays of the retries that the handler will still ask for. */
  readonly retryDelaysMs: number[];
  readonly end: "done" | "rejected" | "exhausted";
  /** The job must not run before this date. */
  earliestMs: number;
  /** The job is missing from this date on. */
  expectedMs: number;
  runs: number;
  /** Whether the handler has reported an outcome that may have finished or killed the job. */
  mayHaveEnded: boolean;
}

export class Jobs implements Workload {
  /** The jobs that are neither done nor in the dead letters, in the order of their creation. */
  private readonly open = new Map<string, OpenJob>();
  /** The jobs whose letters arrived in the last two periods, because a letter may arrive twice. */
  private lettered = [new Set<string>(), new Set<string>()];

  /** No job is delayed, and no dead job or letter is kept, for longer than `horizonMs`. */
  constructor(private readonly site: Site, private readonly horizonMs: number) {}

  async start(application: ClientProcess): Promise<void> {
    const { client } = application;
    const queue = { partitions: 2, untilDone: true, ifNotExists: true };
    await client.createTopic(REMINDERS, queue);
    await client.createTopic(ACCOUNTS, queue);
    await client.createTopic(LETTERS, { retentionMs: this.horizonMs, ifNotExists: true });
    const settings = { retries: 4, backoffMs: 50, leaseMs: 5_000, deadLetters: LETTERS };
    for (const [group, ordered] of [[REMINDERS, false], [ACCOUNTS, true]] as const) {
      const keepDeadMs = this.horizonMs;
      await client.jobs(group).configure({ ...settings, topics: [group], ordered, keepDeadMs });
      const worker = client.process(group, { group, concurrency: 8 }, (job) => this.run(job));
      this.site.watch(worker.finished);
    }
    const reader = client.process(
      LETTERS,
      { group: LETTERS, leaseMs: 5_000 },
      (job) => this.readLetter(job),
    );
    this.site.watch(reader.finished);
  }

  async work(period: number, application: ClientProcess, visitor: ClientProcess): Promise<void> {
    this.lettered = [new Set(), this.lettered[0]];
    await Promise.all([
      ...Array.from(
        { length: REMINDERS_PER_PERIOD },
        (_, number) =>
          this.remind(number % 2 ? visitor : application, `r${period}-${number}`, number),
      ),
      ...["permanent", `a${period}`, `b${period}`].map((key) =>
        this.book(application, period, key)
      ),
      this.enqueueAndCancel(application, `c${period}`),
    ]);
  }

  missing(): string[] {
    const { nowMs } = this.site;
    return [...this.open]
      .filter(([name, job]) => job.expectedMs <= nowMs && this.earlierJobs(name, job).length === 0)
      .map(([name, { runs }]) => `job ${name}, after ${runs} runs`);
  }

  /** Enqueues a reminder twice. Most reminders are due at random times within the horizon. */
  private async remind(program: ClientProcess, name: string, number: number): Promise<void> {
    const delayMs = [0, 1_000, HOUR_MS][number] ?? program.random.below(this.horizonMs);
    const retryDelaysMs = [[], [], [], [300], [300, DAY_MS]][number % 5];
    const end = ({ 6: "rejected", 7: "exhausted" } as const)[number % 8] ?? "done";
    // A clock that is far ahead would discard the job.
    const options = { id: name, delayMs, expiresInMs: 5 * INTERVAL_MS, uniqueForMs: 2 * HOUR_MS };
    const job = this.add(name, { key: null, retryDelaysMs, end }, delayMs);
    const enqueue = () =>
      retried(program, () => program.client.enqueue(REMINDERS, name + PADDING, options));
    const first = await enqueue();
    if (job.runs === 0) job.expectedMs = this.site.nowMs + delayMs;
    const second = await enqueue();
    const isDuplicate = second.duplicate && second.address === first.address;
    this.site.require(isDuplicate, `the id ${name} admitted a second job`);
  }

  /** Enqueues jobs with one key. One of them may hold the key until its retry in the next period. */
  private async book(program: ClientProcess, period: number, key: string): Promise<void> {
    for (let number = 0; number < JOBS_PER_KEY; number += 1) {
      const name = `${key}-${period}-${number}`;
      const retryDelaysMs = number === 1 ? [key === `a${period}` ? DAY_MS : 300] : [];
      const end = number === 0 && key === `b${period}` ? "rejected" : "done";
      const job = this.add(name, { key, retryDelaysMs, end }, 0);
      const options = { id: name, key, uniqueForMs: 2 * HOUR_MS };
      await retried(program, () => program.client.enqueue(ACCOUNTS, name + PADDING, options));
      if (job.runs === 0) job.expectedMs = this.site.nowMs;
    }
  }

  /** The job is not recorded as open, so a delivery is a violation. */
  private async enqueueAndCancel(program: ClientProcess, id: string): Promise<void> {
    const { client } = program;
    await retried(program, () => client.enqueue(REMINDERS, id, { id, delayMs: DAY_MS }));
    await retried(program, () => client.jobs(REMINDERS).cancel({ id }));
  }

  private add(name: string, plan: Pick<OpenJob, "key" | "retryDelaysMs" | "end">, delayMs: number) {
    const times = { earliestMs: this.site.nowMs + delayMs, expectedMs: Infinity };
    const job = { ...plan, ...times, runs: 0, mayHaveEnded: false };
    this.open.set(name, job);
    this.site.count("jobs");
    return job;
  }

  private earlierJobs(name: string, { key }: OpenJob): OpenJob[] {
    if (key === null) return [];
    const ofKey = [...this.open].filter(([, other]) => other.key === key);
    return ofKey.slice(0, ofKey.findIndex(([other]) => other === name)).map(([, job]) => job);
  }

  private async run(delivery: Job): Promise<void> {
    const { site } = this;
    const name = delivery.text().trim();
    const job = this.open.get(name);
    if (job === undefined) return site.require(false, `job ${name} ran although it had ended`);
    const earlyMs = job.earliestMs - site.nowMs;
    site.require(earlyMs <= TOLERANCE_MS, `job ${name} ran ${earlyMs} ms early`);
    const isInOrder = this.earlierJobs(name, job).every(({ mayHaveEnded }) => mayHaveEnded);
    site.require(isInOrder, `job ${name} overtook an earlier job with its key`);
    job.runs += 1;
    job.expectedMs = site.nowMs;
    const retryDelayMs = job.retryDelaysMs.shift();
    if (retryDelayMs !== undefined) return await this.retry(delivery, job, retryDelayMs);
    job.mayHaveEnded = true;
    if (job.end === "exhausted") throw new Error(`${name} fails every time`);
    if (job.end === "rejected") return await delivery.reject({ error: `${name} is invalid` });
    await delivery.done();
    this.open.delete(name);
  }

  /** The delay binds the group only once it has acknowledged the outcome. */
  private async retry(delivery: Job, job: OpenJob, delayMs: number): Promise<void> {
    const { site } = this;
    const [{ runs }, dueMs] = [job, site.nowMs + delayMs];
    site.count("retries");
    try {
      await delivery.retry({ delayMs, error: "a service is busy" });
      if (job.runs === runs) job.earliestMs = dueMs;
    } finally {
      if (job.runs === runs) job.expectedMs = site.nowMs + delayMs;
    }
  }

  private readLetter({ value }: Job): void {
    const name = textOf(value!).trim();
    if (this.lettered.some((names) => names.has(name))) return;
    const job = this.open.get(name);
    const mayBeDead = job !== undefined && job.end !== "done" && job.mayHaveEnded;
    this.site.require(mayBeDead, `job ${name} has a dead letter although it did not die`);
    this.open.delete(name);
    this.lettered[0].add(name);
    this.site.count("dead letters");
  }
}
