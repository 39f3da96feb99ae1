/**
 * This script (`deno task nightly`) runs the searches for faults that take too long for CI. Each
 * argument names a part or one of its steps, and without any it runs all. For 20 hours after its
 * start, a run resumes: it omits the steps that have passed and the mutants that have been killed.
 *
 *     deno task nightly mutants seeds/kv
 *
 *     --list          prints the steps with their commands, and runs nothing
 *     --restart       forgets what has passed
 *     --seed N        derives the fresh seeds from N instead of the date
 *     --shard 2/4     runs the second of four parts of the mutants
 *     --jobs N        uses N processes for mutants, seeds and sweeps
 *     --named         tries only the tests and the seeds that each mutant names
 *
 * A single search with a flag of its own script runs that script directly, and does not resume:
 *
 *     deno task nightly mutants --only=vote-before-sync
 */

import { parseArgs } from "@std/cli/parse-args";
import { emptyDirSync } from "@std/fs";
import { join } from "@std/path";
import { isDeployment, SYSTEMS } from "../../lib/verify/sim/options.ts";
import { DENSE_FROM } from "../../lib/verify/sim/seed_options.ts";
import { parseShard, positiveNumber, refuse } from "./arguments.ts";
import { ROOT } from "../../tools/harness/repository.ts";
import { isResumable, Progress, stepKey } from "./progress.ts";
import { CORES } from "./schedule.ts";
import { allTestFiles, hasSweep } from "./test_files.ts";
import { enterWorkspace } from "../../tools/harness/workspace.ts";
import { FULL_SWEEPS_VARIABLE } from "./sweeps.ts";

const FOLDER = join(ROOT, "dist", "tests", "nightly");
const DAY_MS = 86_400_000;

/** The part `seeds` runs this many seeds of a bare Raft group, and one in fifty of a deployment. */
const SEEDS = 2_000;
const DEPLOYMENT_SEEDS = SEEDS / 50;
/** The seeds of deployments stay above those of CI and below the dense ones. */
const FIRST_DEPLOYMENT_SEED = 10_001;
/** This is more than the mix runs in an hour. */
const MIX_SEEDS = 100_000;
const CRASH_POINTS = "tests/crashpoints/run.ts";
const JOB_MODEL = "tests/coordinator/jobs/model/sweep.ts";
const JOB_MODEL_SEEDS = 100;

/** The scripts of the searches that have flags of their own. */
const SEARCHES = {
  "mutants": "tests/mutants/run.ts",
  "seeds": "tests/verify/sim/night.ts",
  "seeds/year": "tests/verify/year/run.ts",
  "fuzz": "tests/fuzz/run.ts",
} as const;
const FLAGS = { string: ["seed", "shard", "jobs"], boolean: ["list", "restart", "named"] } as const;

const run = (script: string) => ["run", "--quiet", "-A", "--no-check", script];

function isFlagOfSearch(word: string): boolean {
  const name = /^--([^=]+)/.exec(word)?.[1];
  return name !== undefined && !Object.values(FLAGS).flat().some((own) => own === name);
}

const [search, ...searchWords] = Deno.args;
if (Object.hasOwn(SEARCHES, search) && searchWords.some(isFlagOfSearch)) {
  // Ctrl-C reaches the search too, which may still print its results.
  Deno.addSignalListener("SIGINT", () => {});
  const args = [...run(SEARCHES[search as keyof typeof SEARCHES]), ...searchWords];
  Deno.exit((await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).spawn().status).code);
}

const options = parseArgs(Deno.args, {
  ...FLAGS,
  unknown: (word) =>
    !word.startsWith("-") || refuse(`${word} is unknown; see tests/runner/nightly.ts`),
});
const jobs = positiveNumber("--jobs", options.jobs) ?? CORES;
const shard = parseShard(options.shard);

function sweepFiles(): string[] {
  return allTestFiles().map(({ path }) => path).filter(hasSweep);
}

/** Returns the arguments of deno for each step. A different `seed` gives different seeds. */
function stepsOf(seed: number): [name: string, words: string[]][] {
  const jobModel = ["run", "-A", "--no-check", JOB_MODEL, seed * JOB_MODEL_SEEDS, JOB_MODEL_SEEDS];
  const steps: Record<string, readonly (string | number)[]> = {
    [shard.count === 1 ? "mutants" : `mutants/${shard.index + 1}-of-${shard.count}`]: [
      ...run(SEARCHES.mutants),
      ...["--jobs", jobs, "--shard", `${shard.index + 1}/${shard.count}`],
      ...["--progress", join(FOLDER, "mutants.txt"), ...options.named ? ["--named"] : []],
    ],
    ...Object.fromEntries(
      SYSTEMS.filter((system) => system !== "mix").map((system) => {
        const from = isDeployment(system)
          ? FIRST_DEPLOYMENT_SEED +
            seed * DEPLOYMENT_SEEDS % (DENSE_FROM - 2 * FIRST_DEPLOYMENT_SEED)
          : DENSE_FROM + seed % 1_000_000 * SEEDS;
        const words = ["--systems", system, "--from", from, "--seeds", SEEDS, "--cores", jobs];
        return [`seeds/${system}`, [...run(SEARCHES.seeds), ...words]];
      }),
    ),
    "seeds/mix": [
      ...["run", "-A", "--no-check", "main.ts", "sim", "--system", "mix", "--keep-going"],
      ...["--seed", (seed + 1) * MIX_SEEDS, "--for", "1h"],
    ],
    "seeds/jobs": jobModel,
    "seeds/sqs-jobs": [...jobModel, "--sqs"],
    "seeds/early-jobs": [...jobModel, "--early"],
    "seeds/scenarios": ["task", "scenarios", "--seed", seed],
    "seeds/year": [...run(SEARCHES["seeds/year"]), "--seed", seed],
    "sweeps": ["run", "-A", "--no-check", "tests/runner/run.ts", "--jobs", jobs, ...sweepFiles()],
    "crashpoints/crashes": [...run(CRASH_POINTS), "crash points"],
    "crashpoints/windows": [...run(CRASH_POINTS), "windows"],
    "crashpoints/disk-errors": [...run(CRASH_POINTS), "disk errors"],
    "crashpoints/flipped-bytes": [...run(CRASH_POINTS), "flipped bytes"],
    "fuzz": [...run(SEARCHES.fuzz), "--seed", seed],
    "upgrade": ["task", "upgrade"],
    "suites/kafka": ["task", "suite", "kafka"],
    "suites/kafka-differential": ["task", "suite", "kafka-differential"],
    "suites/sqs": ["task", "suite", "sqs"],
    "suites/localstack": ["task", "suite", "localstack"],
    "suites/openapi": ["task", "suite", "openapi"],
    "suites/relay": ["task", "suite", "relay"],
    "suites/tenants": ["task", "suite", "tenants"],
    "suites/archives": ["task", "suite", "archives"],
    "suites/restic": ["task", "suite", "restic"],
    "suites/bad-week": ["task", "suite", "bad-week", "--seed", seed],
    "suites/django": ["task", "suite", "django"],
    "suites/python-hosts": ["task", "suite", "python-hosts"],
    "suites/node-frameworks": ["task", "suite", "node-frameworks"],
    "suites/previous-release": ["task", "suite", "previous-release"],
    "python-install": ["task", "suite", "python-install"],
  };
  return Object.entries(steps).map(([name, words]) => [name, words.map(String)]);
}

function chosenSteps(seed: number): ReturnType<typeof stepsOf> {
  const all = stepsOf(seed);
  if (options._.length === 0) return all;
  return options._.flatMap((part) => {
    const steps = all.filter(([name]) => `${name}/`.startsWith(`${part}/`));
    return steps.length > 0 ? steps : refuse(`there is no part ${part}; --list names them`);
  });
}

function resumeOrStart(): Progress {
  const path = join(FOLDER, "steps.txt");
  const earlier = new Progress(path);
  if (!options.restart && isResumable(earlier.resultOf("started"), Date.now())) {
    console.log(`Resuming the run of ${earlier.resultOf("started")}; --restart begins a new one.`);
    return earlier;
  }
  emptyDirSync(FOLDER);
  const progress = new Progress(path);
  progress.record("started", new Date().toISOString());
  return progress;
}

async function passes(words: readonly string[]): Promise<boolean> {
  const env = { [FULL_SWEEPS_VARIABLE]: words.includes("tests/runner/run.ts") ? "1" : "0" };
  const command = new Deno.Command(Deno.execPath(), { args: [...words], cwd: ROOT, env });
  return (await command.spawn().status).success;
}

const chosenSeed = positiveNumber("--seed", options.seed);
const seed = chosenSeed ?? Math.floor(Date.now() / DAY_MS);
const steps = chosenSteps(seed);
if (options.list) {
  for (const [name, words] of steps) {
    const quoted = words.map((word) => word.includes(" ") ? `"${word}"` : word);
    console.log(`${name.padEnd(26)} deno ${quoted.join(" ")}`);
  }
  Deno.exit(0);
}

enterWorkspace();
const progress = resumeOrStart();
const resultOf = (name: string) => progress.resultOf(stepKey(name, chosenSeed));
for (const [name, words] of steps) {
  if (resultOf(name) !== undefined) continue;
  console.log(`== ${name}`);
  const startMs = performance.now();
  if (!await passes(words)) continue;
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  progress.record(stepKey(name, chosenSeed), `passed in ${seconds} s`);
}
console.log();
for (const [name] of steps) console.log(`${name}: ${resultOf(name) ?? "FAILED"}`);
if (steps.some(([name]) => resultOf(name) === undefined)) Deno.exitCode = 1;
