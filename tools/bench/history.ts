/**
 * This benchmark (`deno task bench history`) measures what a history costs on three servers. It
 * compares a queue that has one with the same queue without one, and with BullMQ if that is installed.
 * It then lets a history grow, and samples the memory. It fails if a history has a gap, and needs Linux.
 *
 *     --only PARTS   run only these of: speed, memory
 *     --rounds N     the number of measurements of speed, of which the median is used (default 3)
 *     --alone        leave out BullMQ
 *     --scale X      multiply all numbers of jobs by X, to try the benchmark itself
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { Client, type Queue } from "../../lib/client/mod.ts";
import { eventually, type Harness, nowMs, withHarness } from "../harness/harness.ts";
import { formatInteger, measureInterleaved, median, report } from "./figures.ts";
import { PAYLOAD, processAll, startServers } from "./job_queues.ts";
import { bullmqJobs, bullmqTitle } from "./peers/bullmq.ts";
import { memoryMiB, spentMicros } from "./processor_time.ts";

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "scale"],
  boolean: ["alone"],
  default: { only: "speed,memory", rounds: "3", scale: "1" },
});
const scaled = (count: number) => Math.ceil(count * Number(flags.scale));

const WARMING_JOBS = scaled(20_000);
const JOBS = { trilog: scaled(100_000), peer: scaled(20_000) };
/** The first samples show the table of results filling up, which holds about 130,000. */
const MEMORY_SAMPLES = 6;
const JOBS_PER_SAMPLE = scaled(200_000);
const JOBS_PER_CALL = 20_000;
const COPY_TIMEOUT_MS = 60_000;

type TextQueue = Queue<string, string>;

interface Round {
  readonly perSecond: number;
  /** The CPU time for each job, in microseconds. It is null where it is not measured. */
  readonly serverMicros: number | null;
  readonly workerMicros: number | null;
}

interface Subject {
  readonly title: string;
  readonly jobs: number;
  run(count: number): Promise<Round>;
}

async function fill(queue: TextQueue, count: number): Promise<void> {
  for (let left = count; left > 0; left -= JOBS_PER_CALL) {
    const length = Math.min(left, JOBS_PER_CALL);
    await queue.addMany(Array.from({ length }, () => ({ data: PAYLOAD })));
  }
}

/** Waits for the entries of all finished jobs, and throws if the history has a gap instead. */
async function awaitEntries(client: Client, queue: TextQueue): Promise<void> {
  const { completed } = await queue.counts();
  const hasAll = async () => await client.offset(`${queue.name}.history`, 0, "latest") >= completed;
  await eventually("a history without a gap", hasAll, COPY_TIMEOUT_MS);
}

function trilogSubject(client: Client, pids: readonly number[], hasHistory: boolean): Subject {
  const queue = client.queue<string, string>(hasHistory ? "kept" : "lean", { history: hasHistory });
  return {
    title: hasHistory ? "with a history" : "without a history",
    jobs: JOBS.trilog,
    async run(count) {
      await fill(queue, count);
      const [servers, workers] = [spentMicros(pids), spentMicros([Deno.pid])];
      const runningMs = await processAll(queue, count);
      const endMs = nowMs();
      if (hasHistory) await awaitEntries(client, queue);
      // A rate counts only if the history can keep it up, so the last entries are part of the time.
      const copyingMs = hasHistory ? nowMs() - endMs : 0;
      return {
        perSecond: count / (runningMs + copyingMs) * 1_000,
        serverMicros: (spentMicros(pids) - servers) / count,
        workerMicros: (spentMicros([Deno.pid]) - workers) / count,
      };
    },
  };
}

async function peerSubjects(harness: Harness): Promise<Subject[]> {
  const title = flags.alone ? null : bullmqTitle();
  if (title === null) return [];
  const queue = await bullmqJobs(harness, []);
  const run = async (count: number) => {
    const perSecond = count / await queue.finishWithResults!(count) * 1_000;
    return { perSecond, serverMicros: null, workerMicros: null };
  };
  return [{ title: `${title}, keeping its jobs`, jobs: JOBS.peer, run }];
}

async function measureSpeed(harness: Harness): Promise<void> {
  const { client, pids } = await startServers(harness, Client);
  const own = [false, true].map((hasHistory) => trilogSubject(client, pids, hasHistory));
  const subjects = [...own, ...await peerSubjects(harness)];
  for (const { run, jobs } of subjects) await run(Math.min(jobs, WARMING_JOBS));
  const rounds = await measureInterleaved(
    Number(flags.rounds),
    subjects,
    (one) => one.run(one.jobs),
  );
  const medians = rounds.map((list) => ({
    perSecond: median(list.map(({ perSecond }) => perSecond)),
    servers: median(list.map(({ serverMicros }) => serverMicros ?? NaN)),
    workers: median(list.map(({ workerMicros }) => workerMicros ?? NaN)),
  }));
  const [plain] = medians;
  const cell = (value: number, unit = "") => Number.isNaN(value) ? "" : formatInteger(value) + unit;
  const rows = medians.map(({ perSecond, servers, workers }, at) => [
    subjects[at].title,
    cell(perSecond),
    cell(100 * perSecond / plain.perSecond, " %"),
    cell(servers),
    cell(workers),
    cell(100 * (plain.servers + plain.workers) / (servers + workers), " %"),
  ]);
  const titles = [
    "jobs/s",
    "share",
    "servers, µs/job",
    "workers, µs/job",
    "share by CPU time",
  ];
  await report(null, ["", ...titles], rows);
}

async function measureMemory(harness: Harness): Promise<void> {
  const { client, pids } = await startServers(harness, Client);
  const queue = client.queue<string, string>("kept", { history: true });
  const rows = [];
  for (let sample = 1; sample <= MEMORY_SAMPLES; sample += 1) {
    await fill(queue, JOBS_PER_SAMPLE);
    await processAll(queue, JOBS_PER_SAMPLE);
    await awaitEntries(client, queue);
    const sizes = pids.map((pid) => memoryMiB(pid));
    rows.push(
      [sample * JOBS_PER_SAMPLE, Math.max(...sizes), Math.min(...sizes)].map(formatInteger),
    );
  }
  assertEquals(await client.offset("kept.history", 0, "earliest"), 0);
  await report(null, ["entries", "largest server, MiB", "smallest server, MiB"], rows);
}

const PARTS: Readonly<Record<string, (harness: Harness) => Promise<void>>> = {
  speed: measureSpeed,
  memory: measureMemory,
};

if (import.meta.main) {
  const parts = String(flags.only).split(",");
  if (!parts.every((part) => Object.hasOwn(PARTS, part))) {
    console.error(`Cannot measure: --only takes some of ${Object.keys(PARTS).join(", ")}`);
    Deno.exit(2);
  }
  for (const part of parts) await withHarness(PARTS[part]);
}
