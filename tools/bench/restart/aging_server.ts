/** One server of a build runs workflows in 16 queues, and is restarted on the same directory. */

import type { Client } from "../../../lib/client/mod.ts";
import {
  eventually,
  freeAddress,
  type Harness,
  nowMs,
  type RunningProcess,
  sleep,
} from "../../harness/harness.ts";
import { internalLogBytes } from "./internal_logs.ts";
import { spentMicros } from "../processor_time.ts";

const QUEUES = Array.from({ length: 16 }, (_, at) => `orders-${at}`);
const STEPS = ["check", "reserve", "charge", "pack", "ship"];
/** Each caller adds a batch, and waits until the handlers of all its jobs have ended. */
const [CALLERS_PER_QUEUE, BATCH] = [2, 25];
const TIMEOUT_MS = 600_000;
/** A server has copied its history and finished its checkpoints this long after its last entry. */
const SETTLE_MS = 2_000;
/** Each probe costs the server CPU time, so they are not frequent. */
const PROBE_MS = 50;

export interface Fill {
  readonly jobsPerSecond: number;
  /** The time of each job from the call that adds it until its last step is stored. */
  readonly latenciesMs: readonly number[];
}

export interface Restart {
  /** The CPU time of the new process until it is ready. */
  readonly cpuMs: number;
  /** The size of the internal logs that it has found. */
  readonly logBytes: number;
}

export class AgingServer {
  private readonly address = freeAddress();
  private readonly data: string;
  private process: RunningProcess | null = null;

  constructor(private readonly harness: Harness, private readonly library: typeof Client) {
    this.data = harness.temporaryDirectory();
  }

  /** Returns the CPU milliseconds until the server is ready. */
  async start(): Promise<number> {
    const flags = ["--data", this.data, "--listen", this.address];
    const { pid } = this.process = this.harness.start("server", ...flags);
    const isReady = async () => {
      await sleep(PROBE_MS);
      return await this.get("health/ready") !== null;
    };
    await eventually("readiness", isReady, TIMEOUT_MS);
    return spentMicros([pid]) / 1_000;
  }

  async restart(kind: "clean" | "kill"): Promise<Restart> {
    await sleep(SETTLE_MS);
    await (kind === "clean" ? this.process!.terminate() : this.process!.kill());
    const logBytes = internalLogBytes(this.data);
    return { cpuMs: await this.start(), logBytes };
  }

  /** Runs workflows with the default settings, unless `options` changes them. */
  async fill(count: number, options = {}): Promise<Fill> {
    const bootstrap = [this.address];
    const client = await this.library.connect({ bootstrap, timeoutMs: TIMEOUT_MS });
    try {
      const latenciesMs: number[] = [];
      const startMs = nowMs();
      const share = Math.ceil(count / QUEUES.length);
      const endsMs = await Promise.all(
        QUEUES.map((name) => runQueue(client, name, options, share, latenciesMs)),
      );
      const jobsPerSecond = latenciesMs.length / (Math.max(...endsMs) - startMs) * 1_000;
      return { jobsPerSecond, latenciesMs };
    } finally {
      client.close();
    }
  }

  /** Shortens the time for which results are kept to a second, and waits until all have expired. */
  async expireResults(): Promise<void> {
    // A queue with a history must keep its results for ten minutes.
    await this.fill(QUEUES.length, { history: null, keepResultsMs: 1_000 });
    await eventually("the expiry of all results", async () => {
      const counts = [
        ...(await this.get("metrics"))!.matchAll(/^trilog_jobs_results\{.*\} (\S+)$/gm),
      ];
      return counts.length === QUEUES.length && counts.every(([, count]) => count === "0");
    }, TIMEOUT_MS);
  }

  private async get(path: string): Promise<string | null> {
    const response = await fetch(`http://${this.address}/${path}`);
    const text = await response.text();
    return response.ok ? text : null;
  }
}

/** Returns the time at which the last handler has ended. */
async function runQueue(
  client: Client,
  name: string,
  options: object,
  count: number,
  latenciesMs: number[],
): Promise<number> {
  const queue = client.workflow<{ order: number }>(name, { version: 1, ...options });
  const onEnded = new Map<number, () => void>();
  const worker = queue.process(async (job) => {
    for (const step of STEPS) await job.step(step, () => job.data.order);
    onEnded.get(job.data.order)?.();
    onEnded.delete(job.data.order);
  }, { concurrency: CALLERS_PER_QUEUE * BATCH });
  let added = 0;
  const call = async () => {
    while (added < count) {
      const orders = Array.from({ length: Math.min(BATCH, count - added) }, () => added++);
      const startMs = nowMs();
      const ended = orders.map((order) =>
        new Promise<void>((resolve) => onEnded.set(order, resolve))
          .then(() => latenciesMs.push(nowMs() - startMs))
      );
      await queue.addMany(orders.map((order) => ({ data: { order } })));
      await Promise.all(ended);
    }
  };
  await Promise.all(Array.from({ length: CALLERS_PER_QUEUE }, call));
  const endMs = nowMs();
  await worker.stop();
  return endMs;
}
