/**
 * This script runs tests, and prints the slowest files, the skipped tests and a summary line. Each
 * argument is a kind of test (see README.md), a folder, a file or a page of the manual.
 *
 *     deno run -A tests/runner/run.ts fast promises     is `deno task test`; deno.json has the others
 *
 *     --jobs N        runs N processes at a time
 *     --list          prints the files with their kinds and expected seconds, and runs nothing
 *     --save          copies the durations of the latest runs to durations.txt
 *     --save-new        copies only those of the files that durations.txt lacks
 */

import { parseArgs } from "@std/cli/parse-args";
import { dirname, resolve } from "@std/path";
import { positiveNumber, refuse } from "./arguments.ts";
import { passedCompletely } from "./batch.ts";
import {
  COMMITTED_DURATIONS,
  COMPLETED,
  MEASURED_DURATIONS,
  missingDurations,
  readDurations,
  updateDurations,
} from "./durations.ts";
import { repositoryPath } from "../../tools/harness/repository.ts";
import { batchesOf } from "./plan.ts";
import { summaryOf } from "./report.ts";
import { idleMeter, runFiles, type RunOptions } from "./schedule.ts";
import { allTestFiles, KINDS, type TestFile } from "./test_files.ts";
import { enterWorkspace } from "../../tools/harness/workspace.ts";
import { moduleOfTest } from "./manual_pages.ts";

function filesNamed(names: readonly string[]): TestFile[] {
  const all = allTestFiles();
  const selections = names.map((name) => {
    const place = `${repositoryPath(resolve(name))}/`;
    const files = all.filter(({ path, kind }) =>
      kind === name || [path, moduleOfTest(path)].some((file) => `${file}/`.startsWith(place))
    );
    if (files.length > 0) return files;
    refuse(`${name} is no test file, no folder with tests, and none of ${KINDS.join(", ")}`);
  });
  return [...new Set(selections.flat())];
}

async function run(files: readonly TestFile[], options: RunOptions): Promise<void> {
  enterWorkspace();
  Deno.mkdirSync(dirname(COMPLETED), { recursive: true });
  Deno.writeTextFileSync(COMPLETED, "");
  const idleShare = idleMeter();
  const results = await runFiles(files, ({ output }) => console.log(output.trimEnd()), options);
  const completed = results.filter(passedCompletely);
  Deno.writeTextFileSync(COMPLETED, completed.map(({ path }) => `${path}\n`).join(""));
  // A run can be shortened by its schedule only as far as this share allows.
  const idlePercent = Math.round(100 * idleShare());
  if (idlePercent > 0) console.log(`\nThe processors were idle for ${idlePercent}% of the time.`);
  console.log(summaryOf(results, performance.now() / 1_000));
  if (results.some(({ failed }) => failed.length > 0)) Deno.exitCode = 1;
}

const options = parseArgs(Deno.args, {
  string: ["jobs"],
  boolean: ["list", "save", "save-new"],
  unknown: (word) => !word.startsWith("-") || refuse(`${word} is unknown; see tests/runner/run.ts`),
});
if (options._.length === 0 && !options.save && !options["save-new"]) {
  refuse(`name a file, a folder, or some of ${KINDS.join(", ")}`);
}
const jobs = positiveNumber("--jobs", options.jobs);
const files = filesNamed(options._.map(String));
if (options.list) {
  for (const { path, kind, wallSeconds } of batchesOf(files).flat()) {
    console.log(`${path} ${kind} ${wallSeconds}`);
  }
} else if (files.length > 0) await run(files, { jobs });
if (options.save || options["save-new"]) {
  const all = readDurations(MEASURED_DURATIONS);
  const measured = options.save ? all : missingDurations(readDurations(COMMITTED_DURATIONS), all);
  updateDurations(COMMITTED_DURATIONS, measured);
  console.log(`Saved the durations of ${measured.size} files in tests/durations.txt.`);
}
