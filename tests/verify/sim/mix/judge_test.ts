/** These tests check when the judges of the mix allow something, and that they count it. */

import { assertEquals } from "@std/assert";
import { Judge } from "../../../../lib/verify/sim/mix/judge.ts";

Deno.test("mix: a tolerance is counted only if it decides", () => {
  const judge = new Judge();
  const verdicts = [-1, 0, 5, 6].map((excessMs) => judge.tolerates(excessMs, 5));
  assertEquals(verdicts, [true, true, true, false]);
  assertEquals([...judge.excuses], [["clock_tolerance", 1]]);
});
