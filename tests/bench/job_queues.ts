/** trilog and RabbitMQ as queues of jobs: 100 workers with 10 jobs each, which finish them one by one. */

import { join } from "@std/path";
import { Client, type Job } from "../../lib/queue/client/mod.ts";
import { eventually, type Harness, nowMs, sleep } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { outputOf } from "../programs.ts";
import { load } from "./load.ts";
import { rabbitmq } from "./peers/rabbitmq.ts";
import { pidsOf } from "./processor_time.ts";

export interface JobQueue {
  readonly pids: readonly number[];
  fill(count: number): Promise<unknown>;
  /** Gives the milliseconds from the first job to the last. */
  finish(count: number): Promise<number>;
  /** Sends jobs one by one; gives the milliseconds until each one's worker says `done`, and until that is kept. */
  follow(count: number): Promise<{ readonly said: number[]; readonly kept?: number[] }>;
  /** Workers get each job, and put it off. */
  putOff?(count: number): Promise<unknown>;
}

// peers/go/jobs/main.go has the same, and as many in flight as load.ts.
const WORKERS = 100;
const PREFETCH = 10;
const JOB_BYTES = 100;
const SINGLE_EVERY_MS = 5;

const TOPIC = "jobs";
const PUT_OFF_MS = 3_600_000;
const LONGEST_MS = 600_000;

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
    follow: async (count) => ({ said: await run("follow", count) }),
  };
}

export async function trilogJobs(harness: Harness): Promise<JobQueue> {
  const cluster = await QueueCluster.started(harness);
  await cluster.done(["topic", "create", TOPIC]);
  const client = await Client.connect({ bootstrap: cluster.bootstrap.split(",") });
  harness.defer(() => client.close());
  return {
    pids: pidsOf(cluster.servers),
    fill: (count) => load(cluster.bootstrap, TOPIC, JOB_BYTES, (sent) => sent >= count),
    finish: (count) => sayOfAll(client, count, (job) => job.done()),
    follow: (count) => follow(client, count),
    putOff: (count) => sayOfAll(client, count, (job) => job.release({ in: PUT_OFF_MS })),
  };
}

/** Workers that say something of each job; resolves when so many words are kept, and they have left. */
async function hire(client: Client, count: number, say: (job: Job) => Promise<unknown>) {
  let left = count;
  const workers = Array.from({ length: WORKERS }, () => {
    const worker = client.work(TOPIC, { group: "workers", prefetch: PREFETCH });
    const run = async () => {
      for (let job = await worker.next(); job !== null; job = await worker.next()) {
        void say(job).then(() => left -= 1);
      }
    };
    void run();
    return worker;
  });
  await eventually("a word of all jobs", () => left <= 0 || null, LONGEST_MS);
  await Promise.all(workers.map((worker) => worker.stop()));
}

async function sayOfAll(client: Client, count: number, say: (job: Job) => Promise<void>) {
  let firstMs = 0;
  let lastMs = 0;
  await hire(client, count, (job) => {
    firstMs ||= nowMs();
    return say(job).then(() => lastMs = nowMs());
  });
  return lastMs - firstMs;
}

async function follow(client: Client, count: number) {
  const [sentMs, said, kept]: number[][] = [[], [], []];
  const working = hire(client, count, (job) => {
    const number = Number(job.text());
    const answer = job.done();
    said[number] = nowMs() - sentMs[number];
    return answer.then(() => kept[number] = nowMs() - sentMs[number]);
  });
  await sleep(2_000);
  const producer = client.producer();
  for (let at = 0; at < count; at += 1) {
    sentMs.push(nowMs());
    void producer.send(TOPIC, { value: String(at).padEnd(JOB_BYTES) });
    await sleep(SINGLE_EVERY_MS);
  }
  await working;
  await producer.stop();
  return { said, kept };
}
