/**
 * This script shrinks a failing seed of the mix, and prints the plan as JSON. `hunt.ts` starts it
 * against a mutant, as `shrunk_plan.ts OPTIONS SEED RUNS`.
 */

import { shrinkPlan } from "../../../../lib/verify/sim/mix/shrink.ts";
import { mixPlanOf, simulate } from "../../../../lib/verify/sim/simulate.ts";

const [options, seed, runs] = Deno.args;
const plan = mixPlanOf(Number(seed), { options: JSON.parse(options) })!;
const run = (one: typeof plan) => simulate(one.seed, { plan: one });
console.log(JSON.stringify((await shrinkPlan(plan, await run(plan), run, Number(runs))).plan));
