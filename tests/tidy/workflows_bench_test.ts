/** These tests check the arithmetic of `deno task bench workflows`. */

import { assertEquals } from "@std/assert";
import { tableOf } from "../../tools/bench/workflows/table.ts";

Deno.test("a ratio is that of the same rounds", () => {
  const [, rows] = tableOf({
    current: { processorMsAt10: [2, 4, 6] },
    plain: { processorMsAt10: [2, 4, 3] },
    control: { processorMsAt10: [2, 4, 6] },
  });
  assertEquals(rows[0].slice(1), [
    "4.00",
    "a queue without a history: 3.00",
    "1.00 (1.00 to 2.00)",
    "1.00 (1.00 to 1.00)",
  ]);
});

Deno.test("a figure whose other system is missing has no ratio", () => {
  const [, rows] = tableOf({ current: { backlogRate: [200] } });
  assertEquals(rows.map((row) => row.slice(1)), [["200", "", "", ""]]);
});
