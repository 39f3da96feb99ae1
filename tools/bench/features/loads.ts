/** The loads of `deno task bench features`. `loads.py` has a function for each, under the same name. */

import { assertEquals } from "@std/assert";
import type { Client, Queue } from "../../../lib/client/mod.ts";
import { nowMs } from "../../harness/harness.ts";

/** Each function that uses an interface returns the milliseconds of its work. */
export interface Load {
  /** `N` stands for the size. */
  readonly title: string;
  readonly sizes: readonly number[];
  prepare?(client: Client, name: string, size: number): Promise<unknown>;
  library(client: Client, name: string, size: number): Promise<number>;
  http?(url: string, name: string, size: number): Promise<number>;
}

const RESULT = "r".repeat(2_000);
const WORKER = { concurrency: 10, stopOnSignal: false };
const PATIENT = { timeoutMs: 300_000 };

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = nowMs();
  await work();
  return nowMs() - startMs;
}

async function repeat(count: number, call: (at: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < count; at += 1) await call(at);
}

async function post<Fields>(url: string, body: unknown): Promise<Fields> {
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return await response.json();
}

const numbers = (length: number) => Array.from({ length }, (_, at) => at);
const rowsOf = (size: number) => numbers(size).map((id) => ({ id, name: `n${id}`, tags: [1.5] }));

/** Adds jobs to a queue that has a worker, and resolves when the last one is done. */
export async function runJobs(queue: Queue<number, number>, count: number): Promise<void> {
  const jobs = await Promise.all(numbers(count).map((at) => queue.add(at)));
  await jobs.at(-1)!.result(PATIENT);
}

const declare = (client: Client, name: string) => client.queue(name).add("first", { id: "x" });

function addsWith(
  title: string,
  optionsOf: (at: number) => { id: string; singleton?: "replace" },
): Load {
  return {
    title,
    sizes: [20, 1_000],
    prepare: declare,
    library(client, name, size) {
      const queue = client.queue(name);
      return timed(() => repeat(size, (at) => queue.add(at, optionsOf(at))));
    },
    http: (url, name, size) =>
      timed(() =>
        repeat(size, (at) => post(`${url}/topics/${name}/messages`, { json: at, ...optionsOf(at) }))
      ),
  };
}

export const LOADS: Readonly<Record<string, Load>> = {
  ids: addsWith("N jobs with new ids, one after the other", (at) => ({ id: `id ${at}` })),
  singletons: addsWith("N singleton jobs that replace each other", () => (
    { id: "x", singleton: "replace" }
  )),
  signals: {
    title: "N signals that queue up for one job",
    sizes: [10, 600],
    async library(client, name, size) {
      const queue = client.queue(name);
      const worker = queue.process(async (job) => {
        await repeat(size, (at) => job.waitFor(`item ${at}`, { signals: ["item"] }));
      }, WORKER);
      const job = await queue.add(0);
      // A job holds 100 signals that it has not consumed.
      const send = (at: number): Promise<unknown> =>
        job.signal("item", at).catch((error) => {
          if (error.code !== "storage_full") throw error;
          return send(at);
        });
      return await timed(() => repeat(size, send).then(() => job.result(PATIENT)))
        .finally(() => worker.stop());
    },
  },
  children: {
    title: "N children with results of 2 KB",
    sizes: [10, 1_000],
    async library(client, name, size) {
      const [parents, children] = [client.queue(name), client.queue(`${name}-children`)];
      const workers = [
        children.process(() => RESULT, WORKER),
        parents.process(async (job) => {
          return (await job.children("all", numbers(size).map((at) => children.child(at)))).length;
        }, WORKER),
      ];
      await Promise.all(workers.map(({ ready }) => ready));
      const ms = await timed(async () => {
        assertEquals(await (await parents.add(0)).result(PATIENT), size);
      });
      await Promise.all(workers.map((worker) => worker.stop()));
      return ms;
    },
  },
  values: {
    title: "20 jobs whose checked values have N objects",
    sizes: [10, 8_000],
    prepare: declare,
    library(client, name, size) {
      const [queue, value] = [client.queue(name), rowsOf(size)];
      return timed(() => repeat(20, () => queue.add(value)));
    },
    http(url, name, size) {
      const json = rowsOf(size);
      return timed(() => repeat(20, () => post(`${url}/topics/${name}/messages`, { json })));
    },
  },
  consumer: {
    title: "a consumer reads and confirms N messages",
    sizes: [20, 3_000],
    async prepare(client, name, size) {
      await client.createTopic(name, { partitions: 1 });
      const producer = client.producer();
      await Promise.all(numbers(size).map((at) => producer.send(name, { value: `${at}` })));
    },
    library(client, name, size) {
      const consumer = client.consumer("reader", [name]);
      return timed(() =>
        consumer.each(({ offset }) => void (offset === size - 1 && consumer.stop()))
      );
    },
  },
  search: {
    title: "a search for a text in N finished jobs",
    sizes: [100, 20_000],
    async prepare(client, name, size) {
      const queue = client.queue<number, number>(name);
      const worker = queue.process((job) => job.data, { ...WORKER, concurrency: 100 });
      await runJobs(queue, size);
      await worker.stop();
    },
    library: (client, name) =>
      timed(async () => {
        let after: string | undefined;
        do after = (await client.queue(name).search({ text: "absent", after })).next ??
          undefined; while (after !== undefined);
      }),
    // The dashboard's page sends these requests.
    http: (url, group) =>
      timed(async () => {
        let after: string | undefined;
        do {
          const request = { group, text: "absent", after };
          after = (await post<{ next: string | null }>(`${url}/jobs/search`, request)).next ??
            undefined;
        } while (after !== undefined);
      }),
  },
};
