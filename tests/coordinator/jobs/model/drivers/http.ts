/** This module drives a work group through the HTTP API. */

import { sleep } from "../../../../../lib/base/time/clock.ts";
import { request } from "../../../../../lib/verify/sim/deployment/http.ts";
import type { Answer, Counts, JobRequest, ListedJob, Outcome } from "../model/history.ts";
import {
  addressOf,
  bodyOf,
  countsIn,
  type Driver,
  type DriverContext,
  type Handler,
  nameIn,
  type Operator,
  REFUSED,
  type Sent,
  type Target,
  TICKS,
  WALL_START_MS,
  type WorkerOptions,
} from "./driver.ts";
import { inTime, type LeasedJob, poll, POLL_MS, RETRY_MS } from "./polling.ts";

// deno-lint-ignore no-explicit-any
type Fields = Record<string, any>;

const MAX_TRIES = 40;
const ABANDONED_MS = 4_000;
/** The share of the responses with jobs that a worker with an identity discards. */
const LOST_TAKES = 0.1;

class Refusal extends Error {}

export class HttpDriver implements Driver {
  readonly mayPrefetch = false;
  private readonly groupPath: string;
  private readonly workPath: string;
  private sequence = 0;

  constructor(private readonly context: DriverContext) {
    this.groupPath = `/groups/${context.names.group}`;
    this.workPath = `/topics/${context.names.topic}${this.groupPath}`;
  }

  adaptJob(job: JobRequest): JobRequest {
    return {
      ...job,
      delayMs: wholeSeconds(job.delayMs),
      ttlMs: job.ttlMs && wholeSeconds(job.ttlMs),
    };
  }

  adaptOutcome({ delayMs, ...outcome }: Outcome): Outcome {
    return delayMs === undefined ? outcome : { ...outcome, delayMs: wholeSeconds(delayMs) };
  }

  /** Sends a request to a random server. Rejects with a `Refusal` if it had no effect. */
  private async call(route: string, fields?: Fields, waitMs = 0): Promise<Fields> {
    const { program: { sockets, random, clock }, addresses } = this.context;
    const json = fields === undefined ? "" : JSON.stringify(fields);
    const startMs = clock.monotonicMs();
    const connect: typeof sockets.connect = (address) => {
      const connecting = sockets.connect(address);
      // A request that was given up long ago must not be sent when its server has booted.
      const isAbandoned = () => clock.monotonicMs() - startMs > waitMs + ABANDONED_MS;
      connecting.then((socket) => isAbandoned() && socket.close(), () => {});
      return connecting;
    };
    const response = request({ ...sockets, connect }, random.pick(addresses), route, json);
    const { status, text } = await inTime(
      clock,
      response,
      route.endsWith("take") ? POLL_MS : waitMs,
    );
    if (status < 300) return route === "GET /metrics" ? { text } : JSON.parse(text);
    throw new (status < 500 ? Refusal : Error)(`${route} failed with ${status}: ${text}`);
  }

  /** Repeats an idempotent request until a server accepts or refuses it. */
  private async repeat(route: string, fields: Fields): Promise<Fields> {
    for (let tries = 1;; tries += 1) {
      try {
        return await this.call(route, fields);
      } catch (thrown) {
        if (thrown instanceof Refusal || tries === MAX_TRIES) throw thrown;
        await sleep(this.context.program.clock, RETRY_MS);
      }
    }
  }

  async send(job: JobRequest): Promise<Sent> {
    try {
      return await this.enqueue(job);
    } catch (thrown) {
      if (thrown instanceof Refusal) return REFUSED;
      throw thrown;
    }
  }

  private async enqueue(job: JobRequest): Promise<Sent> {
    const { id, key, delayMs, ttlMs, priority } = job;
    const { address, duplicate } = await this.repeat(
      `POST /topics/${this.context.names.topic}/messages`,
      {
        text: bodyOf(job),
        ...id === null ? { request_id: job.name } : { id },
        ...key !== null && { key },
        ...delayMs > 0 && { delay_seconds: delayMs / 1_000 },
        ...ttlMs !== null && { expires_in_seconds: ttlMs / 1_000 },
        priority,
      },
    );
    return { result: duplicate && id !== null ? "duplicate" : "stored", address };
  }

  async work(options: WorkerOptions, handle: Handler): Promise<void> {
    const { clock } = this.context.program;
    await poll(clock, options, handle, async (max) => {
      try {
        const response = await this.take(max);
        return response.jobs.map((job: Fields) =>
          this.leasedJobOf(job, response.lease_seconds * 1_000)
        );
      } catch (thrown) {
        if (thrown instanceof Refusal) throw thrown;
        await sleep(clock, RETRY_MS);
        return [];
      }
    });
    if (this.context.usesIdentity) await this.take(0).catch(() => {});
  }

  /** The worker takes jobs only after it has ended all earlier ones, so it holds none. */
  private async take(max: number): Promise<Fields> {
    const { usesIdentity, program: { random, name } } = this.context;
    const route = `POST ${this.workPath}/take`;
    const demand = { max, wait_seconds: POLL_MS / 1_000 };
    if (!usesIdentity) return await this.call(route, demand);
    const worker = name.replaceAll(/\W/g, "-").padStart(16, "_");
    try {
      const identity = { worker, sequence: ++this.sequence, held: [] };
      const response = await this.call(route, { ...demand, ...identity });
      // The history does not record this loss, so the model allows it to cost no attempt.
      const isLost = response.jobs.length > 0 && random.chance(LOST_TAKES);
      return isLost ? await this.take(max) : response;
    } catch (thrown) {
      if (max === 0 || !String(thrown).includes("unsupported_version")) throw thrown;
      return await this.call(route, demand);
    }
  }

  private leasedJobOf({ job, partition, offset, attempt, message }: Fields, leaseMs: number) {
    const unlessRefused = <T>(refused: T) => (thrown: unknown) => {
      if (thrown instanceof Refusal) return refused;
      throw thrown;
    };
    let progress: string | undefined;
    return {
      ...{
        body: message,
        address: addressOf(this.context.names, partition, offset),
        attempt,
        leaseMs,
      },
      progress: (text) => void (progress = text),
      renew: () =>
        this.repeat(`POST ${this.workPath}/renew`, { job, progress })
          .then(({ lease_seconds }) => lease_seconds * 1_000, unlessRefused(null)),
      report: ({ kind, delayMs, error, value }) =>
        this.repeat(`POST ${this.workPath}/${kind}`, {
          job,
          result: value,
          ...delayMs !== undefined && { pause_seconds: delayMs / 1_000 },
          ...error !== undefined && { error: { message: error } },
        }).then(() => "accepted" as const, unlessRefused("refused" as const)),
    } satisfies LeasedJob;
  }

  async counts(): Promise<Record<string, Counts>> {
    const of = ({ counts }: Fields) =>
      countsIn({ ...counts, failedAttempts: counts.failed_attempts });
    const { groups } = await this.call("GET /groups");
    const { text: metrics } = await this.call("GET /metrics");
    return {
      "GET /groups": of(groups.find(({ group }: Fields) => group === this.context.names.group)),
      "GET /groups/{group}": of(await this.call(`GET ${this.groupPath}`)),
      "GET /metrics": countsInMetrics(this.context.names.group, metrics),
    };
  }

  async lookUp(target: Target, timeoutMs: number): Promise<Answer> {
    const query = new URLSearchParams({ ...target, wait_seconds: String(timeoutMs / 1_000) });
    try {
      const { job } = await this.call(`GET ${this.groupPath}/job?${query}`, undefined, timeoutMs);
      const { state, address, id, attempts, progress, result: value, ended_at } = job;
      const endedMs = ended_at === null ? null : Date.parse(ended_at) - WALL_START_MS;
      return { state, address, id, attempts, progress, value, endedMs };
    } catch (thrown) {
      if (String(thrown).includes("no_such_job")) return { state: "no_such_job" };
      throw thrown;
    }
  }

  get operator(): Operator {
    const seconds = (timeMs?: number) => timeMs === undefined ? undefined : timeMs / 1_000;
    const change = async (kind: string, target: Fields) =>
      (await this.call(`POST ${this.groupPath}/jobs/${kind}`, target)).count;
    return {
      configure: ({ retries, concurrency, rate, ...times }) =>
        this.call(`PUT ${this.groupPath}`, {
          retries,
          concurrency,
          rate: rate && { limit: rate.limit, period_seconds: seconds(rate.periodMs) },
          backoff_seconds: seconds(times.backoffMs),
          longest_backoff_seconds: seconds(times.longestBackoffMs),
          lease_seconds: seconds(times.leaseMs),
          timeout_seconds: seconds(times.timeoutMs),
        }),
      setPaused: (isPaused) =>
        this.call(`POST ${this.groupPath}/${isPaused ? "pause" : "resume"}`, {}),
      act: change,
      revive: () => change("retry", { state: "dead" }),
      setSchedule: (name, cron, missed) =>
        this.call(`PUT /topics/${TICKS}/schedules/${name}`, { cron, missed, text: "tick" }),
      deleteSchedule: (name) => this.call(`DELETE /topics/${TICKS}/schedules/${name}`),
      list: async () => {
        const listed: ListedJob[] = [];
        for (let after: string | null = ""; after !== null;) {
          const query = after && `?after=${encodeURIComponent(after)}`;
          const page: Fields = await this.call(`GET ${this.groupPath}/jobs${query}`);
          listed.push(...page.jobs.map(listedJobOf));
          after = page.next;
        }
        return listed;
      },
    };
  }
}

function listedJobOf(job: Fields): ListedJob {
  const { address, state, attempts, priority, id, ready_at } = job;
  return {
    ...{ name: nameIn(job.message), address, state, attempts, priority, id },
    readyAtMs: ready_at === null ? null : Date.parse(ready_at) - WALL_START_MS,
    errors: job.errors.map(({ message }: Fields) => message),
  };
}

function countsInMetrics(group: string, text: string): Counts {
  const samples = text.split("\n").filter((line) => line.includes(`group="${group}"`));
  const sum = (pattern: string) =>
    samples.filter((line) => new RegExp(`^trilog_jobs${pattern}`).test(line))
      .reduce((total, line) => total + Number(line.split(" ").at(-1)), 0);
  const states = ["ready", "delayed", "blocked", "running", "dead", "unscanned"];
  const totals = ["completed", "cancelled", "expired", "lost"];
  return Object.fromEntries([
    ...states.map((state) => [state, sum(`\\{.*state="${state}"`)]),
    ...totals.map((total) => [total, sum(`_${total}_total`)]),
    ["failedAttempts", sum("_failed_attempts_total")],
  ]);
}

function wholeSeconds(timeMs: number): number {
  return Math.ceil(timeMs / 1_000) * 1_000;
}
