/** These tests run the key-value scenarios in virtual time. `deno task scenarios` runs more seeds. */

import { play } from "../../../lib/course/scenarios/world.ts";
import { kvScenarios } from "../../../lib/course/scenarios/kv/kv_scenarios.ts";
import { sweepSize } from "../../runner/sweeps.ts";

const SEEDS = sweepSize({ sample: 1, full: 3 });

for (const scenario of kvScenarios) {
  Deno.test(scenario.name, async () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) await play(scenario, seed, false);
  });
}
