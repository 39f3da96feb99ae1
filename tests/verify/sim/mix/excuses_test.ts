/** These tests check that each excuse of the mix is documented, and each exception has evidence. */

import { assertEquals } from "@std/assert";
import {
  BLIND_SPOTS,
  EXCEPTIONS,
  REQUESTED_EFFECTS,
} from "../../../../lib/verify/sim/mix/excuses.ts";
import { readPage } from "../../../../tools/harness/manual_page.ts";
import { EVIDENCE, exceptionsShownBy } from "./evidence.ts";
import { storedPlanNames } from "./stored_plans.ts";

function occurrences(page: string, sentence: string): number {
  return readPage(`docs/${page}`).replaceAll(/\s+/g, " ").split(sentence).length - 1;
}

/** Returns the names of the tests in a file, as they are written in its source. */
function testNamesIn(file: string): string[] {
  const source = Deno.readTextFileSync(new URL(`../../../${file}`, import.meta.url));
  return [...source.matchAll(/[tT]est\(\s*(["`])(.+?)\1/g)].map(([, , name]) => name);
}

Deno.test("mix: each requested effect quotes the guide that describes it", () => {
  const unquoted = Object.entries(REQUESTED_EFFECTS)
    .filter(([, { page, sentence }]) => occurrences(page, sentence) === 0);
  assertEquals(unquoted, []);
});

Deno.test("mix: each exception quotes one passage of the page of known limits", () => {
  const unquoted = Object.entries(EXCEPTIONS)
    .filter(([, sentence]) => occurrences("reference/known-limits.md", sentence) !== 1);
  assertEquals(unquoted, []);
});

Deno.test("mix: each exception names a directed test or a stored plan that exists", () => {
  assertEquals(Object.keys(EVIDENCE), Object.keys(EXCEPTIONS));
  const missing = Object.entries(EVIDENCE).filter(([, evidence]) =>
    "plan" in evidence
      ? !storedPlanNames().includes(evidence.plan)
      : !testNamesIn(evidence.file).some((name) => name.includes(evidence.test))
  );
  assertEquals(missing, []);
});

Deno.test("mix: each plan that was stored as evidence belongs to an exception", () => {
  const plans = storedPlanNames().filter((name) => name.startsWith("known-limit-"));
  assertEquals(plans.filter((name) => exceptionsShownBy(name).length === 0), []);
});

Deno.test("mix: no excuse is of two kinds", () => {
  const names = [REQUESTED_EFFECTS, EXCEPTIONS, BLIND_SPOTS].flatMap(Object.keys);
  assertEquals([...new Set(names)], names);
});
