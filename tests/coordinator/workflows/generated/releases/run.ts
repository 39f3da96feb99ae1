/**
 * This script deploys generated histories of releases in both libraries, while their jobs are
 * unfinished. It needs no server, and stops soon after the first wrong history.
 *
 *     deno run -A tests/coordinator/workflows/generated/releases/run.ts
 *
 *     --count=N         the number of histories; the default is 2000, and 500 in Python
 *     --seed=N          the seed of the first history; the default is 1
 *     --only=LANGUAGE   typescript or python
 *     --show            prints the histories instead of running them
 */

import { parseArgs } from "@std/cli/parse-args";
import { pythonWithTools } from "../../../../../tools/harness/python_tools.ts";
import { positiveNumber, refuse } from "../../../../runner/arguments.ts";
import { generateHistory } from "./histories.ts";
import { PythonLibrary } from "./in_python.ts";
import { inTypeScript } from "./in_typescript.ts";
import { TRAITS } from "./rollout.ts";
import { FULL_COUNTS, sweepHistories } from "./sweep.ts";

const options = parseArgs(Deno.args, {
  string: ["count", "seed", "only"],
  boolean: ["show"],
  default: { seed: "1" },
  unknown: (word) =>
    refuse(`${word} is unknown; see tests/coordinator/workflows/generated/releases/run.ts`),
});
// Formatting stacks would take a third of the time, and the library needs only their second frame.
Error.stackTraceLimit = 2;
const seed = positiveNumber("seed", options.seed);
const countOf = (language: string) =>
  positiveNumber("count", options.count ?? `${FULL_COUNTS[language]}`);
const SWEEPS = {
  typescript: (count: number) => sweepHistories(inTypeScript, seed, count),
  async python(count: number) {
    await using library = new PythonLibrary(await pythonWithTools());
    return await sweepHistories(library, seed, count);
  },
};
const languages = Object.keys(SWEEPS).filter((one) => (options.only ?? one) === one);
if (languages.length === 0) refuse("--only takes typescript or python");

for (let at = 0; options.show && at < countOf(languages[0]); at += 1) {
  console.log(JSON.stringify(generateHistory(seed + at)));
}
for (const language of options.show ? [] : languages) {
  const startMs = performance.now();
  const { histories, jobs, runs, traits, problems } = await SWEEPS[language](countOf(language));
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const counts = `${histories} histories, ${jobs} jobs, ${runs} runs, ${problems.length} wrong`;
  console.log(`${language}: ${counts}, ${seconds} s`);
  for (const [trait, text] of Object.entries(TRAITS)) console.log(`  ${traits[trait]} ${text}`);
  for (const problem of problems) console.log(`  ${problem}`);
  if (problems.length > 0) Deno.exitCode = 1;
}
