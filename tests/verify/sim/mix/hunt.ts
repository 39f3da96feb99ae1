/**
 * This script searches for seeds that fail with a mutant and pass without it. It takes the names of
 * mutants, which by default are those of `acceptance.ts`, and these flags:
 *
 *     --with A,B|C    runs only the seeds with these features, as `trilog sim --with` does
 *     --promise TEXT  counts only a failure that contains this text
 *     --seconds N     limits the processor time for each mutant (default: 60)
 *     --from N        sets the first seed (default: 1)
 *     --system NAME   selects another system than the mix
 *     --faults A,B    allows only these faults
 *     --save          shrinks the plan, and stores it in plans/ under the mutant's name
 *
 * The features and the promises of a mutant of `acceptance.ts` are by default those of its entry.
 */

import { parseArgs } from "@std/cli/parse-args";
import type { Plan } from "../../../../lib/verify/sim/mix/plan.ts";
import { describePlan } from "../../../../lib/verify/sim/mix/plan_text.ts";
import type { SystemName } from "../../../../lib/verify/sim/options.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";
import { KNOWN_FAULTS, RELEASED_FAULTS } from "./acceptance.ts";
import { mutantNamed, runMutated } from "./mutated_run.ts";
import { storePlan } from "./stored_plans.ts";

const SHRINKING_RUNS = 25;

export interface Hunt {
  readonly mutant: string;
  readonly features: readonly string[];
  /** A failure counts only if it contains one of these texts. By default every failure counts. */
  readonly promises?: readonly string[] | undefined;
  readonly seconds: number;
  readonly from: number;
  readonly options: { readonly system: SystemName; readonly kinds?: readonly string[] };
}

interface HuntResult {
  /** The last seed that ran. */
  readonly seed: number;
  readonly runs: number;
  readonly seconds: number;
  /** The broken promise, or null if no seed failed. */
  readonly failure: string | null;
}

async function hunt(search: Hunt): Promise<HuntResult> {
  const { mutant, seconds, from, options } = search;
  let total: HuntResult = { seed: from - 1, runs: 0, seconds: 0, failure: null };
  while (total.seconds < seconds) {
    const rest: Hunt = { ...search, from: total.seed + 1, seconds: seconds - total.seconds };
    const { skipped, ...part } = await runMutated<HuntResult & { skipped: string[] }>(
      mutantNamed(mutant),
      "first_failure.ts",
      [JSON.stringify(rest)],
    );
    for (const line of skipped) console.error(line);
    const sums = { runs: total.runs + part.runs, seconds: total.seconds + part.seconds };
    total = { ...part, ...sums, failure: null };
    if (part.failure === null) break;
    const { outcome, detail } = await simulate(part.seed, { options });
    if (outcome === "ok") return { ...total, failure: part.failure };
    console.error(`Seed ${part.seed} also fails without the mutant: ${detail.split("\n")[0]}`);
  }
  return total;
}

/** Stores the shrunk plan of a seed that a mutant fails, and returns it. */
async function savePlan({ mutant, options }: Hunt, seed: number): Promise<Plan> {
  const words = [JSON.stringify(options), `${seed}`, `${SHRINKING_RUNS}`];
  const plan = await runMutated<Plan>(mutantNamed(mutant), "shrunk_plan.ts", words);
  const { outcome, detail } = await simulate(seed, { plan });
  if (outcome !== "ok") throw new Error(`The shrunk plan also fails without ${mutant}: ${detail}`);
  storePlan(mutant, plan);
  return plan;
}

const flags = parseArgs(Deno.args, {
  string: ["with", "promise", "seconds", "from", "system", "faults"],
  boolean: ["save"],
});
const options = { system: flags.system ?? "mix", kinds: flags.faults?.split(",") };
const faults = [...KNOWN_FAULTS, ...RELEASED_FAULTS].filter(({ outside }) => !outside);
for (const mutant of flags._.length > 0 ? flags._ : faults.map(({ mutant }) => mutant)) {
  const known = faults.find((fault) => fault.mutant === mutant);
  const features = (flags.with as string | undefined)?.split(",") ?? known?.features ?? [];
  const promises = flags.promise === undefined ? known?.promises : [String(flags.promise)];
  const limits = { seconds: Number(flags.seconds ?? 60), from: Number(flags.from ?? 1) };
  const search = { mutant, features, promises, options, ...limits };
  const { seed, runs, seconds, failure } = await hunt(search);
  const effort = `${runs} runs and ${seconds.toFixed(0)} s`;
  if (failure === null) console.log(`No seed up to ${seed} found ${mutant}, in ${effort}.`);
  else console.log(`Seed ${seed} found ${mutant} after ${effort}: ${failure}`);
  if (failure !== null && flags.save) {
    console.log(describePlan(await savePlan(search, seed)).join("\n"));
  }
  if (failure === null) Deno.exitCode = 1;
}
