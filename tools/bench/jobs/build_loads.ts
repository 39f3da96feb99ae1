/** This module has the loads of ../builds.ts that add jobs with `queue.add`. */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import type { Client, QueueJob } from "../../../lib/client/mod.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { type Harness, nowMs, sleep } from "../../harness/harness.ts";
import { Servers } from "../../harness/servers.ts";
import { median, quantileOf } from "../figures.ts";
import { PAYLOAD, startServers } from "../job_queues.ts";
import { openDefaultWorkflow, type OpenQueue } from "../open_queue.ts";

/** Runs one round, and returns a figure for each row. */
export type Round = () => Promise<readonly number[]>;

const CALLERS = 1_000;
/** A partition takes only about 280,000 requests a minute, so a new queue follows after these. */
const IDS_PER_QUEUE = 200_000;
export const QUEUE_NAME = "jobs";
/** The time for a restarted server to reconnect and catch up. */
const REJOIN_MS = 1_200;

async function startOneServer(harness: Harness, library: typeof Client) {
  const servers = new Servers(harness, 1);
  await servers.started(1);
  const client = await library.connect({ bootstrap: servers.addresses });
  harness.defer(() => client.close());
  return { servers, client };
}

export async function startWithQueue(harness: Harness, library: typeof Client) {
  const started = await startServers(harness, library);
  const queue = openDefaultWorkflow<number, number>(started.client, QUEUE_NAME);
  await queue.counts();
  await started.servers.waitForSize(3, 3);
  await started.servers.cluster.leadersSettled();
  return { ...started, queue };
}

/** The figure is the rate from the start of the workers until all outcomes are stored. */
export async function backlogOnOneServer(
  harness: Harness,
  library: typeof Client,
  count: number,
  open: OpenQueue,
  steps = 0,
): Promise<Round> {
  const { client } = await startOneServer(harness, library);
  const queue = open<string, string>(client, QUEUE_NAME);
  return async () => {
    await queue.addMany(Array.from({ length: count }, () => ({ data: PAYLOAD })));
    const finished = Promise.withResolvers<void>();
    let left = count;
    const handler = ({ data }: { data: string }) => {
      if ((left -= 1) === 0) finished.resolve();
      return data;
    };
    const withSteps = async (job: QueueJob<string>) => {
      for (let at = 0; at < steps; at += 1) await job.step(`step ${at}`, () => at);
      return handler(job);
    };
    const run = steps === 0 ? handler : withSteps;
    const startMs = nowMs();
    const workers = Array.from({ length: 10 }, () => queue.process(run, { concurrency: 100 }));
    await finished.promise;
    await Promise.all(workers.map((worker) => worker.stop()));
    return [count / (nowMs() - startMs) * 1_000];
  };
}

/** The figures are the rates of concurrent adds without and with ids, and their ratio. */
export async function concurrentAdds(
  harness: Harness,
  library: typeof Client,
  size: 1 | 3,
  count: number,
): Promise<Round> {
  const { client, servers } = await (size === 1 ? startOneServer : startServers)(harness, library);
  let [ids, lastName] = [0, ""];
  return async () => {
    const name = `adds-${Math.floor(ids / IDS_PER_QUEUE)}`;
    const queue = openDefaultWorkflow(client, name);
    await queue.add(PAYLOAD);
    if (name !== lastName) {
      await servers.waitForSize(size, size);
      await servers.cluster.leadersSettled();
    }
    lastName = name;
    const rateOf = async (add: () => Promise<unknown>) => {
      const startMs = nowMs();
      let left = count;
      await Promise.all(Array.from({ length: CALLERS }, async () => {
        while (left-- > 0) await add();
      }));
      return count / (nowMs() - startMs) * 1_000;
    };
    const plain = await rateOf(() => queue.add(PAYLOAD));
    const unique = await rateOf(() => queue.add(PAYLOAD, { id: `order-${ids++}` }));
    return [plain, unique, unique / plain];
  };
}

/** The figures are the median and the 99th percentile of the time by which jobs start late. */
export async function delayedJobs(
  harness: Harness,
  library: typeof Client,
  count: number,
): Promise<Round> {
  const { queue } = await startWithQueue(harness, library);
  await queue.process((job) => nowMs() - job.data, { concurrency: 10 }).ready;
  return async () => {
    const delays = Array.from({ length: count }, (_, at) => 300 + 13 * at);
    const jobs = await Promise.all(
      delays.map((delayMs) => queue.add(nowMs() + delayMs, { delayMs })),
    );
    // An earlier request for a result could wake the coordinator in place of its timer.
    await sleep(delays[count - 1] + 200);
    const lateMs = await Promise.all(jobs.map((job) => job.result()));
    return [median(lateMs), quantileOf(lateMs, 0.99)];
  };
}

/**
 * A round kills the leader of the queue's partition or, every other time, its coordinator. The figure
 * is the time until a new job has its result.
 */
export async function failovers(harness: Harness, library: typeof Client): Promise<Round> {
  const { servers, bootstrap, pids, client, queue } = await startWithQueue(harness, library);
  await queue.process((job) => job.data, { concurrency: 10 }).ready;
  let kills = 0;
  const runJob = async () => assertEquals(await (await queue.add(kills)).result(), kills);
  return async () => {
    // The job tells the client of leaders that have moved.
    await runJob();
    const { address } = kills++ % 2 === 0
      ? await client.route(QUEUE_NAME, 0)
      : await client.route(COORDINATOR_TOPIC, coordinatorPartitionOf(QUEUE_NAME));
    const at = servers.addresses.indexOf(address);
    const startMs = nowMs();
    Deno.kill(pids[at], "SIGKILL");
    await runJob();
    const elapsedMs = nowMs() - startMs;
    pids[at] = (await servers.started(at + 1, "--join", bootstrap)).pid;
    await sleep(REJOIN_MS);
    return [elapsedMs];
  };
}
