/** This test compares the manual's table of retries with the backoff that the coordinator computes. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { backoffAfter } from "../../lib/coordinator/jobs/failures/retries.ts";
import { DEFAULT_WORK_SETTINGS } from "../../lib/coordinator/jobs/work_rules.ts";
import { readPage } from "../../tools/harness/manual_page.ts";

/** The jitter of the job at this offset is zero. */
const OFFSET = 0;

function durationText(ms: number): string {
  const parts = { min: Math.floor(ms / 60_000), s: ms % 60_000 / 1_000 };
  return Object.entries(parts).filter(([, count]) => count > 0)
    .map(([unit, count]) => `${count} ${unit}`).join(" ");
}

Deno.test("the table of retries shows each default backoff, and their sum", () => {
  const { retries } = DEFAULT_WORK_SETTINGS;
  let totalMs = 0;
  const expected = Array.from({ length: retries }, (_, at) => {
    const backoffMs = backoffAfter(DEFAULT_WORK_SETTINGS, at + 1, OFFSET);
    totalMs += backoffMs;
    return [String(at + 1), durationText(backoffMs), durationText(totalMs)];
  });
  const page = readPage("docs/jobs/retries.md");
  const rows = page.match(/^\| \d+ .*/gm)!.map((row) => row.split(/ *\| */).slice(1, -1));
  assertEquals(rows, expected);
  assertStringIncludes(page, `has ${retries + 1} attempts`);
});
