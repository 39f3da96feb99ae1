/**
 * `deno task bench:work`: the jobs of a work group on three managers and three brokers, then the same
 * on three nodes of RabbitMQ. Writes a table of docs/figures.md; without RabbitMQ or Go, or with
 * `--alone`, it only prints trilog's figures.
 */

import { nowMs, sleep, withHarness } from "../e2e/harness.ts";
import { report, whole } from "./figures.ts";
import { type JobQueue, rabbitJobs, trilogJobs } from "./job_queues.ts";
import { rabbitmq } from "./peers/rabbitmq.ts";
import { memoryMiB } from "./processor_time.ts";

const WARMING_JOBS = 10_000;
const FINISHED_JOBS = 100_000;
const SINGLE_JOBS = 2_000;
const WAITING_JOBS = 1_000_000;
/** Time for servers to give memory back that only the load has needed: V8 begins after 8 s. */
const REST_MS = 20_000;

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
    await sleep(REST_MS);
    return memoryMiB(...queue.pids);
  };
  const perSecond = async (count: number) => {
    await queue.fill(count);
    return count / await queue.finish(count) * 1_000;
  };
  await perSecond(WARMING_JOBS);
  const figures: Figures = { perSecond: whole(await perSecond(FINISHED_JOBS)) };
  const { said, kept } = await queue.follow(SINGLE_JOBS);
  figures.said = spread(said);
  if (kept !== undefined) figures.kept = spread(kept);
  console.error(figures);
  const before = await restingMiB();
  const startMs = nowMs();
  await queue.fill(WAITING_JOBS);
  figures.fillSeconds = whole((nowMs() - startMs) / 1_000);
  const waiting = await restingMiB();
  figures.before = whole(before);
  figures.waiting = whole(waiting - before);
  if (queue.putOff === undefined) return figures;
  await queue.putOff(WAITING_JOBS);
  return { ...figures, putOff: whole(await restingMiB() - waiting) };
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
