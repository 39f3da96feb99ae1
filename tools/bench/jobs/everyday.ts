/**
 * This module measures jobs that are added one by one to a single server. The producer and the worker
 * are separate Node.js processes, for trilog as for BullMQ.
 */

import { Harness, nowMs, sleep } from "../../harness/harness.ts";
import { Servers } from "../../harness/servers.ts";
import { type Build, bundleLibrary, releaseTitle } from "../checkouts.ts";
import { comparedCells, measureInterleaved, median, report } from "../figures.ts";
import { REDIS_SYNCED, startRedis } from "../peers/bullmq.ts";
import { startNodeProgram } from "../peers/node_program.ts";
import { startThreadMeter } from "../processor_time.ts";
import type { Round } from "./build_loads.ts";

const WARMING_JOBS = 3_000;
const QUEUES = 100;
/** Servers collect their garbage and slow their heartbeats some seconds after a load. */
const SETTLE_MS = 15_000;
const IDLE_MS = 8_000;

export interface EverydayOptions {
  /** The first is this build. */
  readonly builds: readonly Build[];
  /** The title of BullMQ, or null to leave it out. */
  readonly bullmq: string | null;
  readonly rounds: number;
  readonly mark: string | null;
  readonly scaled: (size: number) => number;
}

interface Subject {
  readonly pid: number;
  readonly producer: ReturnType<typeof startNodeProgram>;
  readonly worker: ReturnType<typeof startNodeProgram>;
}

/** The figures of one round, by the titles of their rows. */
type Figures = Record<string, number>;
type Load = (subject: Subject) => Promise<Figures>;

function withClients(harness: Harness, pid: number, ...args: (string | number)[]): Subject {
  const start = () => startNodeProgram(harness, "single_jobs.mjs", ...args);
  return { pid, producer: start(), worker: start() };
}

async function startTrilog(
  harness: Harness,
  build: Build,
  form: "workflow" | "plain",
): Promise<Subject> {
  const library = await bundleLibrary(harness, build);
  const servers = new Servers(harness, 1);
  const { pid } = await servers.started(1);
  return withClients(harness, pid, servers.addresses[0].split(":")[1], library, form);
}

function paced(rate: number, queues: number, count: number): Load {
  const load = queues === 1 ? `${rate}/s` : `${rate}/s over ${queues} queues`;
  return async ({ pid, producer, worker }) => {
    const spentMs = startThreadMeter(pid);
    await producer("paced", rate, queues, count);
    const delays = await worker("collect", count);
    return {
      [`${load}: server's CPU ms a job`]: spentMs() / count,
      [`${load}: ms until the handler`]: median(delays),
    };
  };
}

function sequential(adds: number, results: number): Load {
  return async ({ producer, worker }) => {
    const figures = {
      "sequential `await add`, a second": await producer("adds", adds),
      "sequential add and result, a second": await producer("results", results),
    };
    await worker("collect", results);
    return figures;
  };
}

function idle(queues: number, durationMs: number): Load {
  return async ({ pid }) => {
    const [spentMs, startMs] = [startThreadMeter(pid), nowMs()];
    await sleep(durationMs);
    return {
      [`${queues} idle queues: server's % of a core`]: 100 * spentMs() / (nowMs() - startMs),
    };
  };
}

/** The figures are those of sequential calls to a queue without a history, and then those of 200 jobs a second. */
export async function singleJobs(
  harness: Harness,
  build: Build,
  scaled: EverydayOptions["scaled"],
): Promise<Round> {
  const subject = await startTrilog(harness, build, "plain");
  await subject.worker("work", 0);
  await sequential(scaled(WARMING_JOBS), scaled(WARMING_JOBS))(subject);
  return async () =>
    Object.values({
      ...await sequential(scaled(200), scaled(100))(subject),
      ...await paced(200, 1, scaled(80))(subject),
    });
}

async function measureAll(
  subjects: readonly Subject[],
  { rounds, scaled }: EverydayOptions,
): Promise<string[][]> {
  const rows: string[][] = [];
  const record = (results: Figures[][]) => {
    for (const title of Object.keys(results[0][0])) {
      const cells = comparedCells(results.map((all) => all.map((round) => round[title])));
      console.error(`${Math.round(nowMs() / 1_000)} s: ${title}: ${cells.join(" | ")}`);
      rows.push([title, ...cells]);
    }
  };
  const compare = async (load: Load) => {
    await Promise.all(subjects.map(load));
    record(await measureInterleaved(rounds, subjects, load));
  };
  await Promise.all(subjects.map(({ worker }) => worker("work", 0)));
  await Promise.all(subjects.map(sequential(1, scaled(WARMING_JOBS))));
  await compare(paced(10, 1, scaled(30)));
  await compare(paced(200, 1, scaled(400)));
  await compare(sequential(scaled(1_500), scaled(300)));
  // Queues keep their workers, so the loads with many queues come last.
  const queues = scaled(QUEUES);
  await Promise.all(subjects.map(async ({ worker }) => {
    for (let queue = 1; queue < queues; queue += 1) await worker("work", queue);
  }));
  await compare(paced(50, queues, queues));
  await sleep(scaled(SETTLE_MS));
  const rest = (one: Subject) => measureInterleaved(rounds, [one], idle(queues, scaled(IDLE_MS)));
  record((await Promise.all(subjects.map(rest))).flat());
  return rows;
}

export async function compareEverydayJobs(options: EverydayOptions): Promise<void> {
  const { builds, bullmq, rounds, mark } = options;
  const harnesses = builds.map(({ program }) => new Harness(program));
  try {
    const subjects: Subject[] = [];
    for (const [at, build] of builds.entries()) {
      subjects.push(await startTrilog(harnesses[at], build, "workflow"));
    }
    const others = builds.slice(1).map(releaseTitle);
    if (bullmq !== null) {
      const { pid, port } = await startRedis(harnesses[0], REDIS_SYNCED);
      subjects.push(withClients(harnesses[0], pid, port));
      others.push(`${bullmq}, synced`);
    }
    const titles = [
      `median of ${rounds} rounds`,
      "trilog",
      ...others.flatMap((one) => [one, "ratio"]),
    ];
    await report(mark, titles, await measureAll(subjects, options));
  } catch (thrown) {
    for (const harness of harnesses) {
      console.log(`what the processes logged: ${harness.saveLogs()}`);
    }
    throw thrown;
  } finally {
    await Promise.all(harnesses.map((harness) => harness.dispose()));
  }
}
