import { assertEquals } from "@std/assert";
import { BYTES_AT_ONCE, DIVIDED_AT_ONCE, portionsOf } from "../../../lib/queue/members/portions.ts";

Deno.test("changes of many large groups are no single command, and each group is in one", () => {
  const half = DIVIDED_AT_ONCE / 2;
  const items = ["a1", "b1", "a2", "c1", "d1", "b2"];
  const sizes: Record<string, number> = { a: half, b: half, c: 1, d: 3 * half };
  const portions = portionsOf(items, ([group]) => group, ([group]) => sizes[group]);
  assertEquals(portions, [["a1", "a2", "b1", "b2"], ["c1"], ["d1"]]);
  assertEquals(portionsOf([], String, Number), []);
});

Deno.test("changes of one group that are too long for a command are several", () => {
  const long = "x".repeat(BYTES_AT_ONCE / 2 - 10);
  const items = ["a1", "a2", "a3", "b1"].map((id) => id + long);
  const portions = portionsOf(items, ([group]) => group, () => 1);
  assertEquals(portions.map((portion) => portion.map((item) => item.slice(0, 2))), [
    ["a1", "a2"],
    ["a3", "b1"],
  ]);
});
