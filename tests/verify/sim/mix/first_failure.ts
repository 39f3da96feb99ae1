/**
 * This script runs seeds of the mix until one fails, and prints the result as JSON. `hunt.ts` starts
 * it against a mutant, as `first_failure.ts SYSTEM FIRST SECONDS [FEATURE...]`.
 */

import { hasFeatures, mayHaveFeatures } from "../../../../lib/verify/sim/mix/features.ts";
import { settingOf } from "../../../../lib/verify/sim/mix/generator.ts";
import { PRESETS } from "../../../../lib/verify/sim/mix/presets.ts";
import type { SystemName } from "../../../../lib/verify/sim/options.ts";
import { mixPlanOf, simulate } from "../../../../lib/verify/sim/simulate.ts";
import { processorMs } from "../../../support/processor_time.ts";

/** The processor time is checked at least this often, even if no seed has the features. */
const SEEDS_PER_CHECK = 1_000;

const [system, first, limit, ...features] = Deno.args;
const overrides = { options: { system: system as SystemName } };

for (let seed = Number(first), runs = 0;; seed += 1) {
  const isPossible = mayHaveFeatures(settingOf(seed, PRESETS[system]), features);
  if (!isPossible && seed % SEEDS_PER_CHECK !== 0) continue;
  const plan = mixPlanOf(seed, overrides)!;
  const result = hasFeatures(plan, features) ? await simulate(seed, { plan }) : null;
  if (result !== null) runs += 1;
  const seconds = processorMs() / 1_000;
  const failure = result !== null && result.outcome !== "ok" ? result.detail.split("\n")[0] : null;
  if (failure === null && seconds < Number(limit)) continue;
  console.log(JSON.stringify({ seed, runs, seconds, failure }));
  break;
}
