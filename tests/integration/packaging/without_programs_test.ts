/**
 * This test checks how the test suite behaves on a machine that has none of the optional programs.
 * The first step of `.ci/run` shows that the tests of the guarantees pass there.
 */

import { assertStringIncludes } from "@std/assert";
import { walkSync } from "@std/fs";
import { join, toFileUrl } from "@std/path";
import { processes } from "../../../tools/harness/harness.ts";
import { outputOf } from "../../../tools/harness/programs.ts";

const ROOT = join(import.meta.dirname!, "../../..");

processes.test("a missing program is reported, and keeps no test file from loading", async (harness) => {
  const run = (...words: string[]) => {
    const test = [Deno.execPath(), "test", "-A", "--no-check", "--config", join(ROOT, "deno.json")];
    const environment = ["env", `TRILOG_BINARY=${harness.binary}`, "NO_COLOR=1"];
    const newcomer = ["sh", join(ROOT, ".ci/newcomer"), ...environment, ...test, ...words];
    return outputOf(newcomer, { timeoutMs: 300_000 });
  };
  // All test files search for their programs when they are loaded. One module imports them all, so
  // that the modules that they share are loaded only once.
  const options = { match: [/_test\.ts$/], skip: [/node_modules/] };
  const imports = [...walkSync(join(ROOT, "tests/integration"), options)]
    .map(({ path }) => `await import(${JSON.stringify(toFileUrl(path).href)});\n`);
  const all = harness.temporaryPath("all_test.js");
  Deno.writeTextFileSync(all, imports.join(""));
  const output = await run("--filter", "no test has this name", all);
  assertStringIncludes(output, " filtered out");
  for (const name of ["kcat", "python3 with kafka", "python3 with confluent_kafka", "chromium"]) {
    assertStringIncludes(output, `not installed: ${name}\n`);
  }
});
