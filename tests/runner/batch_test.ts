/** These tests run small test files, and check what the runner reports about them. */

import { assertEquals, assertGreater, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { stubEnv, temporaryDirectory } from "../support/surroundings.ts";
import { passedCompletely, runBatch } from "./batch.ts";
import { summaryOf } from "./report.ts";

function writeFiles(...texts: string[]): string[] {
  const folder = temporaryDirectory();
  return texts.map((text, at) => {
    Deno.writeTextFileSync(join(folder, `${at}.js`), text);
    return join(folder, `${at}.js`);
  });
}

Deno.test("each file of a batch has its own results, reasons and processor time", async () => {
  const compute = "while (process.cpuUsage().user < 200_000);";
  const paths = writeFiles(
    `Deno.test("computes", () => {
       new Deno.Command(Deno.execPath(), { args: ["eval", "${compute}"] }).outputSync();
     });`,
    `import { skipIf } from "${import.meta.resolve("../../tools/harness/skipping.ts")}";
     Deno.test("needs a tool", { ignore: skipIf(true, "there is no tool") }, () => {});
     Deno.test("is wrong", () => { console.log("text"); throw new Error("the cause"); });
     Deno.test("has steps", async (test) => { await test.step("step", () => {}); });`,
  );
  const { files, output } = await runBatch(paths);
  assertEquals(
    files.map(({ passed, failed, skipped, reasons }) => [passed, failed, skipped, reasons]),
    [[1, [], [], []], [1, ["is wrong"], ["needs a tool"], ["there is no tool"]]],
  );
  if (Deno.build.os === "linux") assertGreater(files[0].duration!.processorSeconds, 0.15);
  assertStringIncludes(output, "the cause");
  const summary = summaryOf(files, 5);
  assertStringIncludes(summary, "\n  there is no tool (1 test)\n");
  assertMatch(summary, /\nThe errors begin with:\n {2}is wrong .*\n {2}error: Error: the cause\n/);
  assertMatch(summary, /\n2 passed, 1 failed, 1 skipped in 5 s$/);
});

Deno.test("the summary has one line for each kind of skipped test", () => {
  const rest = { path: "x", passed: 0, failed: [], errors: "", duration: null };
  const files = [
    { ...rest, skipped: ["a", "b"], reasons: ["not installed: kcat", "not installed: jq"] },
    { ...rest, skipped: [], reasons: ["not installed: kcat"] },
    { ...rest, skipped: ["c"], reasons: [] },
  ];
  assertEquals(summaryOf(files, 1).split("\n").filter((line) => line.startsWith(" ")), [
    "  not installed (2 tests and parts of 1 file): jq, kcat",
    "  no reason given (1 test): x",
  ]);
});

Deno.test("a test is counted although Deno reports that it takes long", async () => {
  using _ = stubEnv("DENO_SLOW_TEST_TIMEOUT", "1");
  const wait = "new Promise((resolve) => setTimeout(resolve, 1_200))";
  const { files } = await runBatch(writeFiles(`Deno.test("long", () => ${wait});`));
  assertEquals(files[0].passed, 1);
});

Deno.test("a file is not complete if it failed, skipped a test or was never reached", async () => {
  const { files } = await runBatch(writeFiles(
    `Deno.test("passes", () => {});`,
    `Deno.test("fails", () => { throw new Error(); });`,
    `Deno.test.ignore("is skipped", () => {});`,
    `Deno.test("crashes", () => Deno.kill(Deno.pid, "SIGKILL"));`,
    `Deno.test("is never reached", () => {});`,
  ));
  assertEquals(files.map(passedCompletely), [true, false, false, false, false]);
});

const BROKEN_FILES = {
  "cannot be loaded": "throw new Error();",
  "has an uncaught error": `Deno.test("a", () => new Promise(() => Promise.reject(new Error())));`,
  "exits before its tests": `Deno.test("a", () => {}); Deno.exit(0);`,
};

for (const [what, text] of Object.entries(BROKEN_FILES)) {
  Deno.test(`a file that ${what} fails`, async () => {
    const { files } = await runBatch(writeFiles(text));
    assertGreater(files[0].failed.length, 0);
  });
}
