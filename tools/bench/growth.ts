/**
 * This benchmark (`deno task bench growth`) measures how throughput, latency and CPU time per
 * message change with the load and the cluster size. It takes several minutes on an idle machine.
 */

import { parseArgs } from "@std/cli/parse-args";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { withHarness } from "../harness/harness.ts";
import { formatInteger, report, runBench } from "./figures.ts";
import { type Cost, CostMeter, pidsOf } from "./processor_time.ts";

const TITLES = [
  "load",
  "messages/s",
  "median ms",
  "p99 ms",
  "client us",
  "busiest broker us",
  "other brokers us",
];

interface Load {
  readonly title: string;
  /** The arguments of `trilog bench`. */
  readonly args: readonly string[];
  /** The number of messages, chosen to take about three seconds on two cores. */
  readonly count: number;
}

/** The maximum number of bytes in flight in the loads with large messages. */
const MAX_IN_FLIGHT_BYTES = 16 * 1024 * 1024;
const KIB = 1024;

const produce = (title: string, args: readonly string[], count: number): Load => ({
  title,
  args: ["produce", ...args],
  count,
});
const partitions = (partitions: number, count: number) =>
  produce(`${partitions} partitions`, ["--partitions", String(partitions)], count);
const inFlight = (messages: number, count: number) =>
  produce(`${messages} in flight`, ["--in-flight", String(messages)], count);
const size = (title: string, bytes: number, count: number) => {
  const messages = Math.min(1_000, Math.floor(MAX_IN_FLIGHT_BYTES / bytes));
  const args = ["--size", String(bytes), "--in-flight", String(messages)];
  return produce(`${title}, ${messages} in flight`, args, count);
};
const readers = (readers: number, count: number): Load => {
  const args = ["consume", "--partitions", String(readers)];
  return { title: `${readers} consumer${readers === 1 ? "" : "s"}`, args, count };
};

const LOADS: readonly Load[] = [
  produce("1 partition, 1,000 in flight, 100 B, 3 brokers", [], 600_000),
  partitions(8, 400_000),
  partitions(64, 200_000),
  partitions(1_000, 50_000),
  inFlight(1, 2_000),
  inFlight(100, 100_000),
  inFlight(10_000, 1_000_000),
  size("16 B", 16, 800_000),
  size("1 KiB", KIB, 200_000),
  size("16 KiB", 16 * KIB, 15_000),
  size("1 MiB", KIB * KIB, 250),
  readers(1, 1_000_000),
  readers(100, 500_000),
  readers(500, 200_000),
];

/**
 * The loads for clusters of five and seven brokers. `LOADS` has the same load for three brokers.
 */
const LARGER: readonly (Load & { readonly brokers: number })[] = [5, 7].map((brokers) => {
  return { ...partitions(8, 400_000), title: `8 partitions, ${brokers} brokers`, brokers };
});

/** Returns the number of messages that `trilog bench` sends before it starts to measure. */
function warmUp(count: number): number {
  return Math.min(count, 50_000);
}

/** Formats a number with one decimal place if it is below 10, and as an integer otherwise. */
function formatNumber(value: number): string {
  return value < 10 ? value.toFixed(1) : formatInteger(value);
}

/** Formats throughput and latencies for a table row. */
function formatFigures(figures: Readonly<Record<string, number>>): string[] {
  const { messagesPerSecond, p50Ms, p99Ms } = figures;
  const times = [p50Ms, p99Ms].map((ms) => ms === undefined ? "-" : formatNumber(ms));
  return [formatNumber(messagesPerSecond), ...times];
}

/** Formats CPU costs. A cost that cannot be distinguished from idle CPU usage is shown as "-". */
function formatCost({ client, leader, follower }: Cost): string[] {
  return [client, leader, follower].map((micros) => micros > 0 ? formatNumber(micros) : "-");
}

/** Measures the loads one after the other on a new cluster. */
async function measure(brokers: number, loads: readonly Load[]): Promise<string[][]> {
  const rows: string[][] = [];
  if (loads.length === 0) return rows;
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness, { brokers });
    const meter = new CostMeter(pidsOf(cluster.brokers));
    await meter.calibrate();
    for (const load of loads) {
      const run = (count: number) => {
        const words = [...load.args, "--messages", String(count), "--bootstrap", cluster.bootstrap];
        return runBench(harness, words);
      };
      // The same command also produces the messages that it consumes, so its CPU cost would include
      // both.
      if (load.args[0] === "consume") {
        rows.push([load.title, ...formatFigures(await run(load.count)), "-", "-", "-"]);
        await meter.untilIdle();
      } else {
        const { result, cost } = await meter.costOfEach(load.count, warmUp, run);
        rows.push([load.title, ...formatFigures(result), ...formatCost(cost)]);
      }
      console.error(rows[rows.length - 1].join(" | "));
    }
  });
  return rows;
}

if (import.meta.main) {
  const { only } = parseArgs(Deno.args, { string: ["only"], default: { only: "" } });
  const chosen = <L extends Load>(loads: readonly L[]) =>
    loads.filter(({ title }) => String(only).split(";").some((part) => title.includes(part)));
  const rows = await measure(3, chosen(LOADS));
  for (const load of chosen(LARGER)) rows.push(...await measure(load.brokers, [load]));
  await report(null, TITLES, rows);
}
