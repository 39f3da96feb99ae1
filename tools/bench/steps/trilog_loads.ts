/** This module runs the loads that ../steps.ts compares with other systems on trilog. */

import { assertEquals } from "@std/assert";
import { Client, type Queue } from "../../../lib/client/mod.ts";
import { type Harness, nowMs } from "../../harness/harness.ts";
import { startServers } from "../job_queues.ts";
import { openDefaultWorkflow, type OpenQueue } from "../open_queue.ts";

/** A running system that can repeat one load. */
export interface Measurement {
  /** Runs the load with this many jobs at a time, and returns its figure. */
  run(concurrency: number): Promise<number>;
  stop?(): Promise<unknown>;
}

// These values match ../peers/dbos_steps.mjs and ../peers/bullmq_flows.mjs.
const STEPS = 10;
const CHILDREN = 1_000;
/** With its quotation marks, this text is 200 bytes of JSON. */
export const STEP_VALUE = "v".repeat(198);

/** Starts three servers, and creates queues with steps whose leaders no longer move. */
export async function startWithQueues(
  harness: Harness,
  names: readonly string[],
  open: OpenQueue,
  library = Client,
) {
  const started = await startServers(harness, library);
  for (const name of names) await open(started.client, name).counts();
  await started.servers.waitForSize(3, 3);
  await started.servers.cluster.leadersSettled();
  return started;
}

/** The figure is the number of steps per second. */
export async function trilogSteps(
  harness: Harness,
  durationMs: number,
  library = Client,
  open = openDefaultWorkflow,
): Promise<Measurement> {
  const { client } = await startWithQueues(harness, ["steps"], open, library);
  return { run: (concurrency) => runSteps(open(client, "steps"), concurrency, durationMs) };
}

async function runSteps(
  queue: Queue<null, number>,
  concurrency: number,
  durationMs: number,
): Promise<number> {
  const worker = queue.process(async (job) => {
    let length = 0;
    for (let at = 0; at < STEPS; at += 1) {
      length += (await job.step(`step ${at}`, () => STEP_VALUE)).length;
    }
    return length;
  }, { concurrency });
  await worker.ready;
  const startMs = nowMs();
  let steps = 0;
  await Promise.all(Array.from({ length: concurrency }, async () => {
    do {
      assertEquals(await (await queue.add(null)).result(), STEPS * STEP_VALUE.length);
      steps += STEPS;
    } while (nowMs() < startMs + durationMs);
  }));
  const perSecond = steps / (nowMs() - startMs) * 1_000;
  await worker.stop();
  return perSecond;
}

/** The figure is the number of milliseconds from adding a parent until it has its result. */
export async function trilogChildren(
  harness: Harness,
  library = Client,
  open = openDefaultWorkflow,
): Promise<Measurement> {
  const { client } = await startWithQueues(harness, ["parents", "children"], open, library);
  return { run: (concurrency) => runChildren(client, open, concurrency) };
}

async function runChildren(client: Client, open: OpenQueue, concurrency: number): Promise<number> {
  const parents = open<null, number>(client, "parents");
  const children = open<number, number>(client, "children");
  const workers = [
    children.process((job) => job.data + 1, { concurrency }),
    parents.process(async (job) => {
      const all = Array.from({ length: CHILDREN }, (_, at) => children.child(at));
      return (await job.children("all", all)).reduce((sum, { result }) => sum + result!, 0);
    }),
  ];
  await Promise.all(workers.map(({ ready }) => ready));
  const startMs = nowMs();
  const sum = await (await parents.add(null)).result();
  const elapsedMs = nowMs() - startMs;
  assertEquals(sum, CHILDREN * (CHILDREN + 1) / 2);
  await Promise.all(workers.map((worker) => worker.stop()));
  return elapsedMs;
}
