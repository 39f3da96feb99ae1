/** These tests check how changes to consumer groups are split into commands. */

import { assertEquals } from "@std/assert";
import {
  MAX_COMMAND_BYTES,
  MAX_COMMAND_PARTITIONS,
  splitIntoChunks,
} from "../../../lib/coordinator/consumer_groups/command_chunks.ts";

Deno.test("changes of many large groups are split into several commands without splitting a group", () => {
  const half = MAX_COMMAND_PARTITIONS / 2;
  const items = ["a1", "b1", "a2", "c1", "d1", "b2"];
  const sizes: Record<string, number> = { a: half, b: half, c: 1, d: 3 * half };
  const portions = splitIntoChunks(items, ([group]) => group, ([group]) => sizes[group]);
  assertEquals(portions, [["a1", "a2", "b1", "b2"], ["c1"], ["d1"]]);
  assertEquals(splitIntoChunks([], String, Number), []);
});

Deno.test("changes of one group are split if they are too large for one command", () => {
  const long = "x".repeat(MAX_COMMAND_BYTES / 2 - 10);
  const items = ["a1", "a2", "a3", "b1"].map((id) => id + long);
  const portions = splitIntoChunks(items, ([group]) => group, () => 1);
  assertEquals(portions.map((portion) => portion.map((item) => item.slice(0, 2))), [
    ["a1", "a2"],
    ["a3", "b1"],
  ]);
});
