/**
 * This script (`deno task ok`) runs the formatter, the linter, the type check of the source, and
 * the tests that a change affects. The change is the difference between the working tree and HEAD,
 * or the last commit if there is none.
 *
 *     --since REVISION   takes all changes since this revision, such as main
 *     --budget SECONDS   limits the sum of the tests' measured durations
 *     --list             prints the affected files, and runs nothing
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync, walkSync } from "@std/fs";
import { join } from "@std/path";
import { execute, findProgram, runDeno } from "../../tools/harness/programs.ts";
import { type Choice, chooseTests, distancesFrom } from "./affected.ts";
import { positiveNumber, refuse } from "./arguments.ts";
import { repositoryPath, ROOT } from "../../tools/harness/repository.ts";
import { secondsOf } from "./plan.ts";
import { summaryOf } from "./report.ts";
import { CORES, runFiles } from "./schedule.ts";
import { allTestFiles } from "./test_files.ts";
import { enterWorkspace } from "../../tools/harness/workspace.ts";
import type { SourceFile } from "../tidy/imports.ts";

/** With the static checks, this keeps two cores busy for less than a minute. */
const BUDGET_SECONDS = 25;
const SOURCE = ["main.ts", "cmd", "lib", "tools", "deploy", "docs/course"];
const LINT_RULES =
  /^(deno\.json|tests\/tidy\/(lint_plugin|late_await|discarded_errors|wall_time|early_return)\.ts)$/;
const OMITTED_SHOWN = 5;

async function changedFiles(since: string | undefined): Promise<string[]> {
  const git = findProgram("git") ?? refuse("git is not installed; run `deno task test` instead");
  if (!existsSync(join(ROOT, ".git"))) {
    refuse("this is not a git clone; run `deno task test` instead");
  }
  const list = async (...words: string[]) => {
    const { success, stdout, stderr } = await execute([git, ...words], { cwd: ROOT });
    if (!success) refuse(stderr.split("\n")[0]);
    return stdout.split("\0").filter((path) => path !== "");
  };
  const names = ["--name-only", "--no-renames", "-z"];
  const changed = [
    ...await list("diff", ...names, since ?? "HEAD", "--"),
    ...await list("ls-files", "-z", "--others", "--exclude-standard"),
  ];
  if (changed.length > 0 || since !== undefined) return changed;
  return await list("show", ...names, "--format=", "--first-parent", "HEAD");
}

function existing(paths: readonly string[]): string[] {
  return paths.filter((path) => existsSync(join(ROOT, path)));
}

function readSources(): SourceFile[] {
  const folders = existing([...SOURCE, "tests"]).filter((path) => path !== "main.ts");
  const options = {
    exts: [".ts", ".js"],
    skip: [/node_modules|[\\/]vendor[\\/]/],
    includeDirs: false,
  };
  const found = folders.flatMap((folder) => [...walkSync(join(ROOT, folder), options)]);
  return ["main.ts", ...found.map(({ path }) => repositoryPath(path))]
    .map((path) => ({ path, text: Deno.readTextFileSync(join(ROOT, path)) }));
}

/**
 * The linter judges each file alone, and keeps no cache because it has a plugin. It therefore gets
 * only the changed files, unless its rules may have changed.
 */
function lintArguments(changed: readonly string[]): string[] {
  if (changed.some((path) => LINT_RULES.test(path))) return ["lint"];
  const scripts = existing(changed).filter((path) => /\.[mc]?[jt]sx?$/.test(path));
  return ["lint", "main.ts", ...scripts];
}

/** Returns the names of the checks that fail. */
async function runStaticChecks(changed: readonly string[]): Promise<string[]> {
  const failed: string[] = [];
  const typeCheck = ["check", "--quiet", ...existing(SOURCE)];
  for (const words of [["fmt", "--check"], lintArguments(changed), typeCheck]) {
    const { success, printed } = await runDeno(words, { cwd: ROOT });
    console.log(success ? `deno ${words[0]}: ok` : printed);
    if (!success) failed.push(`deno ${words[0]}`);
  }
  return failed;
}

function describeOmitted({ omitted }: Choice): string {
  const others = omitted.length - OMITTED_SHOWN;
  return [
    `Not run: ${omitted.length} affected files, which take ${Math.round(secondsOf(omitted))} s.`,
    ...omitted.slice(0, OMITTED_SHOWN).map(({ path }) => `  ${path}`),
    ...others > 0 ? [`  and ${others} more, which --list names`] : [],
    "Raise --budget, or run some of them with `deno run -A tests/runner/run.ts FILE...`.",
  ].join("\n");
}

const options = parseArgs(Deno.args, {
  string: ["since", "budget"],
  boolean: ["list"],
  unknown: (word) => refuse(`${word} is unknown; the flags are --since, --budget and --list`),
});
const budgetSeconds = positiveNumber("--budget", options.budget) ?? BUDGET_SECONDS;
const changed = await changedFiles(options.since as string | undefined);
const choice = chooseTests(allTestFiles(), distancesFrom(changed, readSources()), budgetSeconds);
if (options.list) {
  for (const { path } of choice.chosen) console.log(`run      ${path}`);
  for (const { path } of choice.omitted) console.log(`not run  ${path}`);
  Deno.exit(0);
}

enterWorkspace();
console.log(`Changed files: ${changed.length}. Test files to run: ${choice.chosen.length}.`);
const [failedChecks, results] = await Promise.all([
  runStaticChecks(changed),
  runFiles(choice.chosen, ({ files, output }) => {
    if (files.some(({ failed }) => failed.length > 0)) console.log(output);
  }, { jobs: CORES }),
]);
console.log(summaryOf(results, performance.now() / 1_000));
if (choice.omitted.length > 0) console.log(describeOmitted(choice));
console.log("Tests that use only the built program are not chosen; `deno task test` runs some.");
for (const check of failedChecks) console.log(`Failed: ${check}`);
if (failedChecks.length > 0 || results.some(({ failed }) => failed.length > 0)) Deno.exit(1);
