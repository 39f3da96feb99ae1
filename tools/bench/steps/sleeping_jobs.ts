/**
 * This module measures what sleeping jobs cost: the memory of a server, the CPU time of idle
 * servers, and the time until their queue works again after its coordinator has been killed.
 */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import type { Queue } from "../../../lib/client/mod.ts";
import { eventually, type Harness, nowMs, sleep } from "../../harness/harness.ts";
import { formatInteger } from "../figures.ts";
import { memoryMiB, percentOfCore } from "../processor_time.ts";
import { openWithoutHistory } from "../open_queue.ts";
import { startWithQueues, STEP_VALUE } from "./trilog_loads.ts";

const NAME = "sleepers";
const SLEEPING_JOBS = 100_000;
const DAY_MS = 86_400_000;
/** The idle time before a sample. V8 collects the garbage of a load for up to half a minute. */
const SETTLE_MS = { before: 10_000, after: 30_000 };
const SAMPLE_MS = 8_000;
const HEARTBEATS_MS = 2_500;
const FILL_TIMEOUT_MS = 300_000;

type Cluster = Awaited<ReturnType<typeof startWithQueues>>;
/** The input of a job says whether it sleeps. */
type Sleepers = Queue<boolean, string>;

export async function measureSleepingJobs(
  harness: Harness,
  scale: number,
  failovers: number,
): Promise<string[][]> {
  const cluster = await startWithQueues(harness, [NAME], openWithoutHistory);
  cluster.servers.cluster.bootstrap = cluster.bootstrap;
  const { client, pids } = cluster;
  const count = Math.ceil(SLEEPING_JOBS * scale);
  const queue: Sleepers = openWithoutHistory(client, NAME);
  const worker = queue.process(async (job) => {
    const value = await job.step("work", () => STEP_VALUE);
    if (job.data) await job.sleep("rest", DAY_MS);
    return value;
  }, { concurrency: 1_000 });
  const sample = async (settleMs: number) => {
    await sleep(settleMs * scale);
    const percent = await percentOfCore(pids, SAMPLE_MS * scale);
    return { percent: percent.toFixed(1), memory: pids.map((pid) => memoryMiB(pid)) };
  };
  await runOneJob(queue);
  const before = await sample(SETTLE_MS.before);
  const startMs = nowMs();
  await queue.addMany(Array.from({ length: count }, () => ({ data: true })));
  const allSleep = async () => (await queue.counts()).suspended === count;
  await eventually("all jobs to sleep", allSleep, FILL_TIMEOUT_MS);
  const fillSeconds = (nowMs() - startMs) / 1_000;
  const loaded = pids.map((pid) => memoryMiB(pid));
  const after = await sample(SETTLE_MS.after);
  const gaps: number[] = [];
  for (let round = 0; round < failovers; round += 1) {
    gaps.push(await failOver(cluster, queue));
    assertEquals((await queue.counts()).suspended, count);
  }
  await worker.stop();
  const growthTo = (all: number[]) => all.map((one, at) => one - before.memory[at]).join(", ");
  return [
    [`seconds until ${formatInteger(count)} jobs sleep`, fillSeconds.toFixed(1)],
    ["memory of each server without them, MiB", before.memory.join(", ")],
    ["additional memory just after the load", growthTo(loaded)],
    ["additional memory at rest", growthTo(after.memory)],
    ["all idle servers without them, % of a core", before.percent],
    ["all idle servers with them", after.percent],
    ["each failover, until a new job has its result, ms", gaps.map(formatInteger).join("; ")],
  ];
}

async function runOneJob(queue: Sleepers): Promise<void> {
  assertEquals(await (await queue.add(false)).result(), STEP_VALUE);
}

/** Kills the server of the queue's coordinator, times one job, and restarts the server. */
async function failOver(
  { servers, bootstrap, pids }: Cluster,
  queue: Sleepers,
): Promise<number> {
  await servers.cluster.leadersSettled();
  const { homes, brokers } = await servers.cluster.status();
  const { leader } = homes.find(({ partition }) => partition === coordinatorPartitionOf(NAME))!;
  const at = servers.addresses.indexOf(brokers.find(({ id }) => id === leader)!.address);
  const startMs = nowMs();
  Deno.kill(pids[at], "SIGKILL");
  await runOneJob(queue);
  const elapsedMs = nowMs() - startMs;
  pids[at] = (await servers.started(at + 1, "--join", bootstrap)).pid;
  // The managers' view of the leaders is older than the failure until the next heartbeats.
  await sleep(HEARTBEATS_MS);
  return elapsedMs;
}
