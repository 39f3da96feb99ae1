/**
 * This script implements `deno task scenarios [--real] [--seeds N] [--seed N] [--only TEXT]`. It
 * runs every scenario with 20 seeds in virtual time, or with one seed on the real clock. `--seed` runs
 * a single seed, and `--only` runs the scenarios whose names contain a text.
 *
 * `--raft FILE` tests the implementation in a file, and `--assignment NAME` runs the scenarios of
 * one assignment of `docs/course`. A failed scenario writes a page that replays the run.
 */

import { AssertionError } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { basename, join, resolve } from "@std/path";
import { pathToFileURL } from "node:url";
import { failureOf } from "../../lib/verify/failure/failure.ts";
import { bundlePage } from "../../lib/course/lab/deno_page.ts";
import { pageHtml, type PageParts } from "../../lib/course/lab/page_html.ts";
import { Rejections } from "../../lib/verify/sim/rejections.ts";
import { assignments } from "../../lib/course/scenarios/assignments.ts";
import {
  implementationIn,
  referenceImplementation,
} from "../../lib/course/scenarios/implementation.ts";
import { scenarios } from "./scenarios.ts";
import { play, record, type Scenario } from "../../lib/course/scenarios/world.ts";

/** The directory for the pages of failed runs. */
const FAILURES = join(import.meta.dirname!, "../../dist/failures");

const VIRTUAL_SEEDS = 20;
/** The number of scenarios that run concurrently on the real clock, where they mostly sleep. */
const REAL_CLOCK_CONCURRENCY = 6;

/** Runs one seed so that an unhandled rejection in the implementation fails only this scenario. */
async function playGuarded(scenario: Scenario, seed: number): Promise<number> {
  if (real) return await play(scenario, seed, real, implementation);
  const rejections = new Rejections();
  const outcome = await play(scenario, seed, real, implementation).catch((thrown: Error) => thrown);
  const rejection = await rejections.end();
  // An assertion that fails inside a server's callback is the scenario's own failure, so it is
  // reported as such.
  if (rejection === undefined || rejection instanceof AssertionError) {
    if (typeof outcome === "number") return outcome;
    throw outcome;
  }
  const reason = rejection instanceof Error ? rejection.message : String(rejection);
  const message = `${scenario.name}, seed ${seed}: a promise was rejected: ${reason}`;
  throw new Error(message, { cause: rejection });
}

/** Returns the source line of the implementation that caused an error, such as `raft.ts:88`. */
function sourceLocationOf({ cause }: Error): string | null {
  const stack = cause instanceof Error ? cause.stack ?? "" : "";
  const frames = [...stack.matchAll(/([^/\s()]+):(\d+):\d+/g)];
  const own = frames.find(([, file]) => file === basename(args.raft ?? ""));
  return own === undefined ? null : `${own[1]}:${own[2]}`;
}

/** Prints how to replay a failure in the lab's page and in the terminal. */
async function explain(scenario: Scenario, seed: number, thrown: Error): Promise<void> {
  const recorded = await record(scenario, seed, implementation);
  if (recorded !== null) {
    const failure = thrown.message.replace(`${recorded.title}: `, "");
    const recording = { ...recorded, failure, where: sourceLocationOf(thrown) };
    const { rule, sentence } = failureOf(recording);
    if (rule !== null) console.error(`        ${sentence}`);
    if (recording.where !== null) console.error(`        at ${recording.where}`);
    parts ??= await bundlePage();
    await Deno.mkdir(FAILURES, { recursive: true });
    const file = `${scenario.name.replace(/[^a-z0-9]+/gi, "-")}-seed-${seed}.html`;
    const path = join(FAILURES, file);
    await Deno.writeTextFile(path, await pageHtml({ ...parts, recording }));
    console.error(`        see it: ${pathToFileURL(path).href}`);
  }
  const file = args.raft === undefined ? "" : ` --raft ${args.raft}`;
  const words = `${file} --only "${scenario.name}" --seed ${seed}`;
  console.error(`        again: deno task scenarios${words}`);
}

/** Runs all seeds of a scenario, and prints its row of the table. */
async function playSeeds(scenario: Scenario): Promise<void> {
  const failed: number[] = [];
  // These durations are measured on the scenario's own clock.
  let [meanMs, longestMs] = [0, 0];
  const startMs = performance.now();
  const reasons = new Set<string>();
  for (const seed of seeds) {
    try {
      const durationMs = await playGuarded(scenario, seed);
      meanMs += durationMs / seeds.length;
      longestMs = Math.max(longestMs, durationMs);
    } catch (thrown) {
      failed.push(seed);
      const { message } = thrown as Error;
      const reason = message.replace(`, seed ${seed}`, "");
      // Each reason is printed once, because the table shows the number of failed seeds.
      if (!reasons.has(reason)) console.error(`FAILED  ${message}`);
      reasons.add(reason);
      if (failed.length === 1 && !real) await explain(scenario, seed, thrown as Error);
    }
  }
  const tookMs = performance.now() - startMs;
  const passed = `${seeds.length - failed.length} of ${seeds.length}, not ${failed.join(", ")}`;
  const verdict = failed.length === 0 ? seeds.length : passed;
  const times = [meanMs, longestMs, tookMs].map(seconds).join(" | ");
  console.log(`| ${scenario.name} | ${verdict} | ${times} |`);
  total.tookMs += tookMs;
  total.failed += failed.length;
}

function seconds(durationMs: number): string {
  return `${(durationMs / 1000).toFixed(1)} s`;
}

const TITLES = [
  "| scenario | seeds passed | mean of its own time | longest | run time of all seeds |",
  "| --- | --- | --- | --- | --- |",
];

const HELP = `Plays scenarios of Raft, and says for each which seeds failed.

Usage: deno task scenarios [FLAGS]

  --seeds N          seeds 1 to N (default: ${VIRTUAL_SEEDS}, or 1 with --real)
  --seed N           this seed only
  --only TEXT        scenarios with this text in their names
  --assignment NAME  those of an assignment: ${Object.keys(assignments).join(", ")}
  --raft FILE        against the implementation in this file
  --real             on the real clock, not on virtual time

Each row has the scenario, the seeds that passed, the mean and the longest time that it lasted by
its own clock, and the time that all seeds took. Exit status 1: a seed failed.`;

function refuse(reason: string): never {
  console.error(`Cannot run scenarios: ${reason}`);
  Deno.exit(2);
}

/** Parses a numeric flag. Returns null if the flag was not given. */
function numberOf(flag: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  return /^[1-9]\d{0,8}$/.test(text)
    ? Number(text)
    : refuse(`${flag} ${text} is no number from 1 on`);
}

/** Returns the scenarios of one assignment, or all scenarios. */
function scenariosOf(assignment: string | undefined): readonly Scenario[] {
  if (assignment === undefined) return scenarios;
  const names = Object.keys(assignments).join(", ");
  return assignments[assignment] ?? refuse(`there is no assignment ${assignment}, only ${names}`);
}

/** The parts of the page, which are bundled when they are first needed. */
let parts: PageParts | null = null;

type Arguments =
  & { readonly real: boolean; readonly help: boolean }
  & { readonly [Name in "seeds" | "seed" | "only" | "raft" | "assignment"]?: string };

const args = parseArgs(Deno.args, {
  boolean: ["real", "help"],
  alias: { help: "h" },
  string: ["seeds", "seed", "only", "raft", "assignment"],
  unknown: (name) => refuse(`${name} is unknown`),
}) as unknown as Arguments;
if (args.help) {
  console.log(HELP);
  Deno.exit(0);
}
const { real, only } = args;
const implementation = args.raft === undefined
  ? referenceImplementation
  : await implementationIn(resolve(Deno.env.get("INIT_CWD") ?? ".", args.raft))
    .catch((thrown) => refuse((thrown as Error).message));
const count = numberOf("--seeds", args.seeds) ?? (real ? 1 : VIRTUAL_SEEDS);
const seed = numberOf("--seed", args.seed);
const seeds = seed === null ? Array.from({ length: count }, (_, at) => at + 1) : [seed];
const chosen = scenariosOf(args.assignment).filter(({ name }) =>
  only === undefined || name.includes(only)
);
if (chosen.length === 0) refuse(`no scenario has "${only}" in its name`);
console.log(TITLES.join("\n"));
const total = { tookMs: 0, failed: 0 };
const waiting = chosen.values();
await Promise.all(Array.from({ length: real ? REAL_CLOCK_CONCURRENCY : 1 }, async () => {
  for (const scenario of waiting) await playSeeds(scenario);
}));
if (total.failed > 0) Deno.exit(1);
const each = `${count} ${count === 1 ? "seed" : "seeds"} each`;
console.log(`${chosen.length} scenarios passed with ${each}, in ${seconds(total.tookMs)}`);
