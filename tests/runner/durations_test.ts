/** The runner plans with the committed durations, so these tests keep them complete and comparable. */

import { assertEquals } from "@std/assert";
import { COMMITTED_DURATIONS, missingDurations, readDurations } from "./durations.ts";
import { allTestFiles } from "./test_files.ts";

Deno.test("a new file's duration is scaled to the machine that measured the others", () => {
  const seconds = (wallSeconds, processorSeconds) => ({ wallSeconds, processorSeconds });
  const committed = new Map([["old", seconds(50, 40)]]);
  const measured = new Map([["old", seconds(30, 20)], ["new", seconds(7, 2)]]);
  assertEquals(missingDurations(committed, measured), new Map([["new", seconds(9, 4)]]));
});

Deno.test("every test file has a committed duration", () => {
  const durations = readDurations(COMMITTED_DURATIONS);
  const missing = allTestFiles().map(({ path }) => path).filter((path) => !durations.has(path));
  assertEquals(missing, [], `Run: deno run -A tests/runner/run.ts --save-new ${missing.join(" ")}`);
});
