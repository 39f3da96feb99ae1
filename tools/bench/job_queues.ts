/**
 * This module runs trilog and RabbitMQ as job queues behind one interface, which peers/bullmq.ts
 * also implements. There are 100 workers, each of which holds 10 jobs and completes them singly.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Prng } from "../../lib/base/prng.ts";
import { callCoordinatorOf } from "../../lib/client/connection/coordinators.ts";
import { Client, type Job, type Queue } from "../../lib/client/mod.ts";
import { DEFAULT_WORK_SETTINGS } from "../../lib/coordinator/jobs/work_rules.ts";
import { PAGE_SPANS, restoreJobsMethod } from "../../lib/protocol/backups/backups.ts";
import { eventually, type Harness, nowMs, sleep } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { outputOf } from "../harness/programs.ts";
import { load } from "./load.ts";
import { rabbitmq } from "./peers/rabbitmq.ts";

export interface JobQueue {
  readonly pids: readonly number[];
  fill(count: number): Promise<unknown>;
  /** Completes `count` jobs and returns the milliseconds from the first job to the last. */
  finish(count: number): Promise<number>;
  /**
   * Like `fill` and then `finish`, but each job has a result of 100 B that is kept. trilog runs these
   * jobs as a workflow with its defaults.
   */
  finishWithResults?(count: number): Promise<number>;
  /**
   * Sends jobs one at a time. Returns, for each job, the milliseconds until its worker calls `done`
   * and until that acknowledgement is committed.
   */
  measureLatency(
    count: number,
  ): Promise<{ readonly acknowledged: number[]; readonly committed?: number[] }>;
  /** Like `measureLatency`, with a workflow instead of a topic and its work group. */
  measureWorkflowLatency?(count: number): Promise<number[]>;
  /** Has the workers receive each job, reject every hundredth with an error, and delay the rest. */
  failJobs?(count: number): Promise<unknown>;
  /**
   * Follows `failJobs`. Returns the milliseconds for each page of the dead jobs, and for a search
   * that matches the error of only one of them.
   */
  listFailedJobs?(count: number): Promise<{ readonly pages: number[]; readonly search: number }>;
  /** Returns a new queue of `count` jobs that became due at random times during the last day. */
  scatter?(count: number): Promise<Pick<JobQueue, "finish">>;
}

// These values match the programs in peers/, and the number of jobs in flight matches load.ts.
const WORKERS = 100;
const PREFETCH = 10;
const JOB_BYTES = 100;
/** With its quotation marks, this text is 100 bytes of JSON. */
export const PAYLOAD = "r".repeat(JOB_BYTES - 2);
const SINGLE_EVERY_MS = 5;

const TOPIC = "jobs";
const GROUP = "workers";
const QUEUE = { topic: TOPIC, group: GROUP };
/** The name of both the topic and the group of the scattered jobs. */
const SCATTERED = "scattered";
const DAY_MS = 86_400_000;
const REJECT_EVERY = 100;
const JOB_DELAY_MS = 3_600_000;
const TIMEOUT_MS = 600_000;

export async function rabbitJobs(harness: Harness): Promise<JobQueue> {
  const program = join(harness.temporaryDirectory(), "jobs");
  const cwd = join(import.meta.dirname!, "peers/go/jobs");
  await outputOf(["go", "build", "-buildvcs=false", "-o", program, "."], { cwd });
  const { pids, address } = await rabbitmq.start(harness);
  const run = async (action: string, count: number) =>
    JSON.parse(await outputOf([program, address!, action, String(count)]));
  return {
    pids: pids(),
    fill: (count) => run("fill", count),
    finish: (count) => run("finish", count),
    measureLatency: async (count) => ({ acknowledged: await run("follow", count) }),
  };
}

/** Starts three servers. `library` is the client library of the harness's build. */
export async function startServers(
  harness: Harness,
  library = Client,
  flags: readonly string[] = [],
) {
  const servers = new Servers(harness);
  const bootstrap = servers.addresses.join(",");
  const pids = [1, 2, 3].map((number) => servers.start(number, "--join", bootstrap, ...flags).pid);
  await servers.waitForSize(3, 3);
  const client = await library.connect({ bootstrap: servers.addresses });
  harness.defer(() => client.close());
  return { servers, bootstrap, pids, client };
}

export async function trilogJobs(harness: Harness, library = Client): Promise<JobQueue> {
  const { servers, bootstrap, pids, client } = await startServers(harness, library);
  await servers.cluster.runOk(["topic", "create", TOPIC]);
  await servers.waitForSize(3, 3);
  return {
    pids,
    fill: (count) => load(bootstrap, TOPIC, JOB_BYTES, (sent) => sent >= count, library),
    finish: (count) => acknowledgeAll(client, count, (job) => job.done()),
    async finishWithResults(count) {
      const queue = client.workflow<string, string>("results", { version: 1 });
      await queue.addMany(Array.from({ length: count }, () => ({ data: PAYLOAD })));
      return await processAll(queue, count);
    },
    measureLatency: (count) => measureLatency(client, count),
    measureWorkflowLatency: (count) => measureWorkflowLatency(client, count),
    failJobs: (count) => failJobs(client, count),
    listFailedJobs: (count) => listFailedJobs(client, count),
    async scatter(count) {
      await servers.cluster.runOk(["topic", "create", SCATTERED]);
      await servers.waitForSize(3, 3);
      await restoreScatteredJobs(client, count);
      await load(bootstrap, SCATTERED, JOB_BYTES, (sent) => sent >= count, library);
      const queue = { topic: SCATTERED, group: SCATTERED };
      return { finish: (count) => acknowledgeAll(client, count, (job) => job.done(), queue) };
    },
  };
}

/**
 * Completes `count` jobs of a queue with a result each. Returns the milliseconds from the first job
 * until all results are committed and the workers have left.
 */
export async function processAll(queue: Queue<string, string>, count: number): Promise<number> {
  const before = (await queue.counts()).completed;
  const { promise: allHandled, resolve } = Promise.withResolvers<void>();
  let [firstMs, left] = [0, count];
  const handler = () => {
    firstMs ||= nowMs();
    if (--left === 0) resolve();
    return PAYLOAD;
  };
  const options = { concurrency: PREFETCH, prefetch: PREFETCH };
  const workers = Array.from({ length: WORKERS }, () => queue.process(handler, options));
  await Promise.race([allHandled, ...workers.map(({ finished }) => finished)]);
  await Promise.all(workers.map((worker) => worker.stop()));
  const elapsedMs = nowMs() - firstMs;
  const [last] = (await queue.results({ limit: 1 })).results;
  assertEquals([(await queue.counts()).completed - before, last.result], [count, PAYLOAD]);
  return elapsedMs;
}

/**
 * Stores the due times as a restore does, because real delays would take a day to pass. The topic
 * must still be empty, or the coordinator would find its messages first.
 */
async function restoreScatteredJobs(client: Client, count: number): Promise<void> {
  const random = new Prng(1);
  const startMs = Date.now() - DAY_MS;
  for (let first = 0; first < count; first += PAGE_SPANS) {
    const jobs = Array.from({ length: Math.min(PAGE_SPANS, count - first) }, () => {
      const timestampMs = startMs + 1_000 * random.below(DAY_MS / 1_000);
      return { count: 1, state: "waiting", attempts: 0, timestampMs, details: null } as const;
    });
    const totals = { finished: 0, lost: 0, totals: null, backlogEnd: 0 };
    const page = { topic: SCATTERED, partition: 0, first, jobs, ...totals };
    const request = { group: SCATTERED, settings: DEFAULT_WORK_SETTINGS, page };
    await callCoordinatorOf(client, SCATTERED, restoreJobsMethod, request, TIMEOUT_MS);
  }
}

function failJobs(client: Client, count: number) {
  let number = 0;
  return acknowledgeAll(
    client,
    count,
    (job) =>
      ++number % REJECT_EVERY === 0
        ? job.reject({ error: new Error(`Mailbox ${number / REJECT_EVERY} is full`) })
        : job.release({ in: JOB_DELAY_MS }),
  );
}

async function listFailedJobs(client: Client, count: number) {
  const jobs = client.jobs(GROUP);
  const dead = Math.floor(count / REJECT_EVERY);
  const pages: number[] = [];
  let listed = 0;
  let after: string | undefined;
  do {
    const startMs = nowMs();
    const page = await jobs.list({ state: "dead", after });
    pages.push(nowMs() - startMs);
    listed += page.jobs.length;
    after = page.next ?? undefined;
  } while (after !== undefined);
  assertEquals(listed, dead);
  const startMs = nowMs();
  const found = await jobs.list({ state: "dead", error: `mailbox ${dead} is full` });
  assertEquals(found.jobs.length, 1);
  return { pages, search: nowMs() - startMs };
}

/**
 * Runs workers that acknowledge each job with the given function. Resolves when `count`
 * acknowledgements are committed and the workers have left the group.
 */
async function runWorkers(
  client: Client,
  count: number,
  acknowledge: (job: Job) => Promise<unknown>,
  { topic, group } = QUEUE,
) {
  let left = count;
  const workers = Array.from({ length: WORKERS }, () => {
    const worker = client.work(topic, { group, prefetch: PREFETCH });
    const run = async () => {
      for (let job = await worker.next(); job !== null; job = await worker.next()) {
        void acknowledge(job).then(() => left -= 1);
      }
    };
    void run();
    return worker;
  });
  await eventually("a word of all jobs", () => left <= 0 || null, TIMEOUT_MS);
  await Promise.all(workers.map((worker) => worker.stop()));
}

async function acknowledgeAll(
  client: Client,
  count: number,
  acknowledge: (job: Job) => Promise<void>,
  queue = QUEUE,
) {
  let firstMs = 0;
  let lastMs = 0;
  await runWorkers(client, count, (job) => {
    firstMs ||= nowMs();
    return acknowledge(job).then(() => lastMs = nowMs());
  }, queue);
  return lastMs - firstMs;
}

async function measureLatency(client: Client, count: number) {
  const [sentMs, acknowledged, committed]: number[][] = [[], [], []];
  const working = runWorkers(client, count, (job) => {
    const number = Number(job.text());
    const answer = job.done();
    acknowledged[number] = nowMs() - sentMs[number];
    return answer.then(() => committed[number] = nowMs() - sentMs[number]);
  });
  await sleep(2_000);
  // Like `queue.add`, the producer must not wait for a batch to fill.
  const producer = client.producer({ lingerMs: 0 });
  for (let at = 0; at < count; at += 1) {
    sentMs.push(nowMs());
    void producer.send(TOPIC, { value: String(at).padEnd(JOB_BYTES) });
    await sleep(SINGLE_EVERY_MS);
  }
  await working;
  await producer.stop();
  return { acknowledged, committed };
}

async function measureWorkflowLatency(client: Client, count: number) {
  const queue = client.workflow<string>("single", { version: 1 });
  const [sentMs, waitsMs]: number[][] = [[], []];
  const handler = ({ data }: { data: string }) => void waitsMs.push(nowMs() - sentMs[Number(data)]);
  const options = { concurrency: PREFETCH, prefetch: PREFETCH };
  const workers = Array.from({ length: WORKERS }, () => queue.process(handler, options));
  await Promise.all(workers.map(({ ready }) => ready));
  await sleep(2_000);
  for (let at = 0; at < count; at += 1) {
    sentMs.push(nowMs());
    void queue.add(String(at).padEnd(PAYLOAD.length));
    await sleep(SINGLE_EVERY_MS);
  }
  await eventually("all jobs", () => waitsMs.length >= count || null, TIMEOUT_MS);
  await Promise.all(workers.map((worker) => worker.stop()));
  return waitsMs;
}
