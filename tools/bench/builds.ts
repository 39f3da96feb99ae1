/**
 * This benchmark (`deno task bench builds FOLDER...`) finds out whether trilog has become slower. Each
 * folder is a checkout with a compiled dist/trilog, which runs with that checkout's client library.
 * Several folders show between which commits a loss appeared. A second copy of this build is the
 * control. It prints medians and writes no file.
 *
 *     --only LOAD,...   any of jobs, results, steps, children, ids, ids-one-server, delays, failovers,
 *                       http, trickle, bulk, sqs, commands, python, python-worker, backlog,
 *                       lean-backlog, three-steps, everyday, which needs Node.js, and steady, which
 *                       needs Go (default: all)
 *     --starts N        how often the servers are started afresh (default 4)
 *     --rounds N        the number of measurements after each start (default 5)
 *     --kills N         the number of failovers of each build, after a single start (default 100)
 *     --scale X         multiply the sizes of the loads with jobs by X, to try the benchmark itself
 *
 * tools/bench/README.md describes results, steps, children, everyday and steady. The other loads are:
 *
 * - `jobs` is a backlog without results, and `python-worker` gives one to a Python worker.
 * - `backlog` and `lean-backlog` run 50,000 waiting jobs on one server, with ten workers in one process
 *   that run 100 each at a time. The second has `history: false` and `keepResultsMs: 0`.
 *   `three-steps` is a backlog of 10,000 jobs with three steps each.
 * - `ids` and `ids-one-server` let 1,000 concurrent callers add 10,000 jobs without ids, and then as
 *   many with new ids.
 * - `delays` adds 100 jobs that are due 13 ms apart, and measures how late their handlers start.
 * - `failovers` kills alternately the queue's leader and its coordinator, and measures the time until
 *   a new job has its result.
 * - `http` adds jobs with a `request_id` over 50 connections, through each server in turn.
 * - `trickle` runs 50 jobs a second, after 1,000 jobs that warm the servers up.
 * - `commands` and `python` time short commands and sequential adds. `bulk` and `sqs` measure the
 *   rates of one producer and of SQS.
 */

import { parseArgs } from "@std/cli/parse-args";
import type { Client } from "../../lib/client/mod.ts";
import { Harness } from "../harness/harness.ts";
import { type Build, comparedBuilds } from "./checkouts.ts";
import {
  comparedCells,
  formatInteger,
  measureInterleaved,
  quantileOf,
  refuse,
  report,
} from "./figures.ts";
import { trilogJobs } from "./job_queues.ts";
import {
  openDefaultWorkflow,
  openLeanQueue,
  type OpenQueue,
  openWithoutHistory,
} from "./open_queue.ts";
import {
  backlogOnOneServer,
  concurrentAdds,
  delayedJobs,
  failovers,
  type Round,
} from "./jobs/build_loads.ts";
import { singleJobs } from "./jobs/everyday.ts";
import { pythonAdds, pythonWorker, shortCommands } from "./jobs/script_loads.ts";
import { bulkMessages, httpAdds, sqsMessages, steadyJobs } from "./jobs/server_loads.ts";
import { SteadyClient } from "./peers/steady_client.ts";
import { trilog } from "./peers/trilog.ts";
import { trilogChildren, trilogSteps } from "./steps/trilog_loads.ts";

const flags = parseArgs(Deno.args, {
  string: ["only", "starts", "rounds", "kills", "scale", "_"],
  default: { starts: "4", rounds: "5", kills: "100", scale: "1" },
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const scaled = (size: number) => Math.ceil(size * Number(flags.scale));

const JOBS = scaled(50_000);
const ADDS = scaled(10_000);
const DELAYED_JOBS = scaled(100);
const STEPS_MS = scaled(1_500);
/** Short rounds let all builds meet the same changes in the machine's speed. */
const STEADY_ROUND = { leadInMs: 200, measuredMs: 1_300 };
const CONCURRENCY = 100;
/** The rounds in which V8 compiles the code of a load. */
const WARM_UPS = 3;

interface Load {
  readonly rows: readonly string[];
  readonly warmUps?: number;
  /** The number of rounds of a load that restarts its servers itself. */
  readonly kills?: number;
  start(harness: Harness, library: typeof Client, build: Build): Promise<Round>;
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
      const { run } = await trilogSteps(harness, STEPS_MS, library, openWithoutHistory);
      return async () => [await run(CONCURRENCY)];
    },
  },
  children: {
    rows: ["ms for a parent with 1,000 children"],
    async start(harness, library) {
      const { run } = await trilogChildren(harness, library, openWithoutHistory);
      return async () => [await run(CONCURRENCY)];
    },
  },
  ids: addsOn(3, "three servers"),
  "ids-one-server": addsOn(1, "one server"),
  backlog: backlogOf("one server, a queue with its defaults", openDefaultWorkflow),
  "lean-backlog": backlogOf("one server, without a history or results", openLeanQueue),
  "three-steps": backlogOf("one server, three steps", openDefaultWorkflow, JOBS / 5, 3),
  http: {
    rows: ["HTTP adds a second", "us of the servers' CPU time for each"],
    start: (harness, library) => httpAdds(harness, library, scaled(3_000)),
  },
  trickle: {
    rows: ["50 jobs a second: ms of the servers' CPU time", "median ms until the handler"],
    warmUps: 1,
    start: (harness, library) => steadyJobs(harness, library, scaled(1_000), scaled(100)),
  },
  everyday: {
    rows: [
      "one server: sequential adds a second",
      "sequential adds with their results a second",
      "200 jobs a second: ms of the server's CPU time",
      "median ms until the handler",
    ],
    warmUps: 1,
    start: (harness, _, build) => singleJobs(harness, build, scaled),
  },
  bulk: {
    rows: [
      "messages a second from one producer",
      "us of the servers' CPU time for each",
      "us of the client's time for each",
    ],
    start: (harness, library) => bulkMessages(harness, library, scaled(100_000)),
  },
  sqs: {
    rows: ["SQS messages sent, received and deleted a second"],
    start: (harness, library) => sqsMessages(harness, library, scaled(1_000)),
  },
  delays: {
    rows: ["ms by which a delayed job is late: median", "p99"],
    warmUps: 1,
    start: (harness, library) => delayedJobs(harness, library, DELAYED_JOBS),
  },
  failovers: {
    rows: [`${flags.kills} failovers: median ms until a job has its result`],
    warmUps: 0,
    kills: Number(flags.kills),
    start: failovers,
  },
  commands: {
    rows: ["ms of `--version`", "ms of `atm`", "ms of `kv`", "ms of `produce` with one line"],
    warmUps: 1,
    start: shortCommands,
  },
  python: {
    rows: ["Python", "Python with TLS", "Python with asyncio"]
      .flatMap((
        title,
      ) => [`${title}: sequential adds a second`, "us of the client's time for each"]),
    start: (harness, _, build) => pythonAdds(harness, build, scaled(500)),
  },
  "python-worker": {
    rows: ["jobs of a Python worker a second"],
    warmUps: 1,
    start: (harness, _, build) => pythonWorker(harness, build, scaled(10_000)),
  },
  steady: {
    rows: ["1,000 messages a second: us of CPU time", "median delay, us"],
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

function backlogOf(title: string, open: OpenQueue, jobs = JOBS, steps = 0): Load {
  return {
    rows: [`${title}: jobs of a backlog a second`],
    warmUps: 2,
    start: (harness, library) => backlogOnOneServer(harness, library, jobs, open, steps),
  };
}

function addsOn(size: 1 | 3, title: string): Load {
  return {
    rows: [`${title}: adds a second`, "with ids", "with ids, divided by the rate without"],
    start: (harness, library) => concurrentAdds(harness, library, size, ADDS),
  };
}

function jobsPerSecond(elapsedMs: number): number {
  return JOBS / elapsedMs * 1_000;
}

/** Returns the figures of each build by round. The builds take turns, in alternating order. */
async function measure(builds: readonly Build[], load: Load, rounds: number) {
  const { start, warmUps = WARM_UPS } = load;
  const harnesses = builds.map(({ program }) => new Harness(program));
  try {
    const started: Round[] = [];
    for (const [at, build] of builds.entries()) {
      started.push(await start(harnesses[at], build.library, build));
    }
    const figures = await measureInterleaved(warmUps + rounds, started, (round) => round());
    return figures.map((all) => all.slice(warmUps));
  } finally {
    await Promise.all(harnesses.map((harness) => harness.dispose()));
  }
}

const names = typeof flags.only === "string" ? flags.only.split(",") : Object.keys(LOADS);
const [starts, rounds] = [Number(flags.starts), Number(flags.rounds)];
if (names.some((name) => !(name in LOADS))) refuse(`--only takes ${Object.keys(LOADS).join(", ")}`);
if (
  ![starts, rounds, Number(flags.kills)].every((count) => Number.isInteger(count) && count >= 1)
) {
  refuse("--starts, --rounds and --kills take a whole number from 1");
}
if (!(Number(flags.scale) > 0)) refuse("--scale takes a number above 0");
if (flags._.length === 0) refuse("name the folder of an earlier build");
const builds = await comparedBuilds(flags._.map(String));
const rows: string[][] = [];
for (const load of names.map((name) => LOADS[name])) {
  // Two starts of one build can differ by a tenth, with the places of leaders and V8's choices.
  const figures = builds.map((): (readonly number[])[] => []);
  for (let start = 0; start < (load.kills === undefined ? starts : 1); start += 1) {
    // The servers that start first are idle for longest before their load, so the builds rotate.
    const order = builds.map((_, at) => builds[(at + start) % builds.length]);
    (await measure(order, load, load.kills ?? rounds)).forEach((all, at) =>
      figures[builds.indexOf(order[at])].push(...all)
    );
  }
  for (const [at, title] of load.rows.entries()) {
    const values = figures.map((all) => all.map((round) => round[at]));
    rows.push([title, ...comparedCells(values)]);
    console.error(rows.at(-1)!.join(" | "));
    if (load.kills === undefined) continue;
    for (const [title, part] of [["90 % of them", 0.9], ["the slowest", 1]] as const) {
      const [ours, ...others] = values.map((all) => quantileOf(all, part));
      const cells = others.flatMap((ms) => [formatInteger(ms), (ours / ms).toFixed(2)]);
      rows.push([title, formatInteger(ours), ...cells]);
    }
  }
}
const titles = builds.slice(1).flatMap(({ title }) => [title, "ratio"]);
await report(null, ["", "this build", ...titles], rows);
console.log("The target is to lose at most 5 % against the previous release.");
