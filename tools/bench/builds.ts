/**
 * This benchmark (`deno task bench builds FOLDER...`) finds out whether trilog has become slower. Each
 * folder is a checkout with a compiled dist/trilog, which runs with that checkout's client library.
 * Several folders show between which commits a loss appeared. It prints medians and writes no file.
 *
 *     --only LOAD,...   any of jobs, results, steps, children and steady, which needs Go (default: all)
 *     --starts N        how often the servers are started afresh (default 3)
 *     --rounds N        the number of measurements after each start (default 5)
 */

import { parseArgs } from "@std/cli/parse-args";
import type { Client } from "../../lib/queue/client/mod.ts";
import { Harness } from "../../tests/e2e/harness.ts";
import { type Build, buildIn, thisBuild } from "./checkouts.ts";
import { formatInteger, median, refuse, report } from "./figures.ts";
import { trilogJobs } from "./job_queues.ts";
import { SteadyClient } from "./peers/steady_client.ts";
import { trilog } from "./peers/trilog.ts";
import { trilogChildren, trilogSteps } from "./steps/trilog_loads.ts";

const JOBS = 50_000;
const STEPS_MS = 1_500;
/** Short rounds let all builds meet the same changes in the machine's speed. */
const STEADY_ROUND = { leadInMs: 200, measuredMs: 1_300 };
const CONCURRENCY = 100;
/** The rounds in which V8 compiles the code of a load. */
const WARM_UPS = 3;

/** Runs one round, and returns a figure for each row. */
type Round = () => Promise<readonly number[]>;

interface Load {
  readonly rows: readonly string[];
  readonly warmUps?: number;
  start(harness: Harness, library: typeof Client): Promise<Round>;
}

const LOADS: Record<string, Load> = {
  jobs: {
    rows: ["jobs a second"],
    async start(harness, library) {
      const queue = await trilogJobs(harness, library);
      return () => queue.fill(JOBS).then(async () => [jobsPerSecond(await queue.finish(JOBS))]);
    },
  },
  results: {
    rows: ["jobs with results a second"],
    async start(harness, library) {
      const queue = await trilogJobs(harness, library);
      return async () => [jobsPerSecond(await queue.finishWithResults!(JOBS))];
    },
  },
  steps: {
    rows: ["steps a second"],
    async start(harness, library) {
      const { run } = await trilogSteps(harness, STEPS_MS, library);
      return async () => [await run(CONCURRENCY)];
    },
  },
  children: {
    rows: ["ms for a parent with 1,000 children"],
    async start(harness, library) {
      const { run } = await trilogChildren(harness, library);
      return async () => [await run(CONCURRENCY)];
    },
  },
  steady: {
    rows: ["1,000 messages a second: us of processor time", "median delay, us"],
    warmUps: 8,
    async start(harness) {
      const nodes = await trilog(harness.binary).start(harness);
      const client = new SteadyClient({ partitions: 1, producers: 1, rate: 1_000 });
      return async () => {
        const { serverMicros, p50Ms } = await client.round(nodes, harness, STEADY_ROUND);
        return [serverMicros!, p50Ms! * 1_000];
      };
    },
  },
};

function jobsPerSecond(elapsedMs: number): number {
  return JOBS / elapsedMs * 1_000;
}

/** Returns the figures of each build by round. The builds take turns, in alternating order. */
async function measure(builds: readonly Build[], load: Load, rounds: number) {
  const { start, warmUps = WARM_UPS } = load;
  const harnesses = builds.map(({ program }) => new Harness(program));
  try {
    const started: Round[] = [];
    for (const [at, { library }] of builds.entries()) {
      started.push(await start(harnesses[at], library));
    }
    const figures = builds.map((): (readonly number[])[] => []);
    const order = [...builds.keys()];
    for (let round = 0; round < warmUps + rounds; round += 1) {
      for (const at of order.reverse()) figures[at].push(await started[at]());
    }
    return figures.map((all) => all.slice(warmUps));
  } finally {
    await Promise.all(harnesses.map((harness) => harness.dispose()));
  }
}

/** Returns an earlier build's figure, and the median and the range of this build's ratios to it. */
function cellsOf(current: readonly number[], earlier: number[]): string[] {
  const ratios = current.map((figure, round) => figure / earlier[round]);
  const range = [Math.min(...ratios), Math.max(...ratios)].map((ratio) => ratio.toFixed(2));
  return [formatInteger(median(earlier)), `${median(ratios).toFixed(2)} (${range.join(" to ")})`];
}

const flags = parseArgs(Deno.args, {
  string: ["only", "starts", "rounds", "_"],
  default: { only: Object.keys(LOADS).join(","), starts: "3", rounds: "5" },
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const names = String(flags.only).split(",");
const [starts, rounds] = [Number(flags.starts), Number(flags.rounds)];
if (names.some((name) => !(name in LOADS))) refuse(`--only takes ${Object.keys(LOADS).join(", ")}`);
if (![starts, rounds].every((count) => Number.isInteger(count) && count >= 1)) {
  refuse("--starts and --rounds take a whole number from 1");
}
if (flags._.length === 0) refuse("name the folder of an earlier build");
const others = await Promise.all(flags._.map((folder: unknown) => buildIn(String(folder))));
const builds = [await thisBuild(), ...others];
const rows: string[][] = [];
for (const load of names.map((name) => LOADS[name])) {
  // Two starts of one build can differ by a tenth, with the places of leaders and V8's choices.
  const figures = builds.map((): (readonly number[])[] => []);
  for (let start = 0; start < starts; start += 1) {
    (await measure(builds, load, rounds)).forEach((all, at) => figures[at].push(...all));
  }
  for (const [at, title] of load.rows.entries()) {
    const [current, ...earlier] = figures.map((all) => all.map((round) => round[at]));
    const cells = earlier.flatMap((all) => cellsOf(current, all));
    rows.push([title, formatInteger(median(current)), ...cells]);
  }
}
const titles = others.flatMap(({ title }) => [title, "ratio"]);
await report(null, ["", "this build", ...titles], rows);
console.log("The target is to lose at most 5 % against the previous release.");
