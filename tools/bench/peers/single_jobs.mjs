// This program is the producer or the worker of ../jobs/everyday.ts. Its arguments are the server's
// port and, for trilog, the bundled client library and `workflow` or `plain`.
// It reads lines such as `paced 200 1 400`, and answers each with a line of JSON.

import { equal } from "node:assert/strict";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const CONCURRENCY = 10;
const TIMEOUT_MS = 60_000;
const [port, library, form] = process.argv.slice(2);

// Unlike `performance.now`, this clock is the same in all processes.
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

async function trilog() {
  const { Client } = await import(library);
  const client = await Client.connect({ bootstrap: [`127.0.0.1:${port}`] });
  const queues = {};
  const omitsHistory = form === "plain";
  const open = (name) =>
    omitsHistory ? client.queue(name, { history: false }) : client.workflow(name, { version: 1 });
  const queue = (name) => queues[name] ??= open(name);
  return {
    add: (name, data) => queue(name).add(data),
    work: (name, handler) => queue(name).process(handler, { concurrency: CONCURRENCY }).ready,
    withResults: (_name, run) => run((job) => job.result()),
  };
}

function bullmq() {
  // Unlike `import`, `require` searches NODE_PATH.
  const { Queue, QueueEvents, Worker } = createRequire(import.meta.url)("bullmq");
  const connection = { host: "127.0.0.1", port: Number(port) };
  const queues = {};
  return {
    add: (name, data) => (queues[name] ??= new Queue(name, { connection })).add("job", data),
    work: (name, handler) =>
      new Worker(name, handler, { connection, concurrency: CONCURRENCY }).waitUntilReady(),
    async withResults(name, run) {
      const events = new QueueEvents(name, { connection });
      await events.waitUntilReady();
      // The listener misses events until its first read has reached Redis.
      await sleep(100);
      return await run((job) => job.waitUntilFinished(events, TIMEOUT_MS)).finally(() =>
        events.close()
      );
    },
  };
}

const system = library === undefined ? bullmq() : await trilog();
const add = (name) => system.add(name, { sentMs: nowMs(), text: "x".repeat(70) });
const delays = [];

async function perSecond(count, run) {
  const startMs = nowMs();
  for (let at = 0; at < count; at += 1) await run();
  return count / (nowMs() - startMs) * 1_000;
}

const commands = {
  async work(queue) {
    await system.work(`q${queue}`, ({ data }) => {
      delays.push(nowMs() - data.sentMs);
      return Promise.resolve("done");
    });
  },
  /** Returns the milliseconds from the call of `add` to the handler, for each job. */
  async collect(count) {
    const endMs = nowMs() + TIMEOUT_MS;
    while (delays.length < count && nowMs() < endMs) await sleep(5);
    equal(delays.length, count, "every job must arrive once");
    return delays.splice(0);
  },
  async paced(rate, queues, count) {
    const [startMs, adding] = [nowMs(), []];
    for (let at = 0; at < count; at += 1) {
      // The gaps vary, so that the jobs keep no fixed distance from a server's timers.
      const waitMs = startMs + (at + 0.5 + (at * 0.618 % 1) / 2) * 1_000 / rate - nowMs();
      if (waitMs > 0) await sleep(waitMs);
      adding.push(add(`q${at % queues}`));
    }
    await Promise.all(adding);
  },
  adds: (count) => perSecond(count, () => add("unread")),
  results: (count) =>
    system.withResults(
      "q0",
      (resultOf) => perSecond(count, async () => equal(await resultOf(await add("q0")), "done")),
    ),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...numbers] = line.split(" ");
  console.log(JSON.stringify(await commands[name](...numbers.map(Number)) ?? null));
}
process.exit();
