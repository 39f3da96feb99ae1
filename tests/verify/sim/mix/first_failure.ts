/**
 * This script runs seeds of the mix until one fails, and prints the result as JSON. `hunt.ts` starts
 * it against a mutant, as `first_failure.ts SYSTEM FIRST SECONDS [FEATURE...]`.
 */

import { planWith } from "../../../../lib/verify/sim/mix/features.ts";
import type { SystemName } from "../../../../lib/verify/sim/options.ts";
import { selectionOf, simulate } from "../../../../lib/verify/sim/simulate.ts";
import { processorMs } from "../../../support/processor_time.ts";

const [system, first, limit, ...features] = Deno.args;
const selection = selectionOf({ options: { system: system as SystemName } });

for (let seed = Number(first), runs = 0;; seed += 1) {
  const plan = planWith(seed, selection, features);
  // Reading the processor time takes longer than skipping a seed.
  if (plan === null && seed % 1_000 > 0) continue;
  const result = plan && await simulate(seed, { plan });
  if (result !== null) runs += 1;
  const seconds = processorMs() / 1_000;
  const failure = result !== null && result.outcome !== "ok" ? result.detail.split("\n")[0] : null;
  if (failure === null && seconds < Number(limit)) continue;
  console.log(JSON.stringify({ seed, runs, seconds, failure }));
  break;
}
