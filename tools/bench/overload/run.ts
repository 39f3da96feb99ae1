/**
 * This benchmark (`deno task bench overload [FOLDER]`) measures servers that are short of processor
 * time or have slow disks, and exits with 1 if this build misses a target. The folder is a checkout
 * of an earlier build with a compiled dist/trilog, whose figures appear in parentheses. A complete run
 * writes the tables of tools/bench/README.md, which describes the method. It needs Linux, a C
 * compiler and Python's confluent_kafka.
 *
 *     --only PART,...   any of plain, ids, http, sqs, kafka, syncs, stalls, slow-disk and failover
 *     --seconds N       the length of each overload, and of its lead-in (default 15)
 */

import { parseArgs } from "@std/cli/parse-args";
import { nowMs, withHarness } from "../../harness/harness.ts";
import { findPython } from "../../harness/programs.ts";
import { comparedBuilds } from "../checkouts.ts";
import { formatInteger, refuse, report, runBench } from "../figures.ts";
import { Cluster, type Figure } from "./cluster.ts";
import { measureSlowDisk, measureSyncs } from "./disks.ts";
import { SENDERS } from "./senders.ts";
import { measureSurges } from "./surges.ts";

type Measure = (cluster: Cluster) => Promise<Figure[]>;

const DISKS: Readonly<Record<string, Measure>> = {
  syncs: measureSyncs,
  stalls: (cluster) =>
    measureSlowDisk(
      cluster,
      "a disk that stalls for 4 s in 10",
      () => Math.max(0, 4_000 - nowMs() % 10_000),
    ),
  "slow-disk": (cluster) => measureSlowDisk(cluster, "a disk with syncs of 3 s", () => 3_000),
};
const PARTS = [...Object.keys(SENDERS), ...Object.keys(DISKS), "failover"];
/** The medians of two runs of one build differ by up to this much. */
const FAILOVER_TOLERANCE_MS = 50;
/** Without an earlier build, a failover must be faster than the election timeout. */
const MAX_FAILOVER_MS = 300;

const flags = parseArgs(Deno.args, {
  string: ["only", "seconds", "_"],
  default: { seconds: "15" },
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const parts = String(flags.only ?? PARTS).split(",");
if (parts.some((part) => !PARTS.includes(part))) refuse(`--only takes ${PARTS.join(", ")}`);
const phaseMs = 1_000 * Number(flags.seconds);
if (!(phaseMs > 0)) refuse("--seconds takes a number above 0");
if (flags._.length > 1) refuse("name at most one earlier build");
if (Deno.build.os !== "linux") refuse("this benchmark needs Linux");
if (parts.includes("kafka") && findPython("confluent_kafka") === null) {
  refuse("install Python's confluent_kafka, or leave out the part kafka with --only");
}
const builds = await comparedBuilds(flags._.map(String));
const missed: string[] = [];

/** Returns the title and the cell of each figure. `byBuild` begins with this build. */
function judge(part: string, [current, earlier, control]: readonly Figure[][]): string[][] {
  return current.map(({ title, text, isMet }, at) => {
    if (isMet === false) missed.push(`${part}: ${title}: ${text}`);
    const cell = (isMet === false ? `**${text}**` : text) +
      (earlier ? ` (${earlier[at].text}; control: ${control[at].text})` : "");
    console.error(`${part}: ${title}: ${cell}`);
    return [title, cell];
  });
}

async function measureBuilds<Result>(measure: (cluster: Cluster) => Promise<Result>) {
  const results: Result[] = [];
  for (const { program, library } of builds) {
    results.push(await withHarness((harness) => measure(new Cluster(harness, library)), program));
  }
  return results;
}

async function measureFailover(): Promise<Figure[][]> {
  const results = await measureBuilds(({ harness }) =>
    runBench(harness, ["failover", "--runs", "7"])
  );
  const maxMs = results.length > 1 ? results[1].p50Ms + FAILOVER_TOLERANCE_MS : MAX_FAILOVER_MS;
  const title = "median failover after kill -9 in ms";
  return results.map(({ p50Ms }) => [{ title, text: formatInteger(p50Ms), isMet: p50Ms <= maxMs }]);
}

const senders = parts.filter((part) => part in SENDERS);
const columns: string[][][] = [];
for (const part of senders) {
  columns.push(
    judge(part, await measureBuilds((cluster) => measureSurges(cluster, SENDERS[part], phaseMs))),
  );
}
// These clusters mostly wait, so they run at the same time.
const rows = (await Promise.all(
  parts.filter((part) => part in DISKS).map(async (part) =>
    judge(part, await measureBuilds(DISKS[part]))
  ),
)).flat();
if (parts.includes("failover")) rows.push(...judge("failover", await measureFailover()));

const markOf = (mark: string) => flags.only === undefined ? mark : null;
if (columns.length > 0) {
  await report(
    markOf("overload"),
    ["", ...senders.map((part) => SENDERS[part].title)],
    columns[0].map(([title], at) => [title, ...columns.map((column) => column[at][1])]),
  );
}
if (rows.length > 0) await report(markOf("slow disks"), ["what", "figure"], rows);
console.log(missed.length === 0 ? "All targets are met." : `Missed:\n${missed.join("\n")}`);
Deno.exit(missed.length === 0 ? 0 : 1);
