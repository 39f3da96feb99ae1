/**
 * These tests run the fast sample of the model test: short scenarios with one driver, and seeds.
 * `README.md` describes the model.
 */

import { assertEquals } from "@std/assert";
import { runQueueSeed, runSeed } from "./random_run.ts";
import { runScenario, SCENARIOS } from "./scenarios.ts";

for (const [name, scenario] of Object.entries(SCENARIOS)) {
  for (const driver of scenario.isSlow ? [] : scenario.drivers.slice(0, 1)) {
    Deno.test(`the model of jobs: ${name} (${driver})`, async () => {
      assertEquals((await runScenario(scenario, driver)).report, "");
    });
  }
}

Deno.test("the model of jobs: seed 1", async () => {
  assertEquals((await runSeed(1)).report, "");
});

Deno.test("the model of jobs: seed 6 of an SQS queue", async () => {
  assertEquals((await runQueueSeed(6)).report, "");
});
