/** These tests check the verdict of `trilog chaos --app` on a user's program. */

import { assertEquals } from "@std/assert";
import { appVerdictOf } from "../../../lib/verify/chaos/app_verdict.ts";

const done = (...numbers: number[]) => {
  const lines = new Map<number, string[]>();
  for (const number of numbers) {
    lines.set(number, [...lines.get(number) ?? [], `charged order ${number}`]);
  }
  return lines;
};

Deno.test("the verdict lists each order that was processed twice or never, using the program's own verb", () => {
  assertEquals(appVerdictOf(3, done(1, 2, 2), 1).lines, [
    "BROKEN: it charged 1 of 3 orders more than once and never charged 1 of 3 orders; " +
    "the program was killed 1 time",
    "  order 2 was charged twice",
    "  order 3 was never charged",
  ]);
  assertEquals(appVerdictOf(2, done(1, 2), 4).lines, [
    "KEPT: it charged each of 2 orders once; the program was killed 4 times",
  ]);
  assertEquals(appVerdictOf(3, done(1), 1, false).lines, [
    "INCONCLUSIVE: it stopped making progress while 2 of 3 orders were still waiting; " +
    "the program was killed 1 time",
  ]);
  assertEquals(appVerdictOf(3, done(1, 1), 1, false).outcome, "broken");
  const many = appVerdictOf(20, done(), 0).lines;
  assertEquals([many.length, many.at(-1)], [12, "  and 10 more"]);
});
