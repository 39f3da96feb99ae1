/**
 * `deno task bench:servers`: one and three `trilog server` processes beside three managers and three
 * brokers, all on this machine at the same time. Writes a table of docs/figures.md, in three minutes.
 *
 *     --rounds N    how often each figure is measured; the median counts (default 3)
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { type Harness, nowMs, type Running, sleep, withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { Servers } from "../e2e/servers.ts";
import { markdownTable, writeReadmeTable } from "../readme_table.ts";
import { figuresOf, median } from "./figures.ts";
import { memoryMiB, processorMicros } from "./processor_time.ts";

const FIGURES = join(import.meta.dirname!, "../../docs/figures.md");
const IDLE_MS = 5_000;
const MEMORY_SECONDS = 30;

interface Measured {
  readonly processes: readonly Running[];
  readonly bootstrap: string;
}

/** Medians of what `measure` gives for each cluster; they take turns. */
async function medians(
  rounds: number,
  clusters: readonly Measured[],
  measure: (cluster: Measured) => Promise<number>,
): Promise<number[]> {
  const values: number[][] = clusters.map(() => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const [at, cluster] of clusters.entries()) values[at].push(await measure(cluster));
  }
  return values.map(median);
}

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

/** Percent of a core that processes take without work. */
async function idlePercent({ processes }: Measured): Promise<number> {
  const spent = () => processes.reduce((sum, { pid }) => sum + processorMicros(pid).own, 0);
  const before = spent();
  await sleep(IDLE_MS);
  return (spent() - before) / 1_000 / IDLE_MS * 100;
}

/** The most memory that processes have for a while: it rises and falls with their garbage. */
async function mostMiB({ processes }: Measured): Promise<number> {
  let most = 0;
  for (let second = 0; second < MEMORY_SECONDS; second += 1) {
    most = Math.max(most, processes.reduce((sum, { pid }) => sum + memoryMiB(pid), 0));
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
  const apart = new QueueCluster(harness);
  await apart.ready();
  await three.grown(3, 3);
  const clusters: Measured[] = [
    { processes: [alone], bootstrap: one.cluster.bootstrap },
    { processes: servers, bootstrap: three.addresses.join(",") },
    { processes: apart.servers.map(({ process }) => process), bootstrap: apart.bootstrap },
  ];
  await sleep(IDLE_MS);
  const idle = await medians(rounds, clusters, idlePercent);
  const memory = await Promise.all(clusters.map(mostMiB));
  const bench = (words: readonly string[], field: string) =>
    medians(
      rounds,
      clusters,
      async ({ bootstrap }) =>
        (await figuresOf(harness, [...words, "--bootstrap", bootstrap]))[field],
    );
  const whole = (values: readonly number[]) =>
    values.map((value) => Math.round(value).toLocaleString("en"));
  return [
    ["ready after the start", `${(ready / 1_000).toFixed(2)} s`, "", ""],
    ["memory at rest, MiB", ...memory],
    ["processor time at rest, % of a core", ...idle.map((value) => value.toFixed(1))],
    ["produce, 1 partition: messages/s", ...whole(await bench(["produce"], "messagesPerSecond"))],
    [
      "produce, 8 partitions: messages/s",
      ...whole(await bench(["produce", "--partitions", "8"], "messagesPerSecond")),
    ],
    ["one at a time: median ms", ...await bench(["latency"], "p50Ms")],
  ];
}

if (import.meta.main) {
  const { rounds } = parseArgs(Deno.args, { string: ["rounds"], default: { rounds: "3" } });
  await withHarness(async (harness) => {
    const rows = await measure(harness, Number(rounds));
    const titles = ["", "one server", "three servers", "three managers, three brokers"];
    await writeReadmeTable("servers", markdownTable(titles, rows), FIGURES);
  });
}
