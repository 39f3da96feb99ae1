/**
 * This benchmark (`deno task bench:work`) runs the jobs of a work group on three managers and three
 * brokers, and then the same jobs on three RabbitMQ nodes. It writes a table in docs/figures.md. If
 * RabbitMQ or Go is missing, or with `--alone`, it only prints trilog's results.
 */

import { nowMs, sleep, withHarness } from "../e2e/harness.ts";
import { formatInteger, report } from "./figures.ts";
import { type JobQueue, rabbitJobs, trilogJobs } from "./job_queues.ts";
import { rabbitmq } from "./peers/rabbitmq.ts";
import { memoryMiB } from "./processor_time.ts";

const WARMING_JOBS = 10_000;
const FINISHED_JOBS = 100_000;
const SINGLE_JOBS = 2_000;
const WAITING_JOBS = 1_000_000;
/**
 * The time for servers to release memory after the load. V8 starts to release it after 8 seconds.
 */
const SETTLE_MS = 20_000;

const TITLES = {
  perSecond: "jobs finished a second",
  said: "`produce` until a worker says `done`: median / 99 % ms",
  kept: "until that is durable",
  before: "memory of all servers after that, MiB",
  fillSeconds: "a million waiting jobs: seconds to send them",
  waiting: "more memory with them, MiB",
  putOff: "more again when each was handed out and put off",
} as const;
type Figures = Partial<Record<keyof typeof TITLES, string>>;

function spread(times: readonly number[]): string {
  const sorted = times.toSorted((left, right) => left - right);
  return [0.5, 0.99].map((part) => sorted[Math.floor(part * sorted.length)].toFixed(1)).join(" / ");
}

async function measure(queue: JobQueue): Promise<Figures> {
  const restingMiB = async () => {
    await sleep(SETTLE_MS);
    return memoryMiB(...queue.pids);
  };
  const perSecond = async (count: number) => {
    await queue.fill(count);
    return count / await queue.finish(count) * 1_000;
  };
  await perSecond(WARMING_JOBS);
  const figures: Figures = { perSecond: formatInteger(await perSecond(FINISHED_JOBS)) };
  const { acknowledged, committed } = await queue.measureLatency(SINGLE_JOBS);
  figures.said = spread(acknowledged);
  if (committed !== undefined) figures.kept = spread(committed);
  console.error(figures);
  const before = await restingMiB();
  const startMs = nowMs();
  await queue.fill(WAITING_JOBS);
  figures.fillSeconds = formatInteger((nowMs() - startMs) / 1_000);
  const waiting = await restingMiB();
  figures.before = formatInteger(before);
  figures.waiting = formatInteger(waiting - before);
  if (queue.delayJobs === undefined) return figures;
  await queue.delayJobs(WAITING_JOBS);
  return { ...figures, putOff: formatInteger(await restingMiB() - waiting) };
}

if (import.meta.main) {
  const version = Deno.args.includes("--alone") ? null : rabbitmq.version();
  const ours = await withHarness((harness) => trilogJobs(harness).then(measure));
  const theirs: Figures = version === null
    ? {}
    : await withHarness((harness) => rabbitJobs(harness).then(measure));
  const rows = (Object.keys(TITLES) as (keyof Figures)[])
    .map((name) => [TITLES[name], ours[name] ?? "-", theirs[name] ?? "-"]);
  await report(version === null ? null : "work", ["", "trilog", `RabbitMQ ${version ?? ""}`], rows);
}
