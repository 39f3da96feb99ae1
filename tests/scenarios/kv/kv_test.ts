/**
 * These tests run the key-value scenarios in virtual time with three seeds each. `deno task
 * scenarios` runs more seeds.
 */

import { play } from "../../../lib/course/scenarios/world.ts";
import { kvScenarios } from "../../../lib/course/scenarios/kv/kv_scenarios.ts";

for (const scenario of kvScenarios) {
  Deno.test(scenario.name, async () => {
    for (const seed of [1, 2, 3]) await play(scenario, seed, false);
  });
}
