// This program fills a queue, and then starts the workers that empty it. Its argument is that of
// application.mjs. It reads lines such as `20000 3`, which give the number of jobs and the steps of
// each, and answers with the jobs per second and this process's microseconds of CPU time a job.

import { equal } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { connectToTrilog, redisConnection } from "./adapters.mjs";

const WORKERS = 10;
const CONCURRENCY = 100;
const BATCH_JOBS = 1_000;
/** With its quotation marks, this text is 100 bytes of JSON. */
const TEXT = "x".repeat(98);

async function trilog(target, name) {
  const queue = (await connectToTrilog(target))(name);
  return {
    add: (jobs) => queue.addMany(jobs),
    completed: async () => (await queue.counts()).completed,
    startWorker(handler) {
      const worker = queue.process(handler, { concurrency: CONCURRENCY });
      return () => worker.stop();
    },
  };
}

function bullmq(target, name) {
  // Unlike `import`, `require` searches NODE_PATH.
  const { Queue, Worker } = createRequire(import.meta.url)("bullmq");
  const connection = redisConnection(target);
  const queue = new Queue(name, { connection });
  return {
    add: (jobs) => queue.addBulk(jobs.map(({ data }) => ({ name: "job", data }))),
    completed: () => queue.getCompletedCount(),
    startWorker(handler) {
      const worker = new Worker(name, handler, { connection, concurrency: CONCURRENCY });
      return () => worker.close();
    },
  };
}

/** The time runs from the first handler until all outcomes are stored and the workers have left. */
async function measure(queue, count, steps) {
  for (let left = count; left > 0; left -= BATCH_JOBS) {
    await queue.add(Array.from({ length: Math.min(left, BATCH_JOBS) }, () => ({ data: TEXT })));
  }
  const completedBefore = await queue.completed();
  let [left, start, stops] = [count, null, []];
  await new Promise((resolve) => {
    const handler = async (job) => {
      start ??= { ms: performance.now(), usage: process.cpuUsage() };
      for (let step = 0; step < steps; step += 1) await job.step(`step ${step}`, () => TEXT);
      if (--left === 0) resolve();
      return "done";
    };
    stops = Array.from({ length: WORKERS }, () => queue.startWorker(handler));
  });
  await Promise.all(stops.map((stop) => stop()));
  const [elapsedMs, { user, system }] = [
    performance.now() - start.ms,
    process.cpuUsage(start.usage),
  ];
  equal(await queue.completed() - completedBefore, count, "every job must complete once");
  return { perSecond: count / elapsedMs * 1_000, workerMicros: (user + system) / count };
}

const target = JSON.parse(process.argv[2]);
const tlsCa = readFileSync(target.authorityFile, "utf8");
const queue = await { trilog, bullmq }[target.kind]({ ...target, tlsCa }, "jobs-backlog");
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await measure(queue, ...line.split(" ").map(Number))));
}
process.exit();
