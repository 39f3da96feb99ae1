/**
 * This script (`deno task suite windows`) sets up Wine, and runs the checks in a clean clone with
 * Deno's build for Windows. Its last line has the form of the test runner's.
 *
 *     --only NAME,...   runs these checks
 *     --list            prints the names of the checks
 *     --ci              runs the quick checks, and skips what does not fit into six minutes
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { binary, withHarness } from "../../../tools/harness/harness.ts";
import { refuse } from "../../runner/arguments.ts";
import { currentWorkspace, enterWorkspace } from "../../../tools/harness/workspace.ts";
import { type Check, CHECKS } from "./checks.ts";
import { WineMachine } from "./machine.ts";
import { ISOLATED } from "./namespaces.ts";
import { setUp } from "./setup.ts";

/** This leaves time to clean up. */
const CI_LIMIT_MS = 330_000;
/** Wine can delay a call for seconds, so in CI a check fails only if it fails twice in a row. */
const CI_ATTEMPTS = 2;
/** This panic of the tests' own runtime says nothing about trilog (`tools/harness/child.ts`). */
const PIPE_PANIC = /panicked at \S+named_pipe\.rs/;
const MAX_PANICS = 5;

const options = parseArgs(Deno.args, {
  // The script passes `--results` to itself when it enters the namespaces.
  string: ["only", "results"],
  boolean: ["ci", "list"],
  unknown: (word) => refuse(`${word} is unknown; the flags are --only, --list and --ci`),
});

function chosenChecks(): readonly Check[] {
  if (options.only === undefined) return CHECKS.filter(({ isQuick }) => isQuick || !options.ci);
  const names = options.only.split(",");
  const unknown = names.find((name) => !CHECKS.some((check) => check.name === name));
  if (unknown !== undefined) refuse(`there is no check ${unknown}; see --list`);
  return CHECKS.filter(({ name }) => names.includes(name));
}

async function passes(check: Check, wine: WineMachine, panics = 0): Promise<boolean> {
  const startMs = performance.now();
  const took = () => `${check.name} (${Math.round((performance.now() - startMs) / 1_000)} s)`;
  try {
    if (check.needsPython) wine.addPython();
    await using _booted = await wine.boot();
    const shown = await withHarness((harness) => check.run(wine, harness));
    console.log(`passed ${took()}: ${shown}`);
    return true;
  } catch (thrown) {
    if (PIPE_PANIC.test(String(thrown)) && panics < MAX_PANICS) {
      console.log(`repeating ${took()}: Deno has panicked in a named pipe of Wine`);
      return await passes(check, wine, panics + 1);
    }
    console.log(`failed ${took()}: ${(thrown as Error).message}`);
    return false;
  }
}

/** Runs inside the namespaces, and appends one word to the file `results` for each check. */
async function runChecks(checks: readonly Check[], results: string): Promise<void> {
  // Wine derives access control lists from modes, and a user's folders on Windows are private.
  Deno.umask(0o077);
  const wine = await WineMachine.create(Deno.makeTempDirSync({ dir: currentWorkspace() }));
  await (await wine.boot())[Symbol.asyncDispose]();
  for (const check of checks) {
    let hasPassed = false;
    for (let attempt = 0; !hasPassed && attempt < (options.ci ? CI_ATTEMPTS : 1); attempt += 1) {
      hasPassed = await passes(check, wine);
    }
    Deno.writeTextFileSync(results, hasPassed ? "passed " : "failed ", { append: true });
  }
}

async function setUpAndRun(checks: readonly Check[], results: string): Promise<void> {
  await setUp({ withPython: checks.some(({ needsPython }) => needsPython) });
  const script = [Deno.execPath(), "run", "-A", "--no-check", import.meta.filename!, ...Deno.args];
  const { code } = await new Deno.Command("unshare", {
    args: [...ISOLATED, ...script, "--results", results],
    env: { TRILOG_BINARY: await binary() },
    stdin: "null",
  }).spawn().status;
  if (code !== 0) throw new Error(`the process of the checks has exited with ${code}`);
}

/** Prints the summary and exits, which ends every process of the workspace. */
function finish(checks: readonly Check[], results: string, reason?: string): never {
  const outcomes = existsSync(results) ? Deno.readTextFileSync(results).trim().split(" ") : [];
  const failed = outcomes.filter((outcome) => outcome === "failed").length;
  const skipped = checks.slice(outcomes.length).map(({ name }) => name);
  if (skipped.length > 0) {
    console.log(`Skipped under Wine: ${skipped.join(", ")}, because ${reason}`);
  }
  const counts = `${outcomes.length - failed} passed, ${failed} failed, ${skipped.length} skipped`;
  console.log(`${counts} in ${Math.round(performance.now() / 1_000)} s`);
  Deno.exit(failed > 0 || (skipped.length > 0 && !options.ci) ? 1 : 0);
}

const checks = chosenChecks();
if (options.list) {
  for (const { name, isQuick } of checks) console.log(isQuick ? `${name} (in CI)` : name);
} else if (options.results !== undefined) {
  await runChecks(checks, options.results);
} else {
  enterWorkspace();
  const results = join(currentWorkspace(), "results");
  if (options.ci) setTimeout(() => finish(checks, results, "the time is up"), CI_LIMIT_MS);
  await setUpAndRun(checks, results).catch((thrown) => finish(checks, results, thrown.message));
  finish(checks, results);
}
