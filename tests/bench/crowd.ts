/**
 * This benchmark (`deno run -A tests/bench/crowd.ts`) measures a consumer group that grows to 500
 * members on 500 partitions. It writes a table in docs/figures.md and takes two minutes on an idle
 * machine.
 */

import { Client, type Consumer } from "../../lib/queue/client/mod.ts";
import { eventually, nowMs, sleep, withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import type { SenderOptions } from "./crowd_sender.ts";
import { report } from "./figures.ts";

const TITLES = [
  "members",
  "they join",
  "stable after the last join",
  "longest produce",
  "elections",
];
const PARTITIONS = 500;
const TOPIC = "crowd";
const SETTLED_MS = 60_000;

/** A stage of growth, with the group size at its end and the interval between two joins. */
interface Stage {
  readonly size: number;
  readonly everyMs: number;
}

/** The first group grows in stages. All members of the second group join at once. */
const GROUPS: readonly (readonly Stage[])[] = [
  [100, 200, 300, 400, 500].map((size) => ({ size, everyMs: 20 })),
  [{ size: 500, everyMs: 0 }],
];

/** A consumer that has its own connection, as it would in a separate process. */
class Member {
  readonly client: Client;
  readonly consumer: Consumer;
  private readonly reading: Promise<void>;

  constructor(bootstrap: string, group: string) {
    this.client = Client.unconnected({ bootstrap: bootstrap.split(",") });
    this.consumer = this.client.consumer(group, [TOPIC]);
    this.reading = this.read();
  }

  async stop(): Promise<void> {
    await this.consumer.stop();
    await this.reading;
    this.client.close();
  }

  private async read(): Promise<void> {
    while (await this.consumer.next() !== null);
  }
}

/** A producer that runs while the members join. */
class Sender {
  private readonly worker = new Worker(new URL("crowd_sender.ts", import.meta.url), {
    type: "module",
  });

  constructor(bootstrap: string) {
    const sending: SenderOptions = { bootstrap, topic: TOPIC, partitions: PARTITIONS };
    this.worker.postMessage(sending);
  }

  /** Returns the highest produce latency since the last call, in milliseconds. */
  longestMs(): Promise<number> {
    return new Promise((resolve) => {
      this.worker.onmessage = ({ data }: MessageEvent<number>) => resolve(data);
      this.worker.postMessage(null);
    });
  }

  stop(): void {
    this.worker.terminate();
  }
}

/** Returns whether each partition is assigned to one member and the assignment is balanced. */
function isSettled(members: readonly Member[]): boolean {
  const shares = members.map(({ consumer }) => consumer.assigned.length);
  const least = Math.floor(PARTITIONS / members.length);
  return shares.reduce((sum, share) => sum + share, 0) === PARTITIONS &&
    shares.every((share) => share === least || share === least + 1);
}

if (import.meta.main) {
  const rows: (string | number)[][] = [];
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness);
    await cluster.createTopic(TOPIC, PARTITIONS);
    const elections = () =>
      cluster.servers.flatMap(({ process }) => process.lines("stderr"))
        .filter((line) => line.includes("became leader")).length;
    // Wait until all partitions are bootstrapped and their leaders are balanced.
    for (let before = 0; before < PARTITIONS || before < elections();) {
      before = elections();
      await sleep(5_000);
    }
    const sender = new Sender(cluster.bootstrap);
    await sleep(1_000);
    for (const [at, stages] of GROUPS.entries()) {
      const members: Member[] = [];
      for (const { size, everyMs } of stages) {
        const before = elections();
        await sender.longestMs();
        while (members.length < size) {
          members.push(new Member(cluster.bootstrap, `g${at}`));
          if (everyMs > 0) await sleep(everyMs);
        }
        const startMs = nowMs();
        await eventually("the group to settle", () => isSettled(members) || null, SETTLED_MS);
        const tookMs = nowMs() - startMs;
        const joined = everyMs > 0 ? `${everyMs} ms apart` : "at once";
        const times = [tookMs, await sender.longestMs()].map((time) => `${Math.round(time)} ms`);
        rows.push([size, joined, ...times, elections() - before]);
        console.error(rows[rows.length - 1].join(" | "));
      }
      await Promise.all(members.map((member) => member.stop()));
    }
    sender.stop();
  });
  await report("crowd", TITLES, rows);
}
