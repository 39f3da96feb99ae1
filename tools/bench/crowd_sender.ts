/**
 * This worker sends messages one at a time to the partitions in round-robin order. It runs in its
 * own thread so that the measured latency does not include the delays of the consumers' event
 * loops.
 */

import { Client } from "../../lib/client/mod.ts";
import { nowMs, sleep } from "../harness/harness.ts";

/**
 * The first message to the worker, which starts it. Any later message requests the highest latency.
 */
export interface SenderOptions {
  readonly bootstrap: string;
  readonly topic: string;
  readonly partitions: number;
}

const PAUSE_MS = 5;

const worker = globalThis as unknown as Worker;
let longestMs = 0;

async function send({ bootstrap, topic, partitions }: SenderOptions): Promise<never> {
  const producer = Client.unconnected({ bootstrap: bootstrap.split(",") }).producer();
  for (let sent = 0;; sent += 1) {
    const startMs = nowMs();
    await producer.send(topic, { value: "message", partition: sent % partitions });
    longestMs = Math.max(longestMs, nowMs() - startMs);
    await sleep(PAUSE_MS);
  }
}

worker.onmessage = ({ data }: MessageEvent<SenderOptions | null>) => {
  if (data !== null) return void send(data);
  worker.postMessage(longestMs);
  longestMs = 0;
};
