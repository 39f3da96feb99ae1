/**
 * This benchmark (`deno task bench work`) runs the same jobs on three trilog servers, on three
 * RabbitMQ nodes, and on BullMQ with a Redis that syncs every write and with one at its defaults.
 * It then measures a backlog of a million jobs, a million that are due at random times, jobs whose
 * results are kept, a full table of results, idle queues, and everyday jobs on one server. The parts
 * one-job, results and everyday write tables in the manual, unless they have no peer or are scaled.
 * Beside other systems, trilog runs workflows with their defaults.
 *
 *     --only PARTS       run only these of: queues, one-job, scattered, results, full-table,
 *                        idle-queues, everyday
 *     --rounds N         the number of rounds (default 3, and 7 for everyday)
 *     --earlier FOLDER   also measure the build in FOLDER/dist with that checkout's client library
 *     --peer-backlogs    also give the other systems a million jobs, which takes five minutes more
 *     --alone            leave out the other systems
 *     --scattered N      only compare N jobs that are due at random times with jobs in order
 *     --scale X          multiply all sizes and waits by X, to try the benchmark itself
 */

import { parseArgs } from "@std/cli/parse-args";
import { resolve, toFileUrl } from "@std/path";
import { binary, Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { comparedBuilds, CONTROL } from "./checkouts.ts";
import {
  formatInteger,
  measureInterleaved,
  median,
  ratioWithSpread,
  refuse,
  report,
  spread,
} from "./figures.ts";
import { measureFullResults } from "./full_results.ts";
import { measureIdleQueues } from "./idle_queues.ts";
import { type JobQueue, rabbitJobs, trilogJobs } from "./job_queues.ts";
import { compareEverydayJobs } from "./jobs/everyday.ts";
import { bullmqJobs, bullmqTitle, REDIS_SYNCED } from "./peers/bullmq.ts";
import { rabbitmq } from "./peers/rabbitmq.ts";
import { bytesRead, memoryMiB, spentMicros } from "./processor_time.ts";

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "earlier", "scale", "scattered"],
  boolean: ["alone", "peer-backlogs"],
  default: { scale: "1" },
});
const ROUNDS = Number(flags.rounds ?? 3);
const EVERYDAY_ROUNDS = Number(flags.rounds ?? 7);
const scaled = (size: number) => Math.ceil(size * Number(flags.scale));

const WARMING_JOBS = scaled(10_000);
/** Each system gets as many jobs as it finishes in a few seconds. */
const FINISHED_JOBS = { trilog: scaled(100_000), peer: scaled(30_000) };
const SINGLE_JOBS = scaled(1_000);
const WAITING_JOBS = scaled(1_000_000);
const SCATTERED_JOBS = Number(flags.scattered ?? WAITING_JOBS);
/**
 * The time for servers to release memory after the load. V8 starts to release it after 8 seconds.
 */
const SETTLE_MS = scaled(20_000);

const TITLES = {
  perSecond: "jobs finished per second",
  groupPerSecond: "the same with `client.work`",
  waitMs: "one job, until its worker has it: median / p99 ms",
  acknowledged: "the same with `client.work`, as are all rows below",
  committed: "until its outcome is confirmed",
  before: "memory of all servers after that, MiB",
  fillSeconds: "a million waiting jobs: seconds to send them",
  waiting: "additional memory with them, MiB",
  failed: "more again when 1 % are dead and the rest delayed",
  pages: "a page of 100 of those dead jobs: median / slowest ms",
  search: "a search for the error of one of them, ms",
} as const;
type Figures = Partial<Record<keyof typeof TITLES, string>>;

interface System {
  readonly title: string;
  readonly kind: "trilog" | "earlier" | "control" | "peer";
  /** The binary of trilog that its harness runs. */
  readonly program: string;
  /** Whether it takes part in the comparison of jobs with results. */
  readonly keepsResults?: boolean;
  start(harness: Harness): Promise<JobQueue>;
}

/** The first system is this build of trilog. */
type Systems = readonly System[];

interface Subject extends System {
  readonly harness: Harness;
  readonly queue: JobQueue;
  readonly figures: Figures;
  /** The time at which the last load ended. */
  idleSinceMs: number;
}

async function findSystems(): Promise<Systems> {
  const current = await binary();
  const systems: System[] = [];
  const add = (
    title: string,
    kind: System["kind"],
    start: System["start"],
    more: Partial<System> = {},
  ) => systems.push({ title, kind, start, program: current, ...more });
  add("trilog", "trilog", trilogJobs, { keepsResults: true });
  if (typeof flags.earlier === "string") {
    const library = toFileUrl(resolve(flags.earlier, "lib/client/mod.ts"));
    const { Client } = await import(library.href);
    const program = resolve(flags.earlier, "dist/trilog");
    add("earlier trilog", "earlier", (harness) => trilogJobs(harness, Client), { program });
    add(CONTROL, "control", trilogJobs);
  }
  const [rabbit, bullmq] = flags.alone ? [null, null] : [rabbitmq.version(), bullmqTitle()];
  if (rabbit !== null) add(`RabbitMQ ${rabbit}`, "peer", rabbitJobs);
  if (bullmq !== null) {
    add(`${bullmq}, synced`, "peer", (harness) => bullmqJobs(harness, REDIS_SYNCED));
    add(`${bullmq}, default`, "peer", (harness) => bullmqJobs(harness, []), { keepsResults: true });
  }
  return systems;
}

function logProgress({ title }: System, step: string): void {
  console.error(`${Math.round(nowMs() / 1_000)} s: ${title}: ${step}`);
}

async function jobsPerSecond(queue: JobQueue, count: number): Promise<number> {
  await queue.fill(count);
  return count / await queue.finish(count) * 1_000;
}

async function startWarm(system: System, harness: Harness): Promise<Subject> {
  const queue = await system.start(harness);
  await jobsPerSecond(queue, WARMING_JOBS);
  logProgress(system, "warmed up");
  return { ...system, harness, queue, figures: {}, idleSinceMs: nowMs() };
}

async function measureSpeed(subjects: readonly Subject[]): Promise<void> {
  const results = await measureInterleaved(ROUNDS, subjects, async (subject) => {
    const count = FINISHED_JOBS[subject.kind === "peer" ? "peer" : "trilog"];
    const { queue, kind } = subject;
    const groupPerSecond = await jobsPerSecond(queue, count);
    const latency = await queue.measureLatency(SINGLE_JOBS);
    const perSecond = kind === "peer"
      ? groupPerSecond
      : count / await queue.finishWithResults!(count) * 1_000;
    const waitMs = await queue.measureWorkflowLatency?.(SINGLE_JOBS) ?? latency.acknowledged;
    subject.idleSinceMs = nowMs();
    logProgress(subject, `${formatInteger(perSecond)} jobs/s, ${spread(waitMs, 0.99)} ms`);
    return { perSecond, groupPerSecond, waitMs, ...latency };
  });
  for (const [at, rounds] of results.entries()) {
    const { figures } = subjects[at];
    for (const name of ["perSecond", "groupPerSecond"] as const) {
      figures[name] = formatInteger(median(rounds.map((round) => round[name])));
    }
    for (const name of ["waitMs", "acknowledged", "committed"] as const) {
      const times = rounds.flatMap((round) => round[name] ?? []);
      if (times.length > 0) figures[name] = spread(times, 0.99);
    }
  }
}

async function measureBacklog(subject: Subject): Promise<void> {
  const { queue, figures } = subject;
  const restingMiB = async (idleSinceMs: number) => {
    await sleep(Math.max(0, idleSinceMs + SETTLE_MS - nowMs()));
    return memoryMiB(...queue.pids);
  };
  const before = await restingMiB(subject.idleSinceMs);
  figures.before = formatInteger(before);
  const startMs = nowMs();
  await queue.fill(WAITING_JOBS);
  figures.fillSeconds = formatInteger((nowMs() - startMs) / 1_000);
  const waiting = await restingMiB(nowMs());
  figures.waiting = formatInteger(waiting - before);
  logProgress(subject, `${figures.waiting} MiB for the waiting jobs`);
  if (queue.failJobs === undefined || queue.listFailedJobs === undefined) return;
  await queue.failJobs(WAITING_JOBS);
  figures.failed = formatInteger(await restingMiB(nowMs()) - waiting);
  const { pages, search } = await queue.listFailedJobs(WAITING_JOBS);
  figures.pages = spread(pages, 1);
  figures.search = search.toFixed(1);
  logProgress(subject, "listed the dead jobs");
}

/** Finishes waiting jobs, logs what each has cost, and returns their rate. */
async function finishAndLog(
  subject: Subject,
  queue: Pick<JobQueue, "finish">,
  count: number,
  what: string,
): Promise<number> {
  const { pids } = subject.queue;
  const before = {
    micros: spentMicros(pids),
    own: spentMicros([Deno.pid]),
    bytes: bytesRead(pids),
  };
  const perSecond = count / await queue.finish(count) * 1_000;
  const micros = formatInteger((spentMicros(pids) - before.micros) / count);
  const bytes = formatInteger((bytesRead(pids) - before.bytes) / count);
  const own = formatInteger((spentMicros([Deno.pid]) - before.own) / count);
  const cost = `${micros} µs and ${bytes} bytes read for each, and ${own} µs in the workers`;
  const rate = `${formatInteger(perSecond)} per second`;
  logProgress(subject, `${formatInteger(count)} jobs ${what}: ${rate}, ${cost}`);
  return perSecond;
}

async function measureScattered(subject: Subject): Promise<string[][]> {
  const { queue } = subject;
  const count = Math.min(FINISHED_JOBS.trilog, SCATTERED_JOBS);
  await queue.fill(count);
  const inOrder = await finishAndLog(subject, queue, count, "in order");
  const jobs = await queue.scatter!(SCATTERED_JOBS);
  const scattered = await finishAndLog(subject, jobs, SCATTERED_JOBS, "due at random times");
  return [
    ["jobs in order, per second", formatInteger(inOrder)],
    [`${formatInteger(SCATTERED_JOBS)} jobs due at random times`, formatInteger(scattered)],
    ["as a share of the rate of jobs in order", `${formatInteger(100 * scattered / inOrder)} %`],
  ];
}

function reportFigures(subjects: readonly Subject[]): Promise<void> {
  const rows = (Object.keys(TITLES) as (keyof Figures)[])
    .map((name) => [TITLES[name], ...subjects.map(({ figures }) => figures[name] ?? "-")]);
  return report(null, ["", ...subjects.map(({ title }) => title)], rows);
}

/** Starts and warms up systems on servers of their own, so that no part affects another's figures. */
async function withSubjects<T>(
  systems: readonly System[],
  measure: (subjects: Subject[], stop: (subject: Subject) => Promise<unknown>) => Promise<T>,
): Promise<T> {
  const running = new Set<Harness>();
  const stop = async ({ harness }: Pick<Subject, "harness">) =>
    running.delete(harness) && await harness.dispose();
  try {
    const subjects: Subject[] = [];
    for (const system of systems) {
      const harness = new Harness(system.program);
      running.add(harness);
      subjects.push(await startWarm(system, harness));
    }
    return await measure(subjects, stop);
  } catch (thrown) {
    for (const harness of running) console.log(`what the processes logged: ${harness.saveLogs()}`);
    throw thrown;
  } finally {
    await Promise.all([...running].map((harness) => stop({ harness })));
  }
}

/** Returns the name of a table in the manual, or null if this run must not replace the table. */
function markOf(name: string, isComplete: boolean): string | null {
  return isComplete && Number(flags.scale) === 1 ? name : null;
}

async function compareQueues(systems: Systems): Promise<void> {
  const hasBacklog = ({ kind }: System) =>
    kind === "trilog" || (kind === "peer" && flags["peer-backlogs"]);
  const subjects = await withSubjects(systems, async (subjects, stop) => {
    await measureSpeed(subjects);
    for (const subject of subjects) if (!hasBacklog(subject)) await stop(subject);
    for (const subject of subjects.filter(hasBacklog)) {
      await measureBacklog(subject);
      await stop(subject);
    }
    return subjects;
  });
  await reportFigures(subjects);
}

async function compareScattered(systems: Systems): Promise<void> {
  const rows = await withSubjects([systems[0]], ([subject]) => measureScattered(subject));
  await report(null, ["what", "figure"], rows);
  console.log("The target is at least a fifth of the rate of jobs in order.");
}

/** Measures two or more systems alternately, and reports their rates beside that of the first. */
async function compareRates(
  mark: string | null,
  subjects: readonly Subject[],
  what: string,
  measure: (subject: Subject, count: number) => Promise<number>,
): Promise<void> {
  const rates = await measureInterleaved(
    ROUNDS,
    subjects,
    (subject) => measure(subject, FINISHED_JOBS[subject.kind === "peer" ? "peer" : "trilog"]),
  );
  const range = (all: number[]) => [Math.min(...all), Math.max(...all)].map(formatInteger);
  await report(mark, ["", ...subjects.map(({ title }) => title)], [
    [`${what}, per second`, ...rates.map((all) => formatInteger(median(all)))],
    ["slowest and fastest round", ...rates.map((all) => range(all).join(" to "))],
    [
      "trilog's rate divided by this",
      ...rates.map((all, at) => at === 0 ? "1.00" : ratioWithSpread(rates[0], all)),
    ],
  ]);
}

function compareResults(systems: Systems): Promise<void> {
  const keeping = systems.filter(({ keepsResults }) => keepsResults);
  return withSubjects(keeping, async (subjects) => {
    for (const { queue } of subjects) await queue.finishWithResults!(WARMING_JOBS);
    const mark = markOf("results", subjects.length > 1);
    await compareRates(mark, subjects, "jobs with results", async (subject, count) => {
      const perSecond = count / await subject.queue.finishWithResults!(count) * 1_000;
      logProgress(subject, `${formatInteger(perSecond)} jobs/s with results`);
      return perSecond;
    });
    console.log("The target is twice BullMQ's rate.");
  });
}

/** Measures the time until a worker has a single job, as the median of each round's median. */
async function compareSingleJobs(systems: Systems): Promise<void> {
  await withSubjects(systems, async (subjects) => {
    const measure = async (subject: Subject) => {
      const { queue } = subject;
      const waitsMs = await queue.measureWorkflowLatency?.(SINGLE_JOBS) ??
        (await queue.measureLatency(SINGLE_JOBS)).acknowledged;
      logProgress(subject, `${spread(waitsMs, 0.99)} ms`);
      return median(waitsMs);
    };
    // V8 compiles the paths of single jobs during an unmeasured round.
    for (const subject of subjects) await measure(subject);
    const rounds = await measureInterleaved(ROUNDS, subjects, measure);
    const rowOf = (at: number) => [
      subjects[at].title,
      median(rounds[at]).toFixed(2),
      [Math.min(...rounds[at]), Math.max(...rounds[at])].map((ms) => ms.toFixed(2)).join(" to "),
      at === 0 ? "1.00" : ratioWithSpread(rounds[0], rounds[at]),
    ];
    const earlier = subjects.findIndex(({ kind }) => kind === "earlier");
    const rows = subjects.flatMap((_, at) => at === earlier ? [] : [rowOf(at)]);
    const titles = ["", "ms until a worker has one job", "fastest and slowest round", "ratio"];
    await report(markOf("one job", subjects.some(({ kind }) => kind === "peer")), titles, rows);
    if (earlier === -1) return;
    const [, ms, range, ratio] = rowOf(earlier);
    console.log(`The earlier build took ${ms} ms (${range}). The ratio to it is ${ratio}.`);
  });
}

async function fillResultTable(): Promise<void> {
  await report(null, ["what", "figure"], await withHarness(measureFullResults));
  console.log("The target is under 10 ms for a lookup after the load.");
}

function compareIdleQueues(systems: Systems): Promise<void> {
  const builds = systems.filter(({ kind }) => kind !== "peer");
  return measureIdleQueues({ builds, rounds: ROUNDS, scaled });
}

async function compareEveryday(): Promise<void> {
  const builds = await comparedBuilds(typeof flags.earlier === "string" ? [flags.earlier] : []);
  const bullmq = flags.alone ? null : bullmqTitle();
  const mark = markOf("everyday jobs", bullmq !== null);
  await compareEverydayJobs({ builds, bullmq, rounds: EVERYDAY_ROUNDS, mark, scaled });
}

const PARTS: Record<string, (systems: Systems) => Promise<void>> = {
  "queues": compareQueues,
  "one-job": compareSingleJobs,
  "scattered": compareScattered,
  "results": compareResults,
  "full-table": fillResultTable,
  "idle-queues": compareIdleQueues,
  "everyday": compareEveryday,
};

if (import.meta.main) {
  const all = Object.keys(PARTS);
  const defaults = flags.scattered === undefined ? all : ["scattered"];
  const names = typeof flags.only === "string" ? flags.only.split(",") : defaults;
  const unknown = names.find((name) => !all.includes(name));
  if (unknown !== undefined) {
    console.error(`Cannot run the part ${unknown}: the parts are ${all.join(", ")}`);
    Deno.exit(2);
  }
  if (!Number.isInteger(ROUNDS) || ROUNDS < 1) refuse("--rounds takes a whole number from 1");
  const systems = await findSystems();
  for (const name of names) await PARTS[name](systems);
}
