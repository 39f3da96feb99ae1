/** These tests run the handlers of tests/coordinator/workflows/generated with the Python library. */

import { assertEquals } from "@std/assert";
import { PythonLibrary } from "../../coordinator/workflows/generated/releases/in_python.ts";
import {
  FULL_COUNTS,
  sweepHistories,
} from "../../coordinator/workflows/generated/releases/sweep.ts";
import {
  inPython,
  judgeCases,
  sampleOfCases,
  sweep,
} from "../../coordinator/workflows/generated/sweep.ts";
import { CORES } from "../../runner/schedule.ts";
import { IS_FULL_SWEEP, sweepSize } from "../../runner/sweeps.ts";
import { findModernPython, pythonWithTools } from "../../../tools/harness/python_tools.ts";

const ignore = findModernPython() === null;

Deno.test("a sample of generated handlers does the same in Python", { ignore }, async () => {
  const runner = inPython(await pythonWithTools());
  assertEquals((await judgeCases(runner, sampleOfCases(80))).problems, []);
});

Deno.test("generated releases repeat no effect in Python", { ignore }, async () => {
  await using library = new PythonLibrary(await pythonWithTools());
  const count = sweepSize({ sample: 12, full: FULL_COUNTS.python });
  const { problems, traits } = await sweepHistories(library, 1, count);
  assertEquals(problems, []);
  assertEquals(["held", "postponed", "waived"].filter((trait) => traits[trait] === 0), []);
});

if (IS_FULL_SWEEP) {
  Deno.test("5,000 generated handlers do the same in Python", { ignore }, async () => {
    const runner = inPython(await pythonWithTools());
    assertEquals((await sweep(runner, 1, 5_000, CORES)).problems, []);
  });
}
