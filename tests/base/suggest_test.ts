/** These tests check the suggestions for misspelled words. */

import { assertEquals } from "@std/assert";
import { nearestWord, suggestion } from "../../lib/base/text/suggest.ts";

Deno.test("the nearest word is suggested, and none when all are far", () => {
  const known = ["produce", "consume", "cluster", "topic"];
  assertEquals(nearestWord("prodcue", known), "produce");
  assertEquals(nearestWord("Topic", known), "topic");
  assertEquals(nearestWord("consum", known), "consume");
  assertEquals(nearestWord("clu", known), "cluster");
  assertEquals(
    nearestWord("partitions", ["topic", "number_of_partitions"]),
    "number_of_partitions",
  );
  assertEquals(nearestWord("xyzzy", known), null);
  assertEquals(nearestWord("", known), null);
});

Deno.test("a suggestion is a suffix for an error message, or empty", () => {
  assertEquals(suggestion("topc", ["topic"]), "; did you mean topic?");
  assertEquals(suggestion("quux", ["topic"]), "");
});
