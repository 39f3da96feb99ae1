/**
 * This benchmark (`deno task bench backup`) measures the CPU time of a lone server's backup and
 * restore, as the sum of the command and the server, and the temporary disk of a restore from a
 * stream. NATS JetStream and Redis get
 * the same messages if they are installed. It needs Linux.
 *
 *     --scale X    multiply the number of messages by X, to try the benchmark itself; this writes
 *                  no file
 *     --rounds N   the number of measurements, of which the median counts (default 1)
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { median, refuse, report } from "../figures.ts";
import { versionOf } from "../peers/peer.ts";
import { type Cost, type Costs, cpuSecondsOf } from "./cost.ts";
import { type DataSet, jsonMessages, smallBatches } from "./data_sets.ts";
import { measureNats, measureRedis } from "./peers.ts";
import { fill, measureTrilog, type TrilogCosts } from "./trilog.ts";

const PEERS = [
  { name: "NATS JetStream", program: "nats-server", measure: measureNats },
  { name: "Redis", program: "redis-server", measure: measureRedis },
];

interface Results {
  readonly trilog: readonly TrilogCosts[];
  readonly peers: readonly Costs[];
}

const flags = parseArgs(Deno.args, {
  string: ["scale", "rounds"],
  default: { scale: "1", rounds: "1" },
  unknown: (word: string) => refuse(`there is no option ${word}`),
});
const [scale, rounds] = [Number(flags.scale), Number(flags.rounds)];

function rowsOf(set: DataSet, { trilog, peers }: Results): string[][] {
  const row = (title: string, steps: (costs: Costs) => Cost[]) => {
    const secondsOf = (costs: Costs) => cpuSecondsOf(...steps(costs));
    const seconds = [median(trilog.map(secondsOf)), ...peers.map(secondsOf)];
    return [title, ...seconds.map((value) => value.toFixed(2))];
  };
  const ownRow = (title: string, digits: number, of: (costs: TrilogCosts) => number) => [
    title,
    median(trilog.map(of)).toFixed(digits),
    ...peers.map(() => ""),
  ];
  return [
    row(`${set.title}: CPU seconds to back up`, ({ backup }) => [backup]),
    row("to restore", ({ restore }) => [restore]),
    row("both", ({ backup, restore }) => [backup, restore]),
    ownRow("to restore from a stream", 2, ({ stream }) => cpuSecondsOf(stream)),
    ownRow("size of the backup, MB", 1, ({ fileBytes }) => fileBytes / 1e6),
    ownRow(
      "temporary disk of that restore, % of the backup",
      3,
      ({ temporaryBytes, fileBytes }) => 100 * temporaryBytes / fileBytes,
    ),
  ];
}

async function measure(harness: Harness, set: DataSet, peers: typeof PEERS): Promise<Results> {
  const source = await fill(harness, harness.binary, set);
  const trilog: TrilogCosts[] = [];
  while (trilog.length < rounds) {
    trilog.push(await measureTrilog(harness, harness.binary, source, set));
  }
  const ofPeers: Costs[] = [];
  for (const peer of peers) ofPeers.push(await peer.measure(harness, set));
  return { trilog, peers: ofPeers };
}

if (!(scale > 0)) refuse("--scale takes a number above 0");
if (!Number.isInteger(rounds) || rounds < 1) refuse("--rounds takes a whole number from 1");
const installed = PEERS.flatMap((peer) => {
  const version = versionOf(findProgram(peer.program), "--version");
  return version === null ? [] : [{ ...peer, name: `${peer.name} ${version}` }];
});
const thousands = (count: number) => Math.ceil(count * scale) * 1_000;
const rows: string[][] = [];
for (const set of [smallBatches(thousands(1_000)), jsonMessages(thousands(100))]) {
  rows.push(...rowsOf(set, await withHarness((harness) => measure(harness, set, installed))));
}
await report(
  scale === 1 ? "backup" : null,
  ["", "trilog", ...installed.map(({ name }) => name)],
  rows,
);
