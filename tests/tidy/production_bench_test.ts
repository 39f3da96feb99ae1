/** These tests check the arithmetic of `deno task bench production`, and its count of allocations. */

import { assertAlmostEquals, assertEquals } from "@std/assert";
import { allocatedBy, WITH_ALLOCATIONS } from "../../tools/bench/production/allocations.ts";
import { figureCells, ratioRows } from "../../tools/bench/production/tables.ts";
import { withHarness } from "../../tools/harness/harness.ts";
import { findProgram } from "../../tools/harness/programs.ts";
import { skipUnlessLinux } from "../../tools/harness/skipping.ts";

const sample = (waitsMs, allocatedBytes = NaN) => ({
  waitsMs,
  elapsedMs: 500,
  processorMs: 6,
  allocatedBytes,
});

Deno.test("a figure covers the jobs of all starts, and is followed by their range", () => {
  assertEquals(figureCells([sample([1, 2, 3], 3_000), sample([4, 5, 90], 9_000)]), [
    "3.50 (2.00 to 5.00)",
    "90.0 (3.00 to 90.0)",
    "2.00 (2.00 to 2.00)",
    "2.00 (1.00 to 3.00)",
    "6.00 (6.00 to 6.00)",
  ]);
});

Deno.test("both forms of this build are divided by every other system", () => {
  const results = new Map([["a", [sample([2], 8)]], ["b", [sample([1], 2)]], ["c", [sample([4])]]]);
  assertEquals(ratioRows(results, ["a", "b"]), [
    ["a ÷ c", "0.50", "0.50", "1.00", "", "1.00"],
    ["b ÷ a", "0.50", "0.50", "1.00", "0.25", "1.00"],
    ["b ÷ c", "0.25", "0.25", "1.00", "", "1.00"],
  ]);
});

const ALLOCATES_100_MB = `
  console.log("ready");
  for await (const _ of Deno.stdin.readable) {
    for (let count = 0; count < 10_000; count += 1) {
      globalThis.garbage = new Array(1_250);
      if (count % 100 === 0) gc({ type: count % 5_000 === 0 ? "major" : "minor" });
    }
    console.log("done");
  }`;

Deno.test(
  "forced collections do not distort allocations",
  { ignore: skipUnlessLinux() || findProgram("stdbuf") === null },
  () =>
    withHarness(async (harness) => {
      const script = harness.temporaryPath("allocate.js");
      Deno.writeTextFileSync(script, ALLOCATES_100_MB);
      const deno = [Deno.execPath(), "run", "-A", "--no-config", "--v8-flags=--expose-gc"];
      const program = harness.startCommand(...WITH_ALLOCATIONS, ...deno, script);
      await program.line("stdout", /^ready$/);
      const before = await allocatedBy(program);
      await program.write("\n");
      await program.line("stdout", /^done$/);
      assertAlmostEquals(await allocatedBy(program) - before, 100e6, 5e6);
    }, Deno.execPath()),
);
