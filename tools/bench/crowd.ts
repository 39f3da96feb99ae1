/**
 * This benchmark (`deno run -A tools/bench/crowd.ts`) measures a consumer group that grows to 500
 * members on 500 partitions. It takes two minutes on an idle machine.
 */

import { eventually, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { QueueCluster } from "../harness/queue_cluster.ts";
import type { MemberOptions, MembersRequest } from "./crowd_members.ts";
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
const MEMBER_THREADS = 5;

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

/** The members of a group, spread evenly over worker threads. */
class Members {
  size = 0;
  private readonly workers = Array.from(
    { length: MEMBER_THREADS },
    () => new Worker(new URL("crowd_members.ts", import.meta.url), { type: "module" }),
  );

  add(options: MemberOptions): void {
    this.workers[this.size++ % MEMBER_THREADS].postMessage(options);
  }

  /** Returns whether each partition is assigned to one member and the assignment is balanced. */
  async isSettled(): Promise<boolean> {
    const counts = await this.request("count");
    const least = Math.floor(PARTITIONS / this.size);
    return counts.reduce((sum, count) => sum + count, 0) === PARTITIONS &&
      counts.every((count) => count === least || count === least + 1);
  }

  async removeAll(): Promise<void> {
    await this.request("stop");
    this.size = 0;
  }

  close(): void {
    for (const worker of this.workers) worker.terminate();
  }

  private async request(request: MembersRequest): Promise<number[]> {
    const responses = this.workers.map((worker) =>
      new Promise<number[]>((resolve) => {
        worker.onmessage = ({ data }: MessageEvent<number[]>) => resolve(data);
        worker.postMessage(request);
      })
    );
    return (await Promise.all(responses)).flat();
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

if (import.meta.main) {
  const rows: (string | number)[][] = [];
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness);
    await cluster.createTopic(TOPIC, PARTITIONS);
    const elections = () =>
      cluster.servers.flatMap(({ process }) => process.lines("stderr"))
        .filter((line) => line.includes("became leader")).length;
    const members = new Members();
    // Wait until all partitions are bootstrapped and their leaders are balanced.
    for (let before = 0; before < PARTITIONS || before < elections();) {
      before = elections();
      await sleep(5_000);
    }
    const sender = new Sender(cluster.bootstrap);
    await sleep(1_000);
    for (const [at, stages] of GROUPS.entries()) {
      for (const { size, everyMs } of stages) {
        const before = elections();
        await sender.longestMs();
        while (members.size < size) {
          members.add({ bootstrap: cluster.bootstrap, group: `g${at}`, topic: TOPIC });
          if (everyMs > 0) await sleep(everyMs);
        }
        const startMs = nowMs();
        await eventually("the group to settle", () => members.isSettled(), SETTLED_MS);
        const tookMs = nowMs() - startMs;
        const joined = everyMs > 0 ? `${everyMs} ms apart` : "at once";
        const times = [tookMs, await sender.longestMs()].map((time) => `${Math.round(time)} ms`);
        rows.push([size, joined, ...times, elections() - before]);
        console.error(rows[rows.length - 1].join(" | "));
      }
      await members.removeAll();
    }
    members.close();
    sender.stop();
  });
  await report(null, TITLES, rows);
}
