/** This module sends bursts of requests of 1 MB for `deno task bench small-machine --bursts`. */

import { Client, type Queue } from "../../lib/client/mod.ts";
import { eventually, type Harness, sleep } from "../harness/harness.ts";

const SENDERS = 100;
const TEXT = "x".repeat(1_000_000);
const TOPIC = "bursts";
/** Amazon's SDKs make this many attempts by default. */
const HTTP_ATTEMPTS = 3;
const TIMEOUT_MS = 120_000;

/** Each burst has one request of each sender. A request rejects if it has finally failed. */
export async function prepareBursts(
  harness: Harness,
  address: string,
): Promise<Record<string, () => Promise<unknown>[]>> {
  const each = <T>(run: (at: number) => T) => Array.from({ length: SENDERS }, (_, at) => run(at));
  const clients = await Promise.all(
    each(() => Client.connect({ bootstrap: [address] }, TIMEOUT_MS)),
  );
  for (const client of clients) harness.defer(() => client.close());
  const queues = each((at) => clients[at].queue<string>(`q${at}`));
  await clients[0].createTopic(TOPIC);
  for (const queue of queues) await queue.counts();
  const body = JSON.stringify({ text: TEXT });
  return {
    "messages over HTTP": () =>
      each(() => post(`http://${address}/topics/${TOPIC}/messages`, body)),
    "jobs for 100 queues": () => queues.map((queue) => queue.add(TEXT)),
    "a worker for each of those jobs": () => queues.map(runOneJob),
  };
}

async function post(url: string, body: string): Promise<void> {
  const headers = { "content-type": "application/json" };
  for (let attempt = 1;; attempt += 1) {
    const response = await fetch(url, { method: "POST", headers, body });
    const text = await response.text();
    if (response.ok) return;
    if (attempt === HTTP_ATTEMPTS) throw new Error(text);
    await sleep(Math.random() * 1_000 * attempt);
  }
}

async function runOneJob(queue: Queue<string>): Promise<void> {
  let hasRun = false;
  const worker = queue.process(() => void (hasRun = true));
  await eventually(`the job of ${queue.name}`, () => hasRun, TIMEOUT_MS);
  await worker.stop();
}
