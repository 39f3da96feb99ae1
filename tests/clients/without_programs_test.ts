/**
 * This test checks how the test suite behaves on a machine that has none of the optional programs.
 */

import { join } from "@std/path";
import { processes } from "../e2e/harness.ts";
import { outputOf } from "../programs.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

// All test files search for their programs when they are loaded. .ci/run checks the output of the
// README's test command on such a machine.
processes.test("the tests of clients can be loaded without the programs that they use", async (harness) => {
  const test = [Deno.execPath(), "test", "-A", "--no-check", "--filter", "no test has this name"];
  const environment = ["env", `TRILOG_BINARY=${harness.binary}`, "NO_COLOR=1"];
  const words = ["sh", ".ci/newcomer", ...environment, ...test, "tests/clients"];
  await outputOf(words, { cwd: ROOT, timeoutMs: 300_000 });
});
