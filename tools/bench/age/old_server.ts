/** This module runs, loads and checks the server of the benchmark. */

import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import {
  freeAddress,
  type Harness,
  nowMs,
  type RunningProcess,
  sleep,
} from "../../harness/harness.ts";
import { checkRange, createOldTopic, fetchOld, PATIENCE_MS } from "./old_topic.ts";
import { generate, type OffsetRange, SEGMENT_BYTES, TOPIC } from "./generate.ts";

const LIVE_MESSAGE_BYTES = 64 * 1024;

export class OldServer {
  readonly address = freeAddress();
  readonly data: string;
  /** The peak of the anonymous memory since the last start. */
  peakMiB = 0;
  private readonly generated: OffsetRange[] = [];
  private process!: RunningProcess;
  private client!: Client;

  constructor(private readonly harness: Harness) {
    this.data = join(harness.temporaryDirectory(), "data");
    const sampler = setInterval(() => this.sample(), 20);
    harness.defer(() => clearInterval(sampler));
  }

  /** Starts the server, and returns the milliseconds until it has stored a message. */
  async start(program: readonly string[], ...flags: string[]): Promise<number> {
    const startMs = nowMs();
    const words = ["server", "--listen", this.address, "--data", this.data, ...flags];
    this.peakMiB = 0;
    this.process = this.harness.startCommand(...program, ...words);
    await this.process.line("stderr", /registered/, { timeoutMs: PATIENCE_MS });
    this.client = await Client.connect({ bootstrap: [this.address] }, PATIENCE_MS);
    if (this.generated.length === 0) await createOldTopic(this.client);
    await this.client.producer().send(TOPIC, { value: new Uint8Array(1) });
    return nowMs() - startMs;
  }

  async stop(): Promise<void> {
    if (this.process.exited) throw new Error("Cannot continue: the server exited or was killed");
    await this.process.terminate();
    await this.client.close();
  }

  generate(batches: number): void {
    const startMs = nowMs();
    this.generated.push(generate([join(this.data, "broker")], batches));
    console.error(`Generated ${batches} batches in ${Math.round(nowMs() - startMs)} ms.`);
  }

  /** Writes enough to cause a checkpoint, and returns the longest wait of a small read meanwhile. */
  async longestPauseMs(): Promise<number> {
    const producer = this.client.producer({ lingerMs: 0, compression: "none" });
    let [longestMs, isWriting] = [0, true];
    const write = async () => {
      for (let bytes = 0; bytes < SEGMENT_BYTES / 2; bytes += LIVE_MESSAGE_BYTES) {
        await producer.send(TOPIC, { value: new Uint8Array(LIVE_MESSAGE_BYTES) });
      }
      await sleep(1_000);
    };
    const probe = async () => {
      while (isWriting) {
        const startMs = nowMs();
        await fetchOld(this.client, 0, 1);
        longestMs = Math.max(longestMs, nowMs() - startMs);
        await sleep(2);
      }
    };
    await Promise.all([write().finally(() => isWriting = false), probe()]);
    return longestMs;
  }

  /** Checks the generated messages at 200 places of each range. Returns their number. */
  async check(): Promise<number> {
    let count = 0;
    for (const range of this.generated) count += await checkRange(this.client, range);
    return count;
  }

  private sample(): void {
    try {
      const status = Deno.readTextFileSync(`/proc/${this.process.pid}/status`);
      this.peakMiB = Math.max(this.peakMiB, Number(/^RssAnon:\s+(\d+)/m.exec(status)![1]) / 1024);
    } catch {
      // The server is not running.
    }
  }
}
