/** These tests run the scenarios and drivers that the fast sample omits, and more seeds. */

import { assert, assertEquals } from "@std/assert";
import { runEarlySeed } from "./early_run.ts";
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

Deno.test("the model of jobs: seeds with early delivery lose entries and adopt their jobs", async () => {
  const sums = { early: 0, lostEntries: 0, adopted: 0 };
  const count = sweepSize({ sample: 2, full: 12 });
  for (let seed = 1; seed <= count; seed += 1) {
    const { report, counts } = await runEarlySeed(seed);
    assertEquals({ seed, report }, { seed, report: "" });
    for (const name of ["early", "lostEntries", "adopted"] as const) sums[name] += counts[name];
  }
  const { early, lostEntries, adopted } = sums;
  assert(early >= 10 * count && lostEntries >= count && adopted >= count, JSON.stringify(sums));
});
