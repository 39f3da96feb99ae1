/** These tests check that `deno task bench silence` hides no wait, and can read the manual. */

import { assert, assertEquals } from "@std/assert";
import { recommendedSettings } from "../../tools/bench/silence/kafka.ts";
import { cellOf } from "../../tools/bench/silence/table.ts";
import type { Note } from "../../tools/bench/silence/trial.ts";

Deno.test("a cell has the longest wait, and marks those that failed or outlasted the fault", () => {
  const phases = [{ kind: "silent", fromMs: 0, untilMs: 9_000 }] as const;
  const begun: Note[] = [["p", "1", "begin", 0], ["p", "1", "end", 9], ["p", "2", "begin", 1_000]];
  const cell = (...more: Note[]) => cellOf({ phases, notes: [...begun, ...more] }, "silent", "p");
  assertEquals(cell(["p", "2", "end", 2_500], ["p", "2", "end", 5_000]), "1.5 s");
  assertEquals(cell(["p", "2", "end", 9_100]), "over 8.0 s");
  assertEquals(cell(), "over 8.0 s");
  assertEquals(cell(["p", "2", "timed out", 3_000]), "1 of 2 fail");
});

Deno.test("the manual gives the timeouts of Kafka's clients", () => {
  assert(recommendedSettings("librdkafka").some((line) => line.startsWith("socket.timeout.ms=")));
  assert(recommendedSettings("Java").some((line) => line.startsWith("request.timeout.ms=")));
});
