/**
 * This script runs the parts of CI that its arguments name, or all of them. `.ci/run` calls it.
 *
 *     --changed     skips the tests that have passed with the same inputs
 *     --plain       omits the extended tests (extended.ts)
 *     --remaining   omits the files that have just passed completely in the README's test command
 *     --list        prints what would run, and runs nothing
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { homedir } from "node:os";
import { refuse } from "../runner/arguments.ts";
import type { BatchResult, FileResult } from "../runner/batch.ts";
import { COMPLETED } from "../runner/durations.ts";
import { summaryOf } from "../runner/report.ts";
import { runFiles } from "../runner/schedule.ts";
import { allTestFiles } from "../runner/test_files.ts";
import { enterWorkspace } from "../../tools/harness/workspace.ts";
import { EXTENDED } from "./extended.ts";
import { hashOf, Inputs } from "./inputs.ts";
import { describeMachine } from "./machine.ts";
import { Memory } from "./memory.ts";
import { FORM_SCRIPTS, runFormScript } from "./other_forms.ts";
import { partOf, PARTS } from "./parts.ts";
import { readWorkingTree } from "./working_tree.ts";

const CACHE = Deno.env.get("XDG_CACHE_HOME") || join(homedir(), ".cache");

/** A name selects one part, or all whose names begin with that word, such as `core`. */
function partsNamed(name: string) {
  const parts = PARTS.filter((part) => `${part.name}-`.startsWith(`${name}-`));
  const known = PARTS.map((part) => part.name).join(", ");
  return parts.length > 0 ? parts : refuse(`there is no part ${name}; the parts are ${known}`);
}

/** Without git or without a writable cache, there is no memory and everything runs. */
async function openMemory() {
  try {
    const [tree, machine] = await Promise.all([readWorkingTree(), describeMachine()]);
    const inputs = new Inputs(tree);
    const keyOf = (test: string) => hashOf(machine + inputs.hashOf(test));
    return { tree, memory: new Memory(join(CACHE, "trilog-ci"), keyOf) };
  } catch (thrown) {
    console.log(`No result will be remembered. ${(thrown as Error).message.trim()}`);
    return {};
  }
}

function planOf(name: string, dueCount: number, count: number): string {
  if (dueCount === count) return `${name}: running ${count} files`;
  if (dueCount === 0) return `${name}: skipped, because it has passed with the same inputs`;
  return `${name}: running ${dueCount} of ${count} files; the others have passed with the same inputs`;
}

const options = parseArgs(Deno.args, {
  boolean: ["changed", "plain", "remaining", "list"],
  unknown: (word) => !word.startsWith("-") || refuse(`${word} is unknown; see tests/ci/run.ts`),
});
const parts = new Set(options._.length > 0 ? options._.map(String).flatMap(partsNamed) : PARTS);
const { tree, memory } = options.list && !options.changed ? {} : await openMemory();
const files = allTestFiles();
const completed = options.remaining && existsSync(COMPLETED)
  ? Deno.readTextFileSync(COMPLETED).split("\n")
  : [];
const tests = [...files.map(({ path }) => path), ...FORM_SCRIPTS.keys()]
  .filter((test) => !completed.includes(test) && !(options.plain && EXTENDED.has(test)));
const due = [...parts].flatMap((part) => {
  const own = tests.filter((test) => partOf(test) === part);
  const changed = own.filter((test) => !(options.changed && memory?.hasPassed(test)));
  console.log(`== ${planOf(part.name, changed.length, own.length)}`);
  if (options.list) { for (const test of changed) console.log(test); }
  return changed;
});
if (options.list) Deno.exit(0);

enterWorkspace();
const results: FileResult[] = [];
function report({ files, output }: BatchResult): void {
  console.log(output.trimEnd());
  results.push(...files);
  // After an edit during the run, it is unknown which version of a file was tested.
  if (!tree?.hasChanged()) memory?.record(files);
}
// Wine uses one core, and fails under a high load. The other core runs the stand-in, and then only
// background tests until Wine has finished.
const scripts = new Set(due.filter((test) => FORM_SCRIPTS.has(test)));
await Promise.all([
  ...[...scripts].map(async (script) => {
    report(await runFormScript(script));
    scripts.delete(script);
  }),
  runFiles(files.filter(({ path }) => due.includes(path)), report, {
    isHeld: () => scripts.size > 0,
  }),
]);
if (tree?.hasChanged()) console.log("A file has changed, so later results were not remembered.");
if (options.plain) {
  console.log(`The ${EXTENDED.size} files of extended tests have not run; .ci/run all runs them.`);
}
console.log(summaryOf(results, performance.now() / 1_000));
if (results.some(({ failed }) => failed.length > 0)) Deno.exitCode = 1;
