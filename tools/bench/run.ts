/**
 * This benchmark (`deno task bench`) runs the client library against three managers and three
 * brokers. Every result is the median of several rounds.
 */

import { parseArgs } from "@std/cli/parse-args";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { withHarness } from "../harness/harness.ts";
import { formatInteger, measureInterleaved, median, report, runBench } from "./figures.ts";

const RATE = "messagesPerSecond";

/** Each row has a title, the arguments of `trilog bench`, and the result field to report. */
const ROWS: readonly (readonly [name: string, words: string, field: string])[] = [
  ["produce, 100 B, 1,000 in flight, 1 partition", "produce", RATE],
  ["produce, 100 B, 10,000 in flight, 1 partition", "produce --in-flight 10000", RATE],
  ["produce, 100 B, 1,000 in flight, 8 partitions", "produce --partitions 8", RATE],
  ["produce, 1 KiB, 1,000 in flight, 1 partition", "produce --size 1KiB --messages 200000", RATE],
  ["one at a time, 100 B, median", "latency", "p50Ms"],
  ["one at a time, 100 B, p99", "latency", "p99Ms"],
  ["consume, 100 B, 1 partition", "consume", RATE],
];

if (import.meta.main) {
  const { rounds } = parseArgs(Deno.args, { string: ["rounds"], default: { rounds: "3" } });
  await withHarness(async (harness) => {
    const { bootstrap } = await QueueCluster.started(harness);
    const loads = [...new Set(ROWS.map(([, words]) => words))];
    const run = (words: string) =>
      runBench(harness, [...words.split(" "), "--bootstrap", bootstrap]);
    const results = await measureInterleaved(Number(rounds), loads, run);
    const rows = ROWS.map(([name, words, field]) => {
      const value = median(results[loads.indexOf(words)].map((result) => result[field]));
      return [name, field === RATE ? `${formatInteger(value)}/s` : `${value.toFixed(2)} ms`];
    });
    const { p50Ms, maxMs } = await runBench(harness, ["failover", "--runs", "10"]);
    const gaps = `${formatInteger(p50Ms)} / ${formatInteger(maxMs)} ms`;
    await report(null, ["what", "figure"], [...rows, [
      "leader killed (-9): median / worst",
      gaps,
    ]]);
  });
}
