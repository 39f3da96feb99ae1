/**
 * This module runs jobs until a coordinator's table of results is full, and then until every replica
 * has written checkpoints of the full table. It counts the elections, and times lookups of results.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Client, type Queue } from "../../lib/client/mod.ts";
import { type Harness, nowMs, sleep } from "../harness/harness.ts";
import { Checkpoints, terms } from "./checkpoints.ts";
import { formatInteger, spread } from "./figures.ts";
import { PAYLOAD, processAll, startServers } from "./job_queues.ts";
import { memoryMiB } from "./processor_time.ts";

/** Far fewer results than the table holds, so that those of one batch outlast the next. */
const BATCH_JOBS = 30_000;
const JOBS_WITH_IDS = 3_000;
/** The number of checkpoints of the full table that each replica must write. */
const CHECKPOINTS = 3;
/** A checkpoint is written at the start of a segment, so this makes checkpoints more frequent. */
const SMALL_SEGMENTS = ["--segment-bytes", String(16 * 1024 * 1024)];
/** The values of a full table have 12.8 MiB, and no other state here comes near this size. */
const FULL_FILE_BYTES = 12 * 1024 * 1024;
const MAX_LOAD_MS = 150_000;
const LOOKUPS = 1_000;
const LOOKUP_EVERY_MS = 10;

interface IdentifiedJob {
  readonly address: string;
  readonly id: string;
}

/** Adds and completes a batch of jobs, and returns those that have ids. */
async function runBatch(queue: Queue<string, string>, batch: number): Promise<IdentifiedJob[]> {
  const jobs = Array.from(
    { length: BATCH_JOBS },
    (_, at) => ({ data: PAYLOAD, ...at < JOBS_WITH_IDS && { id: `job-${batch}-${at}` } }),
  );
  const added = await queue.addMany(jobs);
  const perSecond = formatInteger(BATCH_JOBS / await processAll(queue, BATCH_JOBS) * 1_000);
  console.error(`${Math.round(nowMs() / 1_000)} s: batch ${batch}: ${perSecond} jobs/s`);
  return jobs.flatMap(({ id }, at) => id === undefined ? [] : { id, address: added[at].address });
}

async function lookUp(queue: Queue<string, string>, job: string | { id: string }): Promise<number> {
  const startMs = nowMs();
  assertEquals(await queue.job(job).result(), PAYLOAD);
  return nowMs() - startMs;
}

export async function measureFullResults(harness: Harness): Promise<(string | number)[][]> {
  const { servers, pids, client } = await startServers(harness, Client, SMALL_SEGMENTS);
  const queue = client.queue<string, string>("results");
  let batch = 0;
  let jobs = await runBatch(queue, batch);
  await servers.cluster.leadersSettled();
  const before = await terms(client);
  while ((await queue.statistics()).evictedResults === 0) jobs = await runBatch(queue, ++batch);
  const replicas = [1, 2, 3].map((at) =>
    new Checkpoints(join(servers.cluster.data, String(at)), FULL_FILE_BYTES)
  );
  const initial = replicas.map((replica) => replica.count());
  const written = () => Math.min(...replicas.map((one, at) => one.count() - initial[at]));
  const [loaded, byAddress, byId]: number[][] = [[], [], []];
  let isLoaded = true;
  const load = async () => {
    for (const endMs = nowMs() + MAX_LOAD_MS; written() < CHECKPOINTS;) {
      if (nowMs() > endMs) throw new Error(`only ${written()} checkpoints were written in time`);
      jobs = await runBatch(queue, ++batch);
    }
  };
  const lookUpMeanwhile = async () => {
    for (; isLoaded; await sleep(LOOKUP_EVERY_MS)) {
      loaded.push(await lookUp(queue, { id: jobs[loaded.length % jobs.length].id }));
    }
  };
  await Promise.all([load().finally(() => isLoaded = false), lookUpMeanwhile()]);
  const memory = Math.max(...pids.map((pid) => memoryMiB(pid)));
  const after = await terms(client);
  for (const { address, id } of jobs.slice(0, LOOKUPS)) {
    byAddress.push(await lookUp(queue, address));
    byId.push(await lookUp(queue, { id }));
  }
  return [
    ["results of 100 B in the full table", formatInteger((await queue.statistics()).results)],
    ["jobs completed", formatInteger((batch + 1) * BATCH_JOBS)],
    ["checkpoints of the full table on each server", written()],
    ["elections in all partitions", after.queue - before.queue],
    ["a lookup by address: median / p99 ms", spread(byAddress, 0.99)],
    ["a lookup by id", spread(byId, 0.99)],
    ["a lookup by id while the jobs use all processors", spread(loaded, 0.99)],
    ["memory of a server", `${formatInteger(memory)} MiB`],
  ];
}
