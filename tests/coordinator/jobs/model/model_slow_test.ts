/** These tests run the scenarios and drivers that the fast sample omits, and more seeds. */

import { assertEquals } from "@std/assert";
import { runOrderedSeed } from "./ordered_run.ts";
import { runQueueSeed, runResultSeed, runSeed } from "./random_run.ts";
import { runScenario, SCENARIOS } from "./scenarios.ts";
import { sweepSize } from "../../../runner/sweeps.ts";

for (const [name, scenario] of Object.entries(SCENARIOS)) {
  for (const driver of scenario.drivers.slice(scenario.isSlow ? 0 : 1)) {
    Deno.test(`the model of jobs: ${name} (${driver})`, async () => {
      assertEquals((await runScenario(scenario, driver)).report, "");
    });
  }
}

// CI runs a seed of each of the next two kinds in model_test.ts.
for (let seed = 2; seed <= sweepSize({ sample: 0, full: 9 }); seed += 1) {
  Deno.test(`the model of jobs: seed ${seed}`, async () => {
    assertEquals((await runSeed(seed)).report, "");
  });
}

for (let seed = 1; seed <= sweepSize({ sample: 0, full: 5 }); seed += 1) {
  Deno.test(`the model of jobs: seed ${seed} of an SQS queue`, async () => {
    assertEquals((await runQueueSeed(seed)).report, "");
  });
}

for (let seed = 7; seed <= sweepSize({ sample: 7, full: 26 }); seed += 1) {
  Deno.test(`the model of jobs: seed ${seed} of an ordered group`, async () => {
    assertEquals((await runOrderedSeed(seed)).report, "");
  });
}

for (let seed = 2; seed <= sweepSize({ sample: 2, full: 12 }); seed += 1) {
  Deno.test(`the model of jobs: seed ${seed} with results`, async () => {
    assertEquals((await runResultSeed(seed)).report, "");
  });
}
