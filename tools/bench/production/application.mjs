// This program adds jobs and runs them, on Node.js or Deno. Its argument is a `Target` of system.ts in
// JSON, with the names of the queues and the login. It reads lines such as `random 50 10 1`, and answers
// each with a line of JSON. A wait is the milliseconds from the call that adds a job to its handler.

import { readFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as adapters from "./adapters.mjs";

const JOB_BYTES = 100;
const WARMING_CALLERS = 24;
const MODULUS = 2 ** 31 - 1;

const target = JSON.parse(process.argv[2]);
const tlsCa = target.authorityFile && readFileSync(target.authorityFile, "utf8");
const open = await adapters[target.kind]({ ...target, tlsCa });
const waiting = new Map();
const adders = await Promise.all(target.queues.map((name) => open(name, handle)));
let jobCount = 0;

function handle(text) {
  waiting.get(text)?.(performance.now());
  waiting.delete(text);
  return Promise.resolve("done");
}

async function waitOfJob(queue) {
  const text = String(jobCount++).padEnd(JOB_BYTES, "x");
  const started = new Promise((resolve) => waiting.set(text, resolve));
  const addedMs = performance.now();
  const [startedMs] = await Promise.all([started, adders[queue](text)]);
  return startedMs - addedMs;
}

async function sleepUntil(ms) {
  if (ms > performance.now()) await sleep(ms - performance.now());
}

const commands = {
  async warm(count) {
    await Promise.all(Array.from({ length: WARMING_CALLERS }, async () => {
      while (count-- > 0) await waitOfJob(count % adders.length);
    }));
    return [];
  },
  /** No arrival waits for an earlier job, so a pause of the servers counts for all that it delays. */
  async random(rate, seconds, seed, queues = adders.length) {
    let state = seed * 7_654_321 % MODULUS;
    const random = () => (state = state * 48_271 % MODULUS) / MODULUS;
    const arrivals = Array.from({ length: Math.ceil(rate * seconds) }, random);
    const [fromMs, waits] = [performance.now(), []];
    for (const part of arrivals.sort((left, right) => left - right)) {
      await sleepUntil(fromMs + part * seconds * 1_000);
      waits.push(waitOfJob(Math.floor(random() * queues)));
    }
    await sleepUntil(fromMs + seconds * 1_000);
    return await Promise.all(waits);
  },
  /** Each caller adds its next job when the handler of its last one has started. */
  async callers(count, seconds, _seed, queues = adders.length) {
    const [untilMs, waits] = [performance.now() + seconds * 1_000, []];
    await Promise.all(Array.from({ length: count }, async () => {
      while (performance.now() < untilMs) waits.push(await waitOfJob(jobCount % queues));
    }));
    return waits;
  },
  async sequential(forMs, pauseMs) {
    const [untilMs, waits] = [performance.now() + forMs, []];
    while (performance.now() < untilMs) {
      waits.push(await waitOfJob(0));
      await sleep(pauseMs);
    }
    return waits;
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...numbers] = line.split(" ");
  console.log(JSON.stringify(await commands[name](...numbers.map(Number))));
}
process.exit();
