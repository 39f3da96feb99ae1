/** These tests check when the judges of the mix allow something, and that they count it. */

import { assertEquals } from "@std/assert";
import { Judge } from "../../../../lib/verify/sim/mix/judge.ts";
import { History } from "../../../../lib/verify/sim/mix/history.ts";

Deno.test("mix: a tolerance is counted only if it decides", () => {
  const judge = new Judge();
  const verdicts = [-1, 0, 5, 6].map((excessMs) => judge.tolerates(excessMs, 5));
  assertEquals(verdicts, [true, true, true, false]);
  assertEquals([...judge.excuses], [["clock_tolerance", 1]]);
});

Deno.test("mix: a late copy is excused only under a fault, and below level 8", () => {
  const history = new History();
  history.periods.push({ kind: "hold", subject: "", fromMs: 10, toMs: 50 });
  history.protectedFromMs = 30;
  const excuseAt = (startMs: number) =>
    history.excuseForLateCopy({ startMs, effectUntilMs: startMs + 5 });
  assertEquals([0, 28, 30].map(excuseAt), [null, "late_copy", null]);
});
