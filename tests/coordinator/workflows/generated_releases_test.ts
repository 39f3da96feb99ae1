/** These tests deploy generated releases in TypeScript. `generated/releases/run.ts` explains them. */

import { assertEquals } from "@std/assert";
import { sweepSize } from "../../runner/sweeps.ts";
import { inTypeScript } from "./generated/releases/in_typescript.ts";
import { FULL_COUNTS, sweepHistories } from "./generated/releases/sweep.ts";

Deno.test("generated releases repeat no effect, and hold the jobs that they do not match", async () => {
  const count = sweepSize({ sample: 40, full: FULL_COUNTS.typescript });
  const { problems, traits } = await sweepHistories(inTypeScript, 1, count);
  assertEquals(problems, []);
  const { heldUnversioned: _isRare, ...usual } = traits;
  assertEquals(Object.keys(usual).filter((trait) => usual[trait] === 0), []);
});
