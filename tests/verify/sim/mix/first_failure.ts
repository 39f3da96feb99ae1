/**
 * This script runs seeds until one fails in a way that counts, and prints the result as
 * JSON. `hunt.ts` starts it against a mutant, with the JSON of a `Hunt` as its argument.
 */

import { planWith } from "../../../../lib/verify/sim/mix/features.ts";
import { selectionOf, simulate } from "../../../../lib/verify/sim/simulate.ts";
import { processorMs } from "../../../support/processor_time.ts";
import type { Hunt } from "./hunt.ts";

const { options, from, seconds: limit, features, promises }: Hunt = JSON.parse(Deno.args[0]);
const selection = selectionOf({ options });
const skipped: string[] = [];

for (let seed = from, runs = 0;; seed += 1) {
  const isChosen = features.length === 0 || planWith(seed, selection, features) !== null;
  // Reading the processor time takes longer than skipping a seed.
  if (!isChosen && seed % 1_000 > 0) continue;
  const result = isChosen ? await simulate(seed, { options }) : null;
  if (result !== null) runs += 1;
  const seconds = processorMs() / 1_000;
  let failure = result !== null && result.outcome !== "ok" ? result.detail.split("\n")[0] : null;
  if (failure !== null && promises?.every((promise) => !failure!.includes(promise))) {
    skipped.push(`Seed ${seed} breaks a promise that the mutant does not explain: ${failure}`);
    failure = null;
  }
  if (failure === null && seconds < limit) continue;
  console.log(JSON.stringify({ seed, runs, seconds, failure, skipped }));
  break;
}
