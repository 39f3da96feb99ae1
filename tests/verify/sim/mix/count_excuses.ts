/**
 * This script runs the stored plans and some seeds of the mix, and prints how often they have used
 * each requested effect, exception and blind spot. It exits with status 1 if a run fails.
 *
 *     --seeds N     sets the number of seeds (default: 300, which includes those that CI runs)
 *     --from N      sets the first seed (default: 1)
 *     --with A,B|C  runs only the seeds with these features, as `trilog sim --with` does
 *     --save NAME   skips the stored plans, and stops at the first seed that uses this exception.
 *                   It shrinks that seed's plan, and stores it in plans/ as evidence.
 */

import { parseArgs } from "@std/cli/parse-args";
import { nextSeedWith } from "../../../../lib/course/lab/deno_mix.ts";
import { Counts } from "../../../../lib/verify/sim/counts.ts";
import {
  BLIND_SPOTS,
  EXCEPTIONS,
  REQUESTED_EFFECTS,
} from "../../../../lib/verify/sim/mix/excuses.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import type { Plan } from "../../../../lib/verify/sim/mix/plan.ts";
import { shrinkPlan } from "../../../../lib/verify/sim/mix/shrink.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";
import { positiveNumber, refuse } from "../../../runner/arguments.ts";
import { readPlan, storedPlanNames, storePlan } from "./stored_plans.ts";

const SHRINKING_RUNS = 25;
const PROGRESS_EVERY_RUNS = 25;
const GROUPS = {
  "requested effects": REQUESTED_EFFECTS,
  "exceptions": EXCEPTIONS,
  "blind spots": BLIND_SPOTS,
};

type Flag = "seeds" | "from" | "with" | "save";
type Run = readonly [name: string, plan: Plan];

function* seedRuns(from: number, count: number, features: readonly string[]): Generator<Run> {
  for (let seed = from, left = count; left > 0; seed += 1, left -= 1) {
    seed = nextSeedWith(seed, features, { options: { system: "mix" } });
    yield [`seed ${seed}`, drawPlan(seed)];
  }
}

/** Runs a plan, and returns the number of uses of each excuse. A failure is printed. */
async function usesOf([name, plan]: Run): Promise<Readonly<Record<string, number>>> {
  const { outcome, detail, reach } = await simulate(plan.seed, { plan });
  if (outcome === "ok") return reach!.excuses;
  console.error(`The run of ${name} has failed: ${detail.split("\n")[0]}`);
  Deno.exitCode = 1;
  return {};
}

async function count(runs: readonly Run[]): Promise<void> {
  const [runCounts, useCounts, firstRuns] = [new Counts(), new Counts(), new Map<string, string>()];
  for (const [at, run] of runs.entries()) {
    for (const [excuse, uses] of Object.entries(await usesOf(run))) {
      runCounts.add(excuse);
      useCounts.add(excuse, uses);
      firstRuns.getOrInsert(excuse, run[0]);
    }
    if ((at + 1) % PROGRESS_EVERY_RUNS === 0) console.error(`${at + 1} of ${runs.length} runs`);
  }
  const print = (name: string, runs: unknown, uses: unknown, first: string) =>
    console.log(`${name.padEnd(28)}${`${runs}`.padStart(5)}${`${uses}`.padStart(9)}  ${first}`);
  for (const [title, group] of Object.entries(GROUPS)) {
    const names = Object.keys(group);
    print(`${names.length} ${title}`, "runs", "uses", "first used by");
    for (const name of names) {
      const first = firstRuns.get(name) ?? "none";
      print(`  ${name}`, runCounts.get(name) ?? 0, useCounts.get(name) ?? 0, first);
    }
  }
}

async function saveEvidence(exception: string, runs: Iterable<Run>): Promise<void> {
  // Shrinking keeps each smaller plan that gets the same verdict as the original.
  const verdictOf = async (plan: Plan) => {
    const { outcome, reach } = await simulate(plan.seed, { plan });
    return { outcome, detail: exception in reach!.excuses ? "used" : "unused" };
  };
  for (const run of runs) {
    if (!(exception in await usesOf(run))) continue;
    const verdict = { outcome: "ok", detail: "used" };
    const { plan } = await shrinkPlan(run[1], verdict, verdictOf, SHRINKING_RUNS);
    const name = `known-limit-${exception.replaceAll("_", "-")}`;
    storePlan(name, plan);
    return console.log(`Stored the plan of ${run[0]} as ${name}. Name it in evidence.ts.`);
  }
  console.log(`No seed has used ${exception}.`);
  Deno.exitCode = 1;
}

const flags = parseArgs(Deno.args, {
  string: ["seeds", "from", "with", "save"],
  unknown: (word) => refuse(`there is no argument ${word}`),
}) as Partial<Record<Flag, string>>;
const seeds = seedRuns(
  positiveNumber("--from", flags.from) ?? 1,
  positiveNumber("--seeds", flags.seeds) ?? 300,
  flags.with?.split(",") ?? [],
);
if (flags.save === undefined) {
  await count([...storedPlanNames().map((name): Run => [name, readPlan(name)]), ...seeds]);
} else if (flags.save in EXCEPTIONS) await saveEvidence(flags.save, seeds);
else refuse(`there is no exception ${flags.save}`);
