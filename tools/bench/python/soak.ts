/**
 * This script (`deno task bench python-soak`) runs two Python workers under a light load for
 * `--minutes N` (60). It then compares their memory, threads and descriptors with those at the
 * start, and exits with 1 if they have grown. It needs Linux.
 *
 * Jobs fail and time out in both workers. Only those of one also crash and hang, because a new
 * process would hide what the old one has leaked.
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import type { Client } from "../../../lib/client/mod.ts";
import { nowMs, type RunningProcess, sleep, withHarness } from "../../harness/harness.ts";
import { report } from "../figures.ts";
import { childrenOf, type Usage, usageOf, withChildren } from "./usage.ts";
import { startSetting } from "./worker.ts";

const CONCURRENCY = 4;
const QUEUES = ["threads", "tasks", "crashing"];
/** Each queue gets one job in each step. The kinds are those of soak_jobs.py. */
const STEP_MS = 1_500;
const KINDS = ["succeed", "fail", "succeed", "step", "time out", "succeed", "reject", "release"];
/** The queue `crashing` gets one of these after so many steps. */
const FATAL_KINDS = ["crash", "hang"];
const STEPS_BETWEEN_FATAL_JOBS = 40;
/** In this time, hung processes are replaced and idle connections are closed. */
const QUIET_MS = 20_000;
/** An allocator keeps some free memory, and each slot of two processes may keep a connection. */
const TOLERANCES = { memoryMib: 5, threads: 0, descriptors: 2 * CONCURRENCY } as const;

async function run(client: Client, queue: string, kinds: readonly string[]): Promise<void> {
  await Promise.all(kinds.map(async (kind) => {
    const job = await client.queue(queue).add(kind);
    await job.result({ timeoutMs: 300_000 }).catch((error) => {
      if (error.code !== "job_failed") throw error;
    });
  }));
}

async function hasWork(client: Client, queue: string): Promise<boolean> {
  const { unscanned, ready, delayed, running, suspended } = await client.queue(queue).counts();
  return unscanned + ready + delayed + running + suspended > 0;
}

/** Threads start on demand, so every slot runs a job before the workers are measured. */
async function measure(client: Client, workers: Readonly<Record<string, RunningProcess>>) {
  for (const queue of QUEUES) {
    while (await hasWork(client, queue)) await sleep(STEP_MS);
  }
  await sleep(QUIET_MS / 2);
  const kinds = new Array(4 * CONCURRENCY).fill("wait");
  await Promise.all(QUEUES.map((queue) => run(client, queue, kinds)));
  await sleep(QUIET_MS);
  return new Map(
    Object.entries(workers).flatMap(([name, { pid }]): [string, Usage][] => [
      [`${name}: supervisor`, usageOf([pid])],
      [`${name}: handler processes`, usageOf(childrenOf(pid))],
    ]),
  );
}

/** Returns the number of jobs that it has added. */
async function load(client: Client, minutes: number): Promise<number> {
  const endMs = nowMs() + minutes * 60_000;
  let step = 0;
  for (; nowMs() < endMs; step += 1) {
    const kind = KINDS[step % KINDS.length];
    const fatal = FATAL_KINDS[step / STEPS_BETWEEN_FATAL_JOBS % FATAL_KINDS.length] ?? kind;
    await Promise.all(
      QUEUES.map((queue) => client.queue(queue).add(queue === "crashing" ? fatal : kind)),
    );
    await sleep(STEP_MS);
  }
  return step * QUEUES.length;
}

async function compare(start: Map<string, Usage>, end: Map<string, Usage>): Promise<boolean> {
  const fields = Object.keys(TOLERANCES) as (keyof typeof TOLERANCES)[];
  const rows = [...start].map(([name, usage]) => [
    name,
    ...fields.map((field) => `${Math.round(usage[field])} to ${Math.round(end.get(name)![field])}`),
  ]);
  await report(null, ["from the start to the end", "MiB", "threads", "descriptors"], rows);
  return [...start].every(([name, usage]) =>
    fields.every((field) => end.get(name)![field] <= usage[field] + TOLERANCES[field])
  );
}

const minutes = Number(parseArgs(Deno.args, { string: ["minutes"] }).minutes ?? 60);
if (!(minutes > 0)) throw new Error("Cannot use --minutes: it is not a positive number");

await withHarness(async (harness) => {
  const { server, client, startWorker } = await startSetting(harness);
  const flags = ["--concurrency", `${CONCURRENCY}`, "--hard-timeout"];
  const workers = {
    "without crashes": startWorker("soak_jobs:threads", "soak_jobs:tasks", ...flags),
    "with crashes": startWorker("soak_jobs:crashing", "--processes", "2", ...flags),
  };
  await workers["without crashes"].line("stderr", /threads is ready/);
  await workers["without crashes"].line("stderr", /tasks is ready/);
  await workers["with crashes"].line("stderr", /is ready/);
  await Promise.all(QUEUES.map((queue) => run(client, queue, KINDS)));
  await run(client, "crashing", FATAL_KINDS);
  const start = await measure(client, workers);
  const all = () => [server, ...Object.values(workers)].flatMap(({ pid }) => withChildren(pid));
  const [startMs, startSeconds] = [nowMs(), usageOf(all()).processorSeconds];
  const jobs = await load(client, minutes);
  const end = await measure(client, workers);
  const share = 1_000 * (usageOf(all()).processorSeconds - startSeconds) / (nowMs() - startMs);
  const count = (text: string) => workers["with crashes"].text("stderr").split(text).length - 1;
  const hasHeld = await compare(start, end);
  console.log(
    `${jobs} jobs in ${minutes} minutes, with ${count("has died")} crashes and ` +
      `${count("is replaced")} hard timeouts including the warm-up. The workers and the server ` +
      `used ${(100 * share).toFixed(1)} % of a core. ${
        hasHeld ? "Nothing" : "SOMETHING"
      } has grown.`,
  );
  for (const worker of Object.values(workers)) assertEquals(await worker.terminate(), 0);
  Deno.exitCode = hasHeld ? 0 : 1;
});
