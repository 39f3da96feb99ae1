/** The tests themselves, on a machine that has none of the programs that some of them need. */

import { assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { processes } from "../e2e/harness.ts";
import { outputOf } from "../programs.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

processes.test("a program that is missing is named, and only what needs it is skipped", async (harness) => {
  const run = (...words: string[]) => {
    const test = [Deno.execPath(), "test", "-A", "--no-check", "--config", join(ROOT, "deno.json")];
    const environment = ["env", `TRILOG_BINARY=${harness.binary}`, "NO_COLOR=1"];
    const newcomer = ["sh", join(ROOT, ".ci/newcomer"), ...environment, ...test, ...words];
    return outputOf(newcomer, { longestMs: 300_000 });
  };
  const output = await run(join(ROOT, "tests/promises/queue_test.ts"));
  for (const name of ["kcat", "python3 with kafka", "python3 with confluent_kafka", "chromium"]) {
    assertStringIncludes(output, `not installed: ${name}\n`);
  }
  assertStringIncludes(output, "messages go from each Kafka client to trilog's and back ... ok");
  // All files look for their programs when they are loaded.
  await run("--filter", "no test has this name", join(ROOT, "tests/clients"));
});
