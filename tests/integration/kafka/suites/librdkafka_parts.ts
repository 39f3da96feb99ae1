/**
 * This module finds the parts of a librdkafka test and judges their output. A part is a function
 * that calls `SUB_TEST`, and a case is one call of that function. The test runner can select cases
 * by a substring of `PART:LINE: DESCRIPTION`, but it stops at the first case that fails.
 */

import type { Verdict } from "./suite.ts";

/**
 * The substrings that select each case of a part in which an excused case would hide a later one.
 */
const CASE_SELECTORS: Readonly<Record<string, readonly string[]>> = {
  do_test_DescribeConsumerGroups: ["temp queue", "main queue"]
    .map((queue) => `DescribeConsumerGroups with ${queue}`),
  do_test_UserScramCredentials: [
    "main queue, null bytes: false",
    "temp queue, null bytes: false",
    "main queue, null bytes: true",
  ],
  do_test_control_records_filtered: ["read_committed", "read_uncommitted"]
    .map((level) => `do_test_control_records_filtered:547: isolation.level=${level}`),
};

/** Returns the parts that `main_TEST` calls directly or indirectly. `source` is the test's file. */
export function partsIn(source: string, test: string): string[] {
  const definitions = source.matchAll(/^(?:\w[\w *]*[ *])?(\w+)\([^;{]*\{\n([^]*?)^\}/gm);
  const bodies = new Map([...definitions].map(([, name, body]) => [name, body]));
  const reached = new Set([`main_${test}`]);
  for (const name of reached) {
    for (const [, called] of bodies.get(name)!.matchAll(/(\w+)\(/g)) {
      if (bodies.has(called)) reached.add(called);
    }
  }
  return [...reached].filter((name) => /\bSUB_TEST(0|_QUICK)?\(/.test(bodies.get(name)!));
}

/** Returns the values of `SUBTESTS` that together run all cases of a part. */
export function selectorsOf(part: string): readonly string[] {
  return CASE_SELECTORS[part] ?? [`${part}:`];
}

export function verdictOf(test: string, printed: string): Verdict {
  if (!printed.includes(`Running test ${test} =`)) return { test, outcome: "skipped", printed };
  const state = new RegExp(`= Test ${test} (PASSED|SKIPPED) `).exec(printed)?.[1];
  const outcome = state === "PASSED" ? "passed" : state === "SKIPPED" ? "skipped" : "failed";
  return { test, outcome, printed };
}

/** A failure is named after the case that failed, so that a reason excuses only that case. */
export function verdictOfPart(test: string, part: string, printed: string): Verdict {
  const { outcome } = verdictOf(test, printed);
  const name = `${test}.${part}`;
  const cases = [...printed.matchAll(new RegExp(`\\[ ${part}:\\d+(?:: (.*))? \\]`, "g"))];
  const begun = cases.filter(([line]) => !/: (PASS|SKIP)/.test(line));
  // Some checks report their failure and let the test continue with its next case.
  const reported = new RegExp(`### Test "${test} \\(${part}:\\d+(?:: (.*))?\\)" failed`)
    .exec(printed);
  const decisive = reported ?? begun.at(-1);
  // The client's name is removed, because it varies.
  const description = decisive ? (decisive[1] ?? "").replace(/\S+#\w+-\d+ /, "") : "no case began";
  const caseName = description === "" ? name : `${name}: ${description}`;
  if (outcome === "failed") return { test: caseName, outcome, printed };
  // Some parts do not report that they passed, so the skipped cases are counted instead.
  const skipped = cases.filter(([line]) => line.includes(": SKIP"));
  const hasPassed = outcome === "passed" && begun.length > skipped.length;
  return {
    test: Object.hasOwn(CASE_SELECTORS, part) ? caseName : name,
    outcome: hasPassed ? "passed" : "skipped",
    printed,
  };
}
