/** This module runs the scripts that test other forms of the binary, as if each were a test file. */

import type { BatchResult } from "../runner/batch.ts";
import { ROOT } from "../../tools/harness/repository.ts";
import { execute } from "../../tools/harness/programs.ts";

/** The arguments of each script. Both need Linux. */
export const FORM_SCRIPTS: ReadonlyMap<string, readonly string[]> = new Map(
  Deno.build.os === "linux"
    ? [["tests/platforms/wine/run.ts", ["--ci"]], ["tests/stand_in/run.ts", []]]
    : [],
);

const SUMMARY = /^(\d+) passed, \d+ failed, (\d+) skipped in .*\n/gm;

export async function runFormScript(path: string): Promise<BatchResult> {
  const script = [Deno.execPath(), "run", "-A", "--no-check", path, ...FORM_SCRIPTS.get(path)!];
  const { success, printed } = await execute(["env", "-u", "TRILOG_TEST_VERIFY_ONCE", ...script], {
    cwd: ROOT,
  });
  const [, passed = 0, skipped = 0] = [...printed.matchAll(SUMMARY)].at(-1) ?? [];
  // The summary of the whole run includes these counts, and `.ci/run` must not add them twice.
  const output = printed.replace(SUMMARY, "  $&");
  const result = {
    path,
    passed: Number(passed),
    failed: success ? [] : ["the script has failed"],
    errors: success ? "" : output.split("\n").slice(-40).join("\n"),
    skipped: new Array(Number(skipped)).fill(path),
    reasons: /^Skipped/m.test(output) ? [`as its output explains: ${path}`] : [],
    duration: null,
  };
  return { files: [result], output: `== ${path}\n${output}` };
}
