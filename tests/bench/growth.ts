/**
 * `deno task bench:growth`: how the rate, the times and the processor time of a message change with
 * the load and the cluster. Writes a table of docs/figures.md; takes some minutes on a quiet machine.
 */

import { parseArgs } from "@std/cli/parse-args";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { withHarness } from "../e2e/harness.ts";
import { figuresOf, report, whole } from "./figures.ts";
import { type Cost, CostMeter, pidsOf } from "./processor_time.ts";

const TITLES = [
  "load",
  "messages/s",
  "median ms",
  "99 % ms",
  "client us",
  "busiest broker us",
  "other brokers us",
];

interface Load {
  readonly title: string;
  /** Words of `trilog bench`. */
  readonly args: readonly string[];
  /** Messages: about three seconds of work on two cores. */
  readonly count: number;
}

/** Bytes under way in the loads of large messages. */
const MOST_UNDER_WAY = 16 * 1024 * 1024;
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
  const messages = Math.min(1_000, Math.floor(MOST_UNDER_WAY / bytes));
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

/** Loads of clusters with more brokers; three have the same load above. */
const LARGER: readonly (Load & { readonly brokers: number })[] = [5, 7].map((brokers) => {
  return { ...partitions(8, 400_000), title: `8 partitions, ${brokers} brokers`, brokers };
});

/** `trilog bench` sends so many messages before it measures. */
function warmUp(count: number): number {
  return Math.min(count, 50_000);
}

/** Two digits at least, and no digits that mean nothing. */
function short(value: number): string {
  return value < 10 ? value.toFixed(1) : whole(value);
}

/** Rate and times as a row shows them. */
function figuresShown(figures: Readonly<Record<string, number>>): string[] {
  const { messagesPerSecond, p50Ms, p99Ms } = figures;
  const times = [p50Ms, p99Ms].map((ms) => ms === undefined ? "-" : short(ms));
  return [short(messagesPerSecond), ...times];
}

/** Too little work to be told from what time itself costs is no figure. */
function costShown({ client, leader, follower }: Cost): string[] {
  return [client, leader, follower].map((micros) => micros > 0 ? short(micros) : "-");
}

/** Measures the loads one after the other on a cluster of their own. */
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
        return figuresOf(harness, words);
      };
      // What consumers read is written by the same command: its costs would be those of both.
      if (load.args[0] === "consume") {
        rows.push([load.title, ...figuresShown(await run(load.count)), "-", "-", "-"]);
      } else {
        const { result, cost } = await meter.costOfEach(load.count, warmUp, run);
        rows.push([load.title, ...figuresShown(result), ...costShown(cost)]);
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
  await report(only === "" ? "growth" : null, TITLES, rows);
}
