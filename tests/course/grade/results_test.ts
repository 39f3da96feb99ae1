/** These tests check the CSV and Gradescope formats of grades. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { gradesPage } from "../../../lib/course/grade/page.ts";
import { csvOf, type GradedSubmission, gradescopeOf } from "../../../lib/course/grade/results.ts";
import { assignments } from "../../../lib/course/scenarios/assignments.ts";
import RELEASED from "./scenarios_of_0.7.0.json" with { type: "json" };

Deno.test("grades.csv has the columns of 0.7.0 at their positions, and ends with the sum", () => {
  const all = Object.keys(RELEASED);
  for (const chosen of [all, all.toReversed(), ...all.map((name) => [name])]) {
    const names = chosen.flatMap((assignment) => assignments[assignment].map(({ name }) => name));
    const marks = names.map((name, at) => ({ name, passed: at % 3 === 0, notGraded: false }));
    const [header, row] = csvOf([{ name: "ann", marks }]).trim().split("\r\n")
      .map((line) => line.split(/,(?! )/).map((cell) => cell.replaceAll('"', "")));
    const released = ["submission", ...chosen.flatMap((name) => RELEASED[name]), "passed"];
    assertEquals(header.slice(0, released.length), released);
    const cells = names.map((name) => row[header.indexOf(name)]);
    assertEquals(cells, marks.map(({ passed }) => passed ? "1" : "0"));
    const sum = `${marks.filter(({ passed }) => passed).length}`;
    assertEquals([row[released.length - 1], row.at(-1)], [sum, sum]);
  }
});

Deno.test("results are written in formats that spreadsheets and Gradescope can read", () => {
  const mark = {
    assignment: "log",
    seeds: 5,
    failed: [],
    seed: null,
    notGraded: false,
    message: null,
    where: null,
    exception: null,
    page: null,
    calledFrom: [],
  };
  const graded: GradedSubmission[] = [
    { name: '=Ada "A", L.', firstSeed: 2, marks: [{ ...mark, name: "agreement", passed: true }] },
    {
      name: "José",
      firstSeed: 2,
      marks: [{
        ...mark,
        ...{ name: "agreement", passed: false, failed: [2, 4], message: "no agreement" },
        where: "raft.ts:7",
      }],
    },
  ];
  assertEquals(
    csvOf(graded),
    "\uFEFFsubmission,passed,agreement,not graded,points\r\n" +
      `"'=Ada ""A"", L.",1,1,,1\r\nJosé,0,0,,0\r\n`,
  );
  assertStringIncludes(gradesPage(graded), "with the seeds 2 to 6.");
  const extra_data = { first_seed: 2, seeds: 5 };
  const result = { name: "log: agreement", max_score: 1 };
  assertEquals(graded.map((entry) => gradescopeOf(entry)), [
    { extra_data, tests: [{ ...result, score: 1, status: "passed", output: "5 seeds passed" }] },
    {
      extra_data,
      tests: [{
        ...result,
        ...{ score: 0, status: "failed", output: "no agreement\nat raft.ts:7\nfailed seeds: 2, 4" },
      }],
    },
  ]);
});

Deno.test("a scenario that was not graded has an empty cell, a reason and no score", () => {
  const mark = { name: "a", assignment: "log", seeds: 1, passed: true, notGraded: false };
  const graded = [
    { name: "ann", marks: [mark] },
    { name: "bob", marks: [{ ...mark, passed: false, notGraded: true, message: "no files" }] },
  ];
  assertEquals(
    csvOf(graded),
    "\uFEFFsubmission,passed,a,not graded,points\r\nann,1,1,,1\r\nbob,,,no files,\r\n",
  );
  assertEquals(gradescopeOf(graded[1]).tests, [
    { name: "log: a", max_score: 1, status: "failed", output: "not graded: no files" },
  ]);
});
