/** These tests check the arithmetic and the verdicts of `deno task bench workflows`. */

import { assertEquals } from "@std/assert";
import { tableOf } from "../../tools/bench/workflows/table.ts";

Deno.test("each target is judged in its own direction, by the ratios of the same rounds", () => {
  const [, rows] = tableOf({
    current: { processorMsAt10: [2, 4, 6], backlogRate: [200, 400, 600], callersRate: [6, 6, 6] },
    plain: { processorMsAt10: [2, 4, 3] },
    bullmq: { backlogRate: [100, 200, 300], callersRate: [10, 10, 10] },
    earlier: { processorMsAt10: [4, 8, 12] },
    control: { processorMsAt10: [2, 4, 6] },
  }, "old");
  assertEquals(rows[0].slice(1), [
    "4.00",
    "a queue without a history: 3.00",
    "1.00 (1.00 to 2.00)",
    "at most 1.15: met",
    "0.50 (0.50 to 0.50)",
    "1.00 (1.00 to 1.00)",
  ]);
  assertEquals(rows.slice(1).map((row) => row[4]), ["at least 3: missed", "at least 0.6: met"]);
});

Deno.test("a target whose other system is missing is neither met nor missed", () => {
  const [, rows] = tableOf({ current: { workerMicros: [200] } }, "old");
  assertEquals(rows.map((row) => row[4]), ["at most 0.5: not measured"]);
});
