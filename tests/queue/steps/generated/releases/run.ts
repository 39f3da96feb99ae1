/**
 * This script deploys generated histories of releases while their jobs are unfinished. It needs no
 * server, and stops soon after the first wrong history.
 *
 *     deno run -A tests/queue/steps/generated/releases/run.ts
 *
 *     --count=N         the number of histories; the default is 2000
 *     --seed=N          the seed of the first history; the default is 1
 *     --show            prints the histories instead of running them
 */

import { parseArgs } from "@std/cli/parse-args";
import { positiveNumber, refuse } from "../../../../runner/arguments.ts";
import { generateHistory } from "./histories.ts";
import { inTypeScript } from "./in_typescript.ts";
import { TRAITS } from "./rollout.ts";
import { sweepHistories } from "./sweep.ts";

const options = parseArgs(Deno.args, {
  string: ["count", "seed"],
  boolean: ["show"],
  default: { count: "2000", seed: "1" },
  unknown: (word) => refuse(`${word} is unknown; see tests/queue/steps/generated/releases/run.ts`),
});
// Formatting stacks would take a third of the time, and the library needs only their second frame.
Error.stackTraceLimit = 2;
const [seed, count] = ["seed", "count"].map((name) => positiveNumber(name, options[name]));

for (let at = 0; options.show && at < count; at += 1) {
  console.log(JSON.stringify(generateHistory(seed + at)));
}
if (!options.show) {
  const startMs = performance.now();
  const { histories, jobs, runs, traits, problems } = await sweepHistories(
    inTypeScript,
    seed,
    count,
  );
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const counts = `${histories} histories, ${jobs} jobs, ${runs} runs, ${problems.length} wrong`;
  console.log(`typescript: ${counts}, ${seconds} s`);
  for (const [trait, text] of Object.entries(TRAITS)) console.log(`  ${traits[trait]} ${text}`);
  for (const problem of problems) console.log(`  ${problem}`);
  if (problems.length > 0) Deno.exitCode = 1;
}
