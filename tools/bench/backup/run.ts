/**
 * This benchmark (`deno task bench backup FOLDER`) measures the CPU time of a lone server's backup and
 * restore, as the sum of the command and the server, and the temporary disk of a restore from a
 * stream. The folder is a checkout of 0.9.0 with a compiled dist/trilog. NATS JetStream and Redis get
 * the same messages if they are installed. It needs Linux, and fails if a target is missed.
 *
 *     --scale X    multiply the number of messages by X, to try the benchmark itself; this judges
 *                  no target and writes no file
 *     --rounds N   the number of measurements of each build, of which the median counts (default 1)
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { buildIn, releaseTitle } from "../checkouts.ts";
import { measureInterleaved, median, refuse, report } from "../figures.ts";
import { versionOf } from "../peers/peer.ts";
import { type Cost, type Costs, cpuSecondsOf } from "./cost.ts";
import { type DataSet, jsonMessages, smallBatches } from "./data_sets.ts";
import { measureNats, measureRedis } from "./peers.ts";
import { fill, measureTrilog, type TrilogCosts } from "./trilog.ts";

const PEERS = [
  { name: "NATS JetStream", program: "nats-server", measure: measureNats },
  { name: "Redis", program: "redis-server", measure: measureRedis },
];
const MAX_TEMPORARY_SHARE = 0.05;

/** The highest shares of the earlier build's CPU time. */
type Targets = { readonly [Step in "backup" | "restore" | "both"]?: number };

interface Results {
  /** The rounds of this build and of the earlier one. */
  readonly builds: readonly (readonly TrilogCosts[])[];
  readonly peers: readonly Costs[];
}

const flags = parseArgs(Deno.args, {
  string: ["scale", "rounds", "_"],
  default: { scale: "1", rounds: "1" },
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const [scale, rounds] = [Number(flags.scale), Number(flags.rounds)];

function judged(value: number, target: number | undefined, text: string): string {
  if (target === undefined) return "";
  if (scale !== 1) return text;
  if (value > target) Deno.exitCode = 1;
  return `${text}, ${value > target ? "missed" : "met"}`;
}

function rowsOf(set: DataSet, targets: Targets, { builds, peers }: Results): string[][] {
  const figures = (of: (costs: TrilogCosts) => number) => builds.map((all) => median(all.map(of)));
  const row = (title: string, steps: (costs: Costs) => Cost[], target?: number) => {
    const [ours, theirs] = figures((costs) => cpuSecondsOf(...steps(costs)));
    const seconds = [ours, theirs, ours / theirs].map((value) => value.toFixed(2));
    const ofPeers = peers.map((costs) => cpuSecondsOf(...steps(costs)).toFixed(2));
    return [title, ...seconds, judged(ours / theirs, target, String(target)), ...ofPeers];
  };
  const pair = (
    title: string,
    values: number[],
    format: (value: number) => string,
    target = "",
  ) => [
    title,
    ...values.map(format),
    "",
    target,
    ...peers.map(() => ""),
  ];
  const shares = figures(({ temporaryBytes, fileBytes }) => temporaryBytes / fileBytes);
  return [
    row(`${set.title}: CPU seconds to back up`, ({ backup }) => [backup], targets.backup),
    row("to restore", ({ restore }) => [restore], targets.restore),
    row("both", ({ backup, restore }) => [backup, restore], targets.both),
    pair(
      "to restore from a stream",
      figures(({ stream }) => cpuSecondsOf(stream)),
      (seconds) => seconds.toFixed(2),
    ),
    pair(
      "size of the backup",
      figures(({ fileBytes }) => fileBytes),
      (bytes) => `${(bytes / 1e6).toFixed(1)} MB`,
    ),
    pair(
      "temporary disk of that restore, as a share of the backup",
      shares,
      (share) => `${(100 * share).toFixed(share < 0.01 ? 3 : 0)} %`,
      judged(shares[0], MAX_TEMPORARY_SHARE, `${100 * MAX_TEMPORARY_SHARE} %`),
    ),
  ];
}

async function measure(harness: Harness, earlier: string, set: DataSet, peers: typeof PEERS) {
  const source = await fill(harness, earlier, set);
  const builds = await measureInterleaved(rounds, [harness.binary, earlier], async (program) => {
    const costs = await measureTrilog(harness, program, source, set);
    console.error(`${set.title}, ${program}: ${JSON.stringify(costs)}`);
    return costs;
  });
  const ofPeers: Costs[] = [];
  for (const peer of peers) ofPeers.push(await peer.measure(harness, set));
  return { builds, peers: ofPeers };
}

if (flags._.length !== 1) refuse("name the folder of an earlier build");
if (!(scale > 0)) refuse("--scale takes a number above 0");
if (!Number.isInteger(rounds) || rounds < 1) refuse("--rounds takes a whole number from 1");
const earlier = await buildIn(String(flags._[0]));
const installed = PEERS.flatMap((peer) => {
  const version = versionOf(findProgram(peer.program), "--version");
  return version === null ? [] : [{ ...peer, name: `${peer.name} ${version}` }];
});
const thousands = (count: number) => Math.ceil(count * scale) * 1_000;
const rows: string[][] = [];
for (
  const [set, targets] of [
    [smallBatches(thousands(1_000)), { backup: 0.3, restore: 0.08 }],
    [jsonMessages(thousands(100)), { both: 0.33 }],
  ] as const
) {
  const results = await withHarness((harness) => measure(harness, earlier.program, set, installed));
  rows.push(...rowsOf(set, targets, results));
}
const titles = ["", "this build", releaseTitle(earlier), "share", "target"];
await report(
  scale === 1 ? "backup" : null,
  [...titles, ...installed.map(({ name }) => name)],
  rows,
);
