/**
 * The first handler of each kind enters a store, and the program prints what later handlers see.
 * Node.js tracks promises only once a store is in use, so each case needs a process of its own.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, PermanentError } from "trilog-client";

const [bootstrap, kind, moment] = process.argv.slice(2);
const client = await Client.connect({ bootstrap: [bootstrap] });
const [name, user, seen] = [`${kind}-${moment}`, new AsyncLocalStorage(), []];

async function visit() {
  if (moment === "late") await sleep(1);
  seen.push(user.getStore() ?? null);
  if (seen.length === 1) user.enterWith("ann");
}

async function runJobs(queue, worker) {
  const jobs = await Promise.all([1, 2].map((number) => queue.add(number)));
  await Promise.allSettled(jobs.map((job) => job.result()));
  await worker.stop();
}

const later = client.queue(`${name}-later`);
const laterWorker = later.process(visit);
if (kind === "queue" || kind === "workflow") {
  const queue = client[kind](name);
  await runJobs(queue, queue.process(visit));
} else if (kind === "onDead") {
  const queue = client.queue(name);
  const fail = () => Promise.reject(new PermanentError("failed"));
  await runJobs(queue, queue.process(fail, { onDead: visit, onError() {} }));
} else {
  await client.createTopic(name);
  for (const value of ["a", "b"]) await client.enqueue(name, value);
  const listeners = kind === "onAssigned" ? { onAssigned: visit } : {};
  await client.consumer(name, [name], { until: () => 2, ...listeners }).each(visit);
}
await runJobs(later, laterWorker);
console.log(JSON.stringify(seen));
client.close();
