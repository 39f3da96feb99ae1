/**
 * This benchmark (`deno task bench steps`) measures workflows on three trilog servers: steps
 * per second beside DBOS on PostgreSQL, a parent with 1,000 children beside BullMQ's flows, and the
 * cost of 100,000 sleeping jobs. It writes the comparisons into the manual, unless a system is
 * missing or the loads are scaled.
 *
 *     --only PARTS   run only these of: steps, children, sleeping
 *     --rounds N     the number of measurements of each rate, and of failovers (default 3)
 *     --alone        leave out the other systems
 *     --scale X      multiply durations and the number of sleeping jobs by X, to try the benchmark
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, nowMs, withHarness } from "../harness/harness.ts";
import { formatInteger, measureInterleaved, median, ratioWithSpread, report } from "./figures.ts";
import { bullmqFlows, bullmqTitle, REDIS_SYNCED } from "./peers/bullmq.ts";
import { dbosSteps, dbosTitle } from "./peers/dbos.ts";
import { measureSleepingJobs } from "./steps/sleeping_jobs.ts";
import { type Measurement, trilogChildren, trilogSteps } from "./steps/trilog_loads.ts";

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "scale"],
  boolean: ["alone"],
  default: { rounds: "3", scale: "1" },
});
const [rounds, scale] = [Number(flags.rounds), Number(flags.scale)];

/** The time during which one measurement starts new jobs with steps. */
const STEPS_MS = Math.ceil(1_500 * scale);

interface Comparison {
  /** The name of the table in tools/bench/README.md. */
  readonly mark: string;
  /** Every system runs at each of these, and is judged by its best. */
  readonly concurrencies: readonly number[];
  readonly warmUpRounds: number;
  readonly rowTitle: (concurrency: string) => string;
  readonly best: (...figures: number[]) => number;
  /** The first system is trilog. */
  readonly systems: Readonly<Record<string, (harness: Harness) => Promise<Measurement>>>;
}

/** Returns the figures of each system, by concurrency and round. */
async function measureAll(comparison: Comparison, harness: Harness): Promise<number[][][]> {
  const { systems, concurrencies, warmUpRounds } = comparison;
  const started: (Measurement & { readonly title: string })[] = [];
  try {
    for (const [title, start] of Object.entries(systems)) {
      const system = { ...await start(harness), title };
      started.push(system);
      for (let round = 0; round < warmUpRounds; round += 1) await system.run(concurrencies[1]);
    }
    const figures = started.map((): number[][] => []);
    for (const concurrency of concurrencies) {
      const results = await measureInterleaved(rounds, started, async ({ title, run }) => {
        const figure = await run(concurrency);
        const what = `${title}: ${comparison.rowTitle(formatInteger(concurrency))}`;
        console.error(`${Math.round(nowMs() / 1_000)} s: ${what}: ${formatInteger(figure)}`);
        return figure;
      });
      results.forEach((result, at) => figures[at].push(result));
    }
    return figures;
  } finally {
    for (const system of started) await system.stop?.();
  }
}

async function compare(comparison: Comparison): Promise<void> {
  const { mark, systems, concurrencies, rowTitle, best } = comparison;
  const figures = await withHarness((harness) => measureAll(comparison, harness));
  const cell = (all: number[]) => {
    const range = [Math.min(...all), Math.max(...all)].map(formatInteger).join(" to ");
    return `${formatInteger(median(all))} (${range})`;
  };
  const bests = figures.map((system) => {
    const medians = system.map(median);
    return system[medians.indexOf(best(...medians))];
  });
  await report(figures.length > 1 && scale === 1 ? mark : null, ["", ...Object.keys(systems)], [
    ...concurrencies.map((concurrency, at) => [
      rowTitle(formatInteger(concurrency)),
      ...figures.map((system) => cell(system[at])),
    ]),
    [
      "trilog's best divided by this best",
      ...bests.map((one, at) => at === 0 ? "1.00" : ratioWithSpread(bests[0], one)),
    ],
  ]);
}

function compareSteps(): Promise<void> {
  const dbos = flags.alone ? null : dbosTitle();
  return compare({
    mark: "steps",
    concurrencies: [10, 100, 500],
    warmUpRounds: 2,
    rowTitle: (concurrency) => `steps per second, ${concurrency} jobs at a time`,
    best: Math.max,
    systems: {
      trilog: (harness) => trilogSteps(harness, STEPS_MS),
      ...dbos !== null && { [dbos]: (harness: Harness) => dbosSteps(harness, STEPS_MS) },
    },
  });
}

function compareChildren(): Promise<void> {
  const bullmq = flags.alone ? null : bullmqTitle();
  return compare({
    mark: "children",
    concurrencies: [10, 100, 1_000],
    warmUpRounds: Math.ceil(5 * scale),
    rowTitle: (concurrency) => `ms for a parent, ${concurrency} children at a time`,
    best: Math.min,
    systems: {
      trilog: trilogChildren,
      ...bullmq !== null && {
        [`${bullmq}, synced`]: (harness: Harness) => bullmqFlows(harness, REDIS_SYNCED),
        [`${bullmq}, default`]: (harness: Harness) => bullmqFlows(harness, []),
      },
    },
  });
}

async function reportSleepingJobs(): Promise<void> {
  const rows = await withHarness((harness) => measureSleepingJobs(harness, scale, rounds));
  await report(null, ["what", "figure"], rows);
}

const PARTS: Record<string, () => Promise<void>> = {
  steps: compareSteps,
  children: compareChildren,
  sleeping: reportSleepingJobs,
};

const TARGETS: Record<string, string> = {
  steps: "The target is three times DBOS's rate.",
  children: "The target is to be no slower than BullMQ.",
  sleeping: "The targets are under 200 MiB more on a server, no measurable CPU time, " +
    "and a failover in under two seconds.",
};

if (import.meta.main) {
  const all = Object.keys(PARTS);
  const names = typeof flags.only === "string" ? flags.only.split(",") : all;
  const unknown = names.find((name) => !all.includes(name));
  if (unknown !== undefined) {
    console.error(`Cannot run the part ${unknown}: the parts are ${all.join(", ")}`);
    Deno.exit(2);
  }
  for (const name of names) {
    await PARTS[name]();
    console.log(TARGETS[name]);
  }
}
