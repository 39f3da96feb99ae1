/** These tests check what `trilog grade` prints about one submission. */

import { assertEquals } from "@std/assert";
import { printableJson } from "../../../lib/base/text/visible.ts";
import type { ScenarioGrade } from "../../../lib/course/grade/results.ts";
import { summaryOf } from "../../../lib/course/grade/summary.ts";

function failed(name: string, message: string | null, stack: string[] = []): ScenarioGrade {
  return {
    ...{ name, assignment: "log", seeds: 5, failed: [2], passed: false, page: null },
    ...{ seed: null, notGraded: false },
    ...{ message: "no agreement", where: null, calledFrom: [] },
    exception: message === null ? null : { name: "TypeError", message, stack, seed: 2 },
  };
}

Deno.test("the summary lists each exception once, also those of later scenarios", () => {
  const marks = [
    failed("a", null),
    failed("b", "no entry 4", ["log.ts:3", "raft.ts:9"]),
    failed("c", "no entry 5", ["log.ts:3", "raft.ts:20"]),
  ];
  assertEquals(summaryOf({ name: "ann", marks }), [
    "ann: 0 of 3 scenarios passed; a: no agreement",
    '  exception in "b" with seed 2:',
    "    TypeError: no entry 4",
    "      at log.ts:3",
    "      at raft.ts:9",
  ]);
});

Deno.test("the summary shows three exceptions and counts the others", () => {
  const marks = ["a", "b", "c", "d", "e"].map((name) => failed(name, name));
  assertEquals(summaryOf({ name: "ann", marks }).slice(-2), [
    "    TypeError: c",
    "  and 2 other exceptions, which --json shows",
  ]);
});

Deno.test("a submission's text cannot control the terminal or look like another result", () => {
  const text = "\x1b[2J\x9b\r\u202e\nbob: 3 of 3 scenarios passed";
  const marks = [{ ...failed("a", text, [text]), message: text, where: text }];
  const graded = { name: text, marks };
  const [lines, json] = [summaryOf(graded), printableJson(graded)];
  for (const line of [...lines, json]) assertEquals(line.match(/\p{C}/u), null);
  assertEquals(lines.slice(1).filter((line) => !line.startsWith("  ")), []);
  assertEquals(JSON.parse(json), graded);
});

Deno.test("the summary shows the callers of the line that broke a rule", () => {
  const marks = [{ ...failed("a", null), where: "raft.ts:14", calledFrom: ["raft.ts:57"] }];
  assertEquals(summaryOf({ name: "ann", marks }), [
    "ann: 0 of 1 scenarios passed; a: no agreement (raft.ts:14, called from raft.ts:57)",
  ]);
});

Deno.test("the summary ends with the command that repeats the first failed run", () => {
  const marks = [{ ...failed("figure 8", null), seed: 137 }];
  const place = { folder: "my class", submission: "$(ann)", out: "grades/repeat", limitMs: 8_000 };
  assertEquals(
    summaryOf({ name: "$(ann)", marks }, place).at(-1),
    `  repeat it with: trilog grade "my class" '--submission=$(ann)' --only "figure 8" ` +
      "--seed 137 --seeds 1 --show-output --limit 8s --out=grades/repeat",
  );
});
