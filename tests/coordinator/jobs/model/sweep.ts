/**
 * This script runs the model test for more seeds than the test suite does, or for one scenario:
 *
 *     deno run -A tests/coordinator/jobs/model/sweep.ts FIRST_SEED [COUNT] [--jobs] [KIND]
 *     deno run -A tests/coordinator/jobs/model/sweep.ts "part of a scenario's name"
 *
 * KIND is `--sqs`, `--ordered` or `--results`.
 */

import { intervalText, jobText } from "./model/history.ts";
import type { Verdict } from "./model_run.ts";
import { runOrderedSeed } from "./ordered_run.ts";
import { runQueueSeed, runResultSeed, runSeed } from "./random_run.ts";
import { runScenario, SCENARIOS } from "./scenarios.ts";

async function print(
  name: string,
  run: () => Promise<Verdict>,
): Promise<void> {
  const startMs = performance.now();
  const { history: { jobs, workers, runs, endMs }, report } = await run();
  const size = Object.entries({
    jobs: jobs.size,
    runs: runs.length,
    "virtual s": Math.round(endMs / 1_000),
  })
    .map(([unit, count]) => `${count} ${unit}`).join(", ");
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  console.log(`${name}: ${report === "" ? "ok" : "FAILED"} (${size}, ${seconds} s)`);
  if (report === "") return;
  console.log(report);
  Deno.exitCode = 1;
  if (!Deno.args.includes("--jobs")) return;
  for (const worker of workers) console.log(intervalText(worker), worker.name, worker.ending);
  for (const job of jobs.values()) console.log(jobText(job));
}

const [first = "1", count = "1"] = Deno.args.filter((word) => !word.startsWith("--"));
const runOf = Deno.args.includes("--sqs")
  ? runQueueSeed
  : Deno.args.includes("--ordered")
  ? runOrderedSeed
  : Deno.args.includes("--results")
  ? runResultSeed
  : runSeed;
const isSeed = /^\d+$/.test(first);
for (let seed = Number(first); isSeed && seed < Number(first) + Number(count); seed += 1) {
  await print(`seed ${seed}`, () => runOf(seed));
}
for (const [name, scenario] of isSeed ? [] : Object.entries(SCENARIOS)) {
  for (const driver of name.includes(first) ? scenario.drivers : []) {
    await print(`${name} (${driver})`, () => runScenario(scenario, driver));
  }
}
