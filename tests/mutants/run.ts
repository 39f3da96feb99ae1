/**
 * This script (`deno task nightly mutants`) applies one mutant at a time to a copy of the repository and
 * searches for a test that kills it. It tries the mutant's test files, the mutant's seeds, the
 * other fast tests of its area, and finally default seeds of the simulator.
 *
 *     --only=a,b        runs only these mutants
 *     --from=NAME       starts at this mutant
 *     --named           tries only the test files and the seeds that a mutant names
 *     --after-ci        does not repeat a failed test without the mutant, because CI has passed
 *     --shard=2/4       runs the second of four parts
 *     --jobs=N          tries N mutants at a time; the default is the number of cores
 *     --progress=FILE   adds each killed mutant to this file, and omits those that are in it
 */

import { parseArgs } from "@std/cli/parse-args";
import { parseShard, positiveNumber, refuse } from "../runner/arguments.ts";
import { Progress } from "../runner/progress.ts";
import { CORES } from "../runner/schedule.ts";
import { libFolder } from "../tidy/imports.ts";
import { allTestFiles, hasSweep } from "../runner/test_files.ts";
import { enterWorkspace } from "../../tools/harness/workspace.ts";
import type { Mutant, Seeds } from "./mutant.ts";
import { MUTANTS } from "./mutants.ts";
import { copyOfTree } from "./tree.ts";
import { type Check, seedsCheck, testCheck, Trials } from "./trial.ts";

const options = parseArgs(Deno.args, {
  string: ["only", "from", "shard", "jobs", "progress"],
  boolean: ["named", "after-ci"],
  unknown: (word) => refuse(`${word} is unknown; see tests/mutants/run.ts`),
});

/** The folders whose fast tests run for a folder of lib, after the tests that a mutant names. */
const AREAS: Readonly<Record<string, readonly string[]>> = {
  "consensus/raft": ["tests/consensus/raft", "tests/consensus/embedded"],
  "consensus/storage": ["tests/consensus/storage", "tests/consensus/multiraft"],
  "consensus/multiraft": ["tests/consensus/multiraft", "tests/verify/sim"],
  "broker": ["tests/broker", "tests/verify/sim"],
  "manager": ["tests/manager", "tests/broker"],
  "client": ["tests/client", "tests/broker"],
};

const DEFAULT_SEEDS: readonly Seeds[] = [
  { system: "kv", first: 1, count: 200 },
  { system: "queue", first: 1, count: 200 },
  { system: "cluster", first: 1, count: 50 },
];

const testFiles = allTestFiles();

function checksOf(mutant: Mutant): Check[] {
  const { file, killers, seeds } = mutant;
  const secondsOf = (path: string) =>
    testFiles.find((file) => file.path === path)?.processorSeconds ?? 0;
  const checkOf = (path: string) => testCheck(path, secondsOf(path), mutant);
  const named = [
    ...killers.map((path) => ({ ...checkOf(path), isKnownToPass: options["after-ci"] })),
    ...killers.filter(hasSweep).map((path) => ({ ...checkOf(path), isFullSweep: true })),
    ...(seeds ?? []).map(seedsCheck),
  ];
  if (options.named) return named;
  const area = AREAS[libFolder(file)] ?? [];
  const others = testFiles.filter(({ path, kind }) =>
    kind === "fast" && area.some((folder) => path.startsWith(`${folder}/`))
  );
  return [
    ...named,
    ...others.map(({ path, processorSeconds }) => testCheck(path, processorSeconds)),
    ...seeds === undefined ? DEFAULT_SEEDS.map(seedsCheck) : [],
  ];
}

function chosenMutants(): Mutant[] {
  const indexOf = (name: string) => {
    const index = MUTANTS.findIndex((mutant) => mutant.name === name);
    return index >= 0 ? index : refuse(`there is no mutant ${name}`);
  };
  const start = options.from === undefined ? 0 : indexOf(String(options.from));
  const only = (options.only as string | undefined)?.split(",").map(indexOf);
  const all = MUTANTS.filter((_, at) => at >= start && (only === undefined || only.includes(at)));
  // Neighbours share test files, whose run without a mutant is then needed only once.
  const { index, count } = parseShard(options.shard);
  return all.filter((_, at) => Math.floor(at * count / all.length) === index);
}

const mutants = chosenMutants();
const jobs = positiveNumber("--jobs", options.jobs) ?? CORES;
const progress = new Progress(options.progress as string | undefined);
const waiting = mutants.filter(({ name }) => progress.resultOf(name) === undefined);
const passingChecks = new Set<string>();
const notKilled: string[] = [];

async function tryWaiting(trials: Trials): Promise<void> {
  while (waiting.length > 0) {
    const [mutant, startMs] = [waiting.shift()!, performance.now()];
    const { outcome, detail } = await trials.judge(mutant, checksOf(mutant));
    const result = outcome === "killed" ? detail : `${outcome.toUpperCase()} ${detail}`.trim();
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    console.log(`${mutant.name}: ${result} (${seconds} s)`);
    if (outcome === "killed") progress.record(mutant.name, result);
    else notKilled.push(`${mutant.name}: ${result}`);
  }
}

enterWorkspace();
const earlier = mutants.length - waiting.length;
if (earlier > 0) console.log(`Killed earlier: ${earlier} mutants, listed in ${options.progress}`);
const copies = Array.from({ length: Math.min(jobs, waiting.length) }, copyOfTree);
await Promise.all(copies.map((copy) => tryWaiting(new Trials(copy, passingChecks))));
if (notKilled.length > 0) console.log(["", "Not killed:", ...notKilled].join("\n"));
console.log(`${mutants.length - notKilled.length} of ${mutants.length} mutants killed`);
if (notKilled.length > 0) Deno.exitCode = 1;
