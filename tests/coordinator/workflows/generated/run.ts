/**
 * This script runs generated handlers in both libraries, each without interruption and then with a
 * failure, a stop, a wait or another trouble at every point. It needs no server, and stops at the
 * first wrong run.
 *
 *     deno run -A tests/coordinator/workflows/generated/run.ts
 *
 *     --count=N         the number of programs; the default is 5000
 *     --seed=N          the seed of the first program; the default is 1
 *     --only=LANGUAGE   typescript or python
 *     --show            prints the programs instead of running them
 */

import { parseArgs } from "@std/cli/parse-args";
import { pythonWithTools } from "../../../../tools/harness/python_tools.ts";
import { positiveNumber, refuse } from "../../../runner/arguments.ts";
import { CORES } from "../../../runner/schedule.ts";
import { MISTAKES } from "./mistakes.ts";
import { generateProgram } from "./programs.ts";
import { inPython, inTypeScript, type Summary, sweep } from "./sweep.ts";

const options = parseArgs(Deno.args, {
  string: ["count", "seed", "only"],
  boolean: ["show"],
  default: { count: "5000", seed: "1" },
  unknown: (word) => refuse(`${word} is unknown; see tests/coordinator/workflows/generated/run.ts`),
});
// Formatting stacks would take a third of the time, and the library needs only their second frame.
Error.stackTraceLimit = 2;
const [seed, count] = ["seed", "count"].map((name) => positiveNumber(name, options[name]));
const SWEEPS = {
  typescript: () => sweep(inTypeScript, seed, count),
  python: async () => sweep(inPython(await pythonWithTools()), seed, count, CORES),
};
const languages = Object.keys(SWEEPS).filter((one) => (options.only ?? one) === one);
if (languages.length === 0) refuse("--only takes typescript or python");

function printMistakes({ programs, mistakes }: Summary): void {
  const share = (part: number) => `${(100 * part / programs).toFixed(1)}%`;
  console.log(`${share(mistakes.length)} of the programs make a mistake that the manual lists:`);
  for (const [mistake, text] of Object.entries(MISTAKES)) {
    console.log(`  ${share(mistakes.filter((own) => own.includes(mistake)).length)} ${text}`);
  }
}

for (let at = 0; options.show && at < count; at += 1) {
  console.log(JSON.stringify(generateProgram(seed + at)));
}
for (const language of options.show ? [] : languages) {
  const startMs = performance.now();
  const summary = await SWEEPS[language]();
  const { programs, runs, problems } = summary;
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const counts = `${programs} programs, ${runs} runs, ${problems.length} wrong`;
  console.log(`${language}: ${counts}, ${seconds} s`);
  for (const problem of problems) console.log(`  ${problem}`);
  if (problems.length > 0) Deno.exitCode = 1;
  if (language === languages.at(-1)) printMistakes(summary);
}
