/**
 * This module decides whether a mutant is killed. A failure counts only if the same test passes
 * without the mutant. Load on the machine never counts: an endless loop is recognised by its
 * processor time, and a failure that may come from a timeout must happen twice.
 */

import { join } from "@std/path";
import { execute } from "../../tools/harness/programs.ts";
import { SLOW_NOTICE, V8_FLAGS } from "../runner/batch.ts";
import { RUN_VARIABLE, Workspace } from "../../tools/harness/workspace.ts";
import { FULL_SWEEPS_VARIABLE } from "../runner/sweeps.ts";
import type { Mutant, Seeds } from "./mutant.ts";
import { mutated } from "./tree.ts";

/** A run that takes this long is abandoned, and proves nothing. */
const WALL_LIMIT_MS = 900_000;
const MAY_BE_TIMEOUT =
  /time[d_ ]*out|did not happen within|does not end|deadline|unavailable|patience/i;

/** One run of deno that may detect a mutant. */
export interface Check {
  readonly name: string;
  readonly args: readonly string[];
  /** Whether sweeps run all their cases instead of the sample that CI runs. */
  readonly isFullSweep?: boolean;
  /** Whether the caller has seen the check pass without a mutant. */
  readonly isKnownToPass?: boolean;
  readonly processorLimitSeconds: number;
}

export interface Verdict {
  /** A trial is inconclusive if a check failed for another reason, and none killed the mutant. */
  readonly outcome: "killed" | "survived" | "inconclusive";
  readonly detail: string;
}

interface Run {
  readonly printed: string;
  /** A description of the failure, or null if the check passed. */
  readonly failure: string | null;
  /** This is false if the failure says nothing about the code under test. */
  readonly isEvidence: boolean;
}

export function testCheck(
  path: string,
  expectedSeconds: number,
  { filter, pytest }: Pick<Mutant, "filter" | "pytest"> = {},
): Check {
  const flags = filter === undefined ? [] : [`--filter=${filter}`];
  const selection = pytest === undefined ? [] : ["--", `--pytest=${pytest}`];
  return {
    name: pytest ?? path,
    args: ["test", "-A", "--no-check", V8_FLAGS, "--fail-fast", ...flags, path, ...selection],
    // The first run in a copy transpiles all modules, and sweeps may run with all their seeds.
    processorLimitSeconds: Math.ceil(30 + 5 * expectedSeconds),
  };
}

export function seedsCheck({ system, first, count }: Seeds): Check {
  const words = [system, first, count, Infinity].map(String);
  return {
    name: `the simulator's ${system}`,
    args: ["run", "-A", "--no-check", "tests/verify/sim/until_found.ts", ...words],
    processorLimitSeconds: 600,
  };
}

function describeFailure(printed: string, code: number): string {
  const errors = printed.slice(printed.indexOf(" ERRORS "));
  const [, test] = /^(.+?) => \S+:\d+:\d+$/m.exec(errors) ?? [];
  if (test !== undefined) return test;
  const [, seed, found] = /^\{"seed":(\d+),.*"found":(".*")\}$/m.exec(printed) ?? [];
  if (seed !== undefined) return `seed ${seed}: ${JSON.parse(found)}`;
  return code > 128 ? "an endless loop or a crash" : "an error that no test caught";
}

/** Runs the trials of mutants in one copy of the tree. */
export class Trials {
  /** `passing` holds the checks that are known to pass without a mutant, in any copy. */
  constructor(private readonly copy: string, private readonly passing = new Set<string>()) {}

  async judge(mutant: Mutant, checks: readonly Check[]): Promise<Verdict> {
    const doubts: string[] = [];
    for (const check of checks) {
      const runMutant = () => mutated(this.copy, mutant, () => this.run(check));
      const run = await runMutant();
      if (run.failure === null) continue;
      const doubt = await this.doubtAbout(run, check, runMutant);
      const detail = `${check.name}: ${run.failure}`;
      if (doubt === null) return { outcome: "killed", detail };
      doubts.push(detail + doubt);
    }
    return { outcome: doubts.length > 0 ? "inconclusive" : "survived", detail: doubts.join("; ") };
  }

  /** Returns the reason why a failure does not count, as the end of a sentence, or null. */
  private async doubtAbout(run: Run, check: Check, repeat: () => Promise<Run>) {
    if (!run.isEvidence) return "";
    const key = [...check.args, check.isFullSweep].join(" ");
    if (!check.isKnownToPass && !this.passing.has(key)) {
      const { failure, printed } = await this.run(check);
      if (failure === null) this.passing.add(key);
      else if (!printed.includes(`\n${run.failure} ... ok `)) {
        return `, but without the mutant this fails: ${failure}`;
      }
    }
    const errors = run.printed.slice(Math.max(0, run.printed.indexOf(" ERRORS ")));
    if (!MAY_BE_TIMEOUT.test(errors)) return null;
    return (await repeat()).failure === run.failure ? null : ", but not when it is repeated";
  }

  private async run({ args, isFullSweep, processorLimitSeconds }: Check): Promise<Run> {
    // A mutant may keep a test from stopping the processes that it has started.
    using workspace = new Workspace();
    const log = join(workspace.path, "output");
    const script = `ulimit -c 0; ulimit -t ${processorLimitSeconds}; "$@" >"$0" 2>&1; exit $?`;
    const env = {
      NO_COLOR: "1",
      [FULL_SWEEPS_VARIABLE]: isFullSweep ? "1" : "0",
      // Builds must not be shared, because each mutant changes the sources.
      [RUN_VARIABLE]: workspace.path,
      ...workspace.env,
    };
    const { success, code, timedOut } = await execute(
      ["sh", "-c", `exec >/dev/null 2>&1; ${script}`, log, Deno.execPath(), ...args],
      { cwd: this.copy, env, timeoutMs: WALL_LIMIT_MS },
    );
    const printed = Deno.readTextFileSync(log).replace(SLOW_NOTICE, "");
    if (success) return { printed, failure: null, isEvidence: true };
    if (timedOut) return { printed, failure: "it did not end in time", isEvidence: false };
    const [unloadable] = /^error: (SyntaxError|Module not found|.*could not be parsed).*/m
      .exec(printed.includes(" ... FAILED") ? "" : printed) ?? [];
    const failure = unloadable ?? describeFailure(printed, code);
    return { printed, failure, isEvidence: unloadable === undefined };
  }
}
