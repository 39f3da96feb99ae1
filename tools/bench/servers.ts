/**
 * This benchmark (`deno task bench servers`) compares one and three `trilog server` processes with
 * a cluster of three managers and three brokers. All run on this machine at the same time. It
 * takes three minutes.
 *
 *     --rounds N    the number of measurements, of which the median is used (default 3)
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, measureInterleaved, median, report, runBench } from "./figures.ts";
import { memoryMiB, percentOfCore, pidsOf } from "./processor_time.ts";

const IDLE_MS = 5_000;
const MEMORY_SECONDS = 30;

/**
 * Returns the milliseconds from the start of a server on an empty disk until topics can be created.
 */
async function startMs(harness: Harness, rounds: number): Promise<number> {
  const times: number[] = [];
  for (let round = 0; round < 2 * rounds + 1; round += 1) {
    const beganMs = nowMs();
    const server = await new Servers(harness).started(1);
    times.push(nowMs() - beganMs);
    await server.terminate();
  }
  return median(times);
}

/**
 * Returns the peak memory of the processes over a period, because garbage collection makes it vary.
 */
async function peakMiB(pids: readonly number[]): Promise<number> {
  let peak = 0;
  for (let second = 0; second < MEMORY_SECONDS; second += 1) {
    peak = Math.max(peak, memoryMiB(...pids));
    await sleep(1_000);
  }
  return peak;
}

async function measure(harness: Harness, rounds: number): Promise<(string | number)[][]> {
  const ready = await startMs(harness, rounds);
  const one = new Servers(harness);
  const alone = await one.started(1);
  const three = new Servers(harness);
  const all = ["--join", three.addresses.join(",")];
  const servers = [1, 2, 3].map((number) => three.start(number, ...all));
  const apart = await QueueCluster.started(harness);
  await three.waitForSize(3, 3);
  const clusters = [
    { pids: [alone.pid], bootstrap: one.cluster.bootstrap },
    { pids: servers.map(({ pid }) => pid), bootstrap: three.addresses.join(",") },
    { pids: pidsOf(apart.servers), bootstrap: apart.bootstrap },
  ];
  const medians = async (measure: (cluster: typeof clusters[0]) => Promise<number>) =>
    (await measureInterleaved(rounds, clusters, measure)).map(median);
  await sleep(IDLE_MS);
  const idle = await medians(({ pids }) => percentOfCore(pids, IDLE_MS));
  const memory = await Promise.all(clusters.map(({ pids }) => peakMiB(pids)));
  const bench = (field: string, ...words: string[]) =>
    medians(async ({ bootstrap }) =>
      (await runBench(harness, [...words, "--bootstrap", bootstrap]))[field]
    );
  const rates = async (...flags: string[]) =>
    (await bench("messagesPerSecond", "produce", ...flags)).map(formatInteger);
  return [
    ["ready after the start", `${(ready / 1_000).toFixed(2)} s`, "", ""],
    ["memory at rest, MiB", ...memory],
    ["CPU time at rest, % of a core", ...idle.map((value) => value.toFixed(1))],
    ["produce, 1 partition: messages/s", ...await rates()],
    ["produce, 8 partitions: messages/s", ...await rates("--partitions", "8")],
    ["one at a time: median ms", ...await bench("p50Ms", "latency")],
  ];
}

if (import.meta.main) {
  const { rounds } = parseArgs(Deno.args, { string: ["rounds"], default: { rounds: "3" } });
  await withHarness(async (harness) => {
    const rows = await measure(harness, Number(rounds));
    const titles = ["", "one server", "three servers", "three managers, three brokers"];
    await report(null, titles, rows);
  });
}
