/**
 * This module measures what job queues cost while they are empty, with and without a waiting worker
 * on each, and how long a scrape of their metrics takes. Each build runs one cluster for each number
 * of queues.
 */

import { assert } from "@std/assert";
import type { Client } from "../../lib/client/mod.ts";
import { Harness, nowMs, sleep } from "../harness/harness.ts";
import { formatInteger, measureInterleaved, median, report } from "./figures.ts";
import { startServers } from "./job_queues.ts";
import { percentOfCore } from "./processor_time.ts";

export interface IdleQueueOptions {
  /** The first build is the current one. */
  readonly builds: readonly { readonly title: string; readonly program: string }[];
  readonly rounds: number;
  readonly scaled: (size: number) => number;
}

const QUEUE_COUNTS = [50, 500];
const MAX_RATIO = 2;
const CONCURRENT_CREATIONS = 100;
/** The rounds together last this long, which is the period of the servers' least frequent task. */
const MEASURED_MS = 60_000;
/** The time for the servers to finish compiling and collecting garbage after the creations. */
const SETTLE_MS = 15_000;
const WORKERS_GONE_MS = 5_000;

interface IdleCluster {
  readonly title: string;
  readonly queueCount: number;
  readonly pids: readonly number[];
  readonly address: string;
  readonly workers: readonly { stop(): Promise<void> }[];
}

/** Creates queues that have each run one job, and returns their waiting workers. */
async function createQueues(client: Client, count: number): Promise<IdleCluster["workers"]> {
  const workers: IdleCluster["workers"][number][] = [];
  let next = 0;
  await Promise.all(Array.from({ length: CONCURRENT_CREATIONS }, async () => {
    while (next < count) {
      const queue = client.queue<string, string>(`queue-${next++}`);
      await queue.add("job");
      const { promise: hasRun, resolve } = Promise.withResolvers<void>();
      const worker = queue.process((job) => {
        resolve();
        return job.data;
      });
      workers.push(worker);
      await Promise.race([hasRun, worker.finished]);
    }
  }));
  return workers;
}

async function scrapeMs({ address, queueCount }: IdleCluster): Promise<number> {
  const startMs = nowMs();
  const text = await (await fetch(`http://${address}/metrics`)).text();
  const elapsedMs = nowMs() - startMs;
  assert(text.match(/^trilog_jobs_completed_total\{.* 1$/gm)?.length === queueCount);
  return elapsedMs;
}

/**
 * Returns each cluster's percentage of a core in each round. All clusters are sampled at the same
 * time, because alternating samples would be too short to include the work that runs once a minute.
 */
async function sampleTogether(
  clusters: readonly IdleCluster[],
  { rounds, scaled }: IdleQueueOptions,
): Promise<number[][]> {
  return await Promise.all(clusters.map(async ({ pids }) => {
    const percentages: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      percentages.push(await percentOfCore(pids, scaled(MEASURED_MS) / rounds));
    }
    return percentages;
  }));
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

async function measure(clusters: readonly IdleCluster[], options: IdleQueueOptions): Promise<void> {
  const { rounds, scaled } = options;
  await sleep(scaled(SETTLE_MS));
  const withWorkers = await sampleTogether(clusters, options);
  await Promise.all(clusters.flatMap(({ workers }) => workers.map((worker) => worker.stop())));
  await sleep(scaled(WORKERS_GONE_MS));
  const withoutWorkers = await sampleTogether(clusters, options);
  const scrapes = await measureInterleaved(rounds, clusters, scrapeMs);
  const loads = [["without workers", withoutWorkers], ["with a worker each", withWorkers]] as const;
  const rowsOf = (format: (percentages: readonly number[]) => string) => [
    ...loads.map(([name, all]) => [`% of a core on three servers, ${name}`, ...all.map(format)]),
    ["one scrape of `/metrics`, ms", ...scrapes.map((times) => formatInteger(median(times)))],
  ];
  const ownColumns = (row: readonly string[]) => row.slice(0, 1 + QUEUE_COUNTS.length);
  await report(
    null,
    ownColumns(["", ...clusters.map(({ queueCount }) => `${queueCount} idle queues`)]),
    rowsOf((all) => mean(all).toFixed(1)).map(ownColumns),
  );
  await report(
    null,
    ["mean (median round)", ...clusters.map(({ title, queueCount }) => `${title}, ${queueCount}`)],
    rowsOf((all) => `${mean(all).toFixed(1)} (${median(all).toFixed(1)})`),
  );
  for (const [name, [few, many]] of loads) {
    const ratio = mean(many) / mean(few);
    console.log(
      `Target: ${clusters[1].queueCount} idle queues ${name} take at most ${MAX_RATIO} times the ` +
        `CPU time of ${clusters[0].queueCount}. They take ${ratio.toFixed(2)} times: ` +
        `${ratio <= MAX_RATIO ? "met" : "not met"}.`,
    );
  }
}

export async function measureIdleQueues(options: IdleQueueOptions): Promise<void> {
  const harnesses: Harness[] = [];
  try {
    const clusters: IdleCluster[] = [];
    for (const queueCount of QUEUE_COUNTS.map(options.scaled).toReversed()) {
      for (const { title, program } of options.builds) {
        const harness = new Harness(program);
        harnesses.push(harness);
        const { servers: { addresses: [address] }, pids, client } = await startServers(harness);
        const workers = await createQueues(client, queueCount);
        clusters.push({ title, queueCount, pids, address, workers });
        console.error(`${Math.round(nowMs() / 1_000)} s: ${title}: created ${queueCount} queues`);
      }
    }
    const byBuild = options.builds.flatMap(({ title }) =>
      clusters.filter((cluster) => cluster.title === title).toReversed()
    );
    await measure(byBuild, options);
  } catch (thrown) {
    for (const one of harnesses) console.log(`what the processes logged: ${one.saveLogs()}`);
    throw thrown;
  } finally {
    await Promise.all(harnesses.map((harness) => harness.dispose()));
  }
}
