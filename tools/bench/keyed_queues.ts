/** This module fills queues with the jobs of many keys, and measures what it costs to finish them. */

import { ignoreBecause } from "../../lib/base/async/ignored_failures.ts";
import { Client, type PerKeyOptions } from "../../lib/client/mod.ts";
import { eventually, type Harness, nowMs, sleep } from "../harness/harness.ts";
import { formatInteger } from "./figures.ts";
import { PAYLOAD, startServers } from "./job_queues.ts";
import { bytesRead, spentMicros } from "./processor_time.ts";

export interface Backlog {
  readonly jobs: number;
  readonly keys: number;
  readonly layout: "interleaved" | "together";
  readonly perKey: PerKeyOptions | null;
}

export interface Cost {
  readonly perSecond: number;
  /** The CPU time of all servers, and the bytes that they have read, for each job. */
  readonly micros: number;
  readonly bytesRead: number;
}

// These values match those of job_queues.ts.
const WORKERS = 100;
const PREFETCH = 10;
const IN_FLIGHT = 1_000;
const VALUE = JSON.stringify(PAYLOAD);
/** It exceeds the target for another key's job, so that job misses it if any other goes first. */
const SLOW_JOB_MS = 80;
const OTHER_KEY = "other";
const TIMEOUT_MS = 600_000;

/** Each queue is a topic with one partition, and a group of the same name. */
export class KeyedQueues {
  private queueCount = 0;

  private constructor(private readonly client: Client, readonly pids: readonly number[]) {}

  static async start(harness: Harness, library = Client): Promise<KeyedQueues> {
    const { client, pids } = await startServers(harness, library);
    return new KeyedQueues(client, pids);
  }

  /** Creates a queue, and returns its name once its coordinator has scanned all jobs. */
  async fill({ jobs, keys, layout, perKey }: Backlog): Promise<string> {
    const name = `keys-${this.queueCount += 1}`;
    await this.client.createTopic(name, { partitions: 1 });
    const group = this.client.jobs(name);
    await group.configure({ topics: [name], ...perKey && { perKey } });
    const producer = this.client.producer();
    let sent = 0;
    await Promise.all(Array.from({ length: IN_FLIGHT }, async () => {
      for (let at = sent++; at < jobs; at = sent++) {
        const number = layout === "together" ? Math.floor(at * keys / jobs) : at % keys;
        await producer.send(name, { key: `tenant-${number}`, value: VALUE });
      }
    }));
    await producer.stop();
    await eventually("the scan", async () => (await group.counts()).ready === jobs, TIMEOUT_MS);
    return name;
  }

  /** Completes at least `count` jobs. */
  async finish(name: string, count: number): Promise<Cost> {
    const { promise: hasFinished, resolve } = Promise.withResolvers<void>();
    const before = { micros: spentMicros(this.pids), bytes: bytesRead(this.pids) };
    let [firstMs, done] = [0, 0];
    const workers = Array.from({ length: WORKERS }, () => {
      return this.client.work(name, { group: name, prefetch: PREFETCH });
    });
    const running = workers.map(async (worker) => {
      for (let job = await worker.next(); job !== null; job = await worker.next()) {
        firstMs ||= nowMs();
        job.done().then(
          () => (done += 1) === count && resolve(),
          ignoreBecause("the job runs again"),
        );
      }
    });
    await Promise.race([hasFinished, ...running]);
    const cost = {
      perSecond: done / (nowMs() - firstMs) * 1_000,
      micros: (spentMicros(this.pids) - before.micros) / done,
      bytesRead: (bytesRead(this.pids) - before.bytes) / done,
    };
    await Promise.all(workers.map((worker) => worker.stop()));
    console.error(`${formatInteger(nowMs() / 1_000)} s: ${formatInteger(cost.perSecond)} jobs/s`);
    return cost;
  }

  async run(backlog: Backlog): Promise<Cost> {
    const name = await this.fill(backlog);
    const cost = await this.finish(name, backlog.jobs);
    await this.delete(name);
    return cost;
  }

  /**
   * Runs the jobs of a queue one at a time, and adds a job with another key during some of them.
   * Returns the milliseconds from the end of each such job to the start of the added one.
   */
  async measureOtherKey(name: string, perKey: PerKeyOptions, samples: number): Promise<number[]> {
    await this.client.jobs(name).configure({ perKey });
    const times: number[] = [];
    const worker = this.client.work(name, { group: name });
    let freeSinceMs: number | null = null;
    while (times.length < samples) {
      const job = (await worker.next())!;
      if (job.text() === OTHER_KEY) {
        times.push(nowMs() - freeSinceMs!);
        freeSinceMs = null;
      } else {
        const isMeasured = freeSinceMs === null;
        if (isMeasured) await this.client.enqueue(name, OTHER_KEY, { key: OTHER_KEY });
        await sleep(SLOW_JOB_MS);
        if (isMeasured) freeSinceMs = nowMs();
      }
      await job.done();
    }
    await worker.stop();
    return times;
  }

  /** Deletes the group, which frees its memory. Deleting the topic would disturb the next measurement. */
  async delete(name: string): Promise<void> {
    await this.client.jobs(name).delete();
  }
}
