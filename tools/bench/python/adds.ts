/** This module measures the jobs that a Python program adds one after another. */

import { join } from "@std/path";
import type { Harness } from "../../harness/harness.ts";
import type { Round } from "../jobs/build_loads.ts";

const TIMEOUT_MS = 300_000;

/** This variable makes adds.py and jobs.py use a queue without a history. */
export const NO_HISTORY = "NO_HISTORY=1";

export type Adder = "blocking" | "asyncio" | "celery";

/**
 * Starts a program, whose rounds return the adds a second and its microseconds of CPU time for
 * each. `python` is an interpreter, after the variables that it gets.
 */
export function sequentialAdds(
  harness: Harness,
  python: readonly string[],
  adder: Adder,
  count: number,
): Round {
  const script = join(import.meta.dirname!, "adds.py");
  const program = harness.startCommand("env", ...python, "-B", script, adder, String(count));
  return async () => {
    const from = program.lines("stdout").length;
    await program.write("\n");
    const { text } = await program.line("stdout", /^round /, { from, timeoutMs: TIMEOUT_MS });
    return text.split(" ").slice(1).map(Number);
  };
}
