/**
 * This module runs one pytest test instead of a suite, for the trial of a mutant. The test is
 * selected with `deno test FILE -- --pytest=test_keys.py::FUNCTION`.
 */

import { assert } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import type { Harness } from "../../../tools/harness/harness.ts";
import { execute } from "../../../tools/harness/programs.ts";
import { PACKAGE } from "../../../tools/harness/python_tools.ts";

export const SELECTED_TEST = parseArgs(Deno.args, { string: ["pytest"] })
  .pytest as string | undefined;

/**
 * Many mutants make a test wait in vain, so it waits less long than in the suite. Load does not
 * kill a mutant thereby, because a trial repeats a timeout and runs the test without the mutant.
 */
const PATIENCE_SECONDS = 20;

/** A mutant may leave a thread that keeps pytest from exiting. */
const TIMEOUT_MS = 120_000;

/** pytest exits with one of these if it finds no test. */
const NOT_FOUND_CODES = [4, 5];

export async function runSelectedTest(
  harness: Harness,
  python: string,
  env: Record<string, string>,
): Promise<void> {
  const flags = ["-o", "pythonpath=tests", "--basetemp", harness.temporaryPath("pytest")];
  const patience = { TRILOG_TEST_PATIENCE: String(PATIENCE_SECONDS) };
  const { success, code, printed, timedOut } = await execute(
    [python, "-m", "pytest", "-q", "-x", "--tb=short", ...flags, `tests/${SELECTED_TEST}`],
    { cwd: PACKAGE, env: { ...env, ...patience }, timeoutMs: TIMEOUT_MS },
  );
  assert(!timedOut, `${SELECTED_TEST} has timed out: ${printed}`);
  assert(!NOT_FOUND_CODES.includes(code), `Cannot find pytest test ${SELECTED_TEST}: ${printed}`);
  assert(success, printed);
}
