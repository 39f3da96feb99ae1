/**
 * `deno task bench:servers`: one and three `trilog server` processes beside three managers and three
 * brokers, all on this machine at the same time. Writes a table of docs/figures.md, in three minutes.
 *
 *     --rounds N    how often each figure is measured; the median counts (default 3)
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, nowMs, sleep, withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { Servers } from "../e2e/servers.ts";
import { figuresOf, inTurn, median, report, whole } from "./figures.ts";
import { memoryMiB, percentOfCore, pidsOf } from "./processor_time.ts";

const IDLE_MS = 5_000;
const MEMORY_SECONDS = 30;

/** Milliseconds from the start of a server on an empty disk until it takes topics. */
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

/** The most memory that processes have for a while: it rises and falls with their garbage. */
async function mostMiB(pids: readonly number[]): Promise<number> {
  let most = 0;
  for (let second = 0; second < MEMORY_SECONDS; second += 1) {
    most = Math.max(most, memoryMiB(...pids));
    await sleep(1_000);
  }
  return most;
}

async function measure(harness: Harness, rounds: number): Promise<(string | number)[][]> {
  const ready = await startMs(harness, rounds);
  const one = new Servers(harness);
  const alone = await one.started(1);
  const three = new Servers(harness);
  const all = ["--join", three.addresses.join(",")];
  const servers = [1, 2, 3].map((number) => three.start(number, ...all));
  const apart = await QueueCluster.started(harness);
  await three.grown(3, 3);
  const clusters = [
    { pids: [alone.pid], bootstrap: one.cluster.bootstrap },
    { pids: servers.map(({ pid }) => pid), bootstrap: three.addresses.join(",") },
    { pids: pidsOf(apart.servers), bootstrap: apart.bootstrap },
  ];
  const medians = async (measure: (cluster: typeof clusters[0]) => Promise<number>) =>
    (await inTurn(rounds, clusters, measure)).map(median);
  await sleep(IDLE_MS);
  const idle = await medians(({ pids }) => percentOfCore(pids, IDLE_MS));
  const memory = await Promise.all(clusters.map(({ pids }) => mostMiB(pids)));
  const bench = (field: string, ...words: string[]) =>
    medians(async ({ bootstrap }) =>
      (await figuresOf(harness, [...words, "--bootstrap", bootstrap]))[field]
    );
  const rates = async (...flags: string[]) =>
    (await bench("messagesPerSecond", "produce", ...flags)).map(whole);
  return [
    ["ready after the start", `${(ready / 1_000).toFixed(2)} s`, "", ""],
    ["memory at rest, MiB", ...memory],
    ["processor time at rest, % of a core", ...idle.map((value) => value.toFixed(1))],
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
    await report("servers", titles, rows);
  });
}
