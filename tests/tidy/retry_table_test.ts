/** This test compares the manual's default retries with the backoff that the coordinator computes. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { backoffAfter } from "../../lib/coordinator/jobs/failures/retries.ts";
import { DEFAULT_WORK_SETTINGS } from "../../lib/coordinator/jobs/work_rules.ts";
import { readPage } from "../../tools/harness/manual_page.ts";

/** The jitter of the job at this offset is zero. */
const OFFSET = 0;

Deno.test("the table of retries shows the defaults, and the page shows their sum", () => {
  const { retries } = DEFAULT_WORK_SETTINGS;
  const backoffs = Array.from(
    { length: retries },
    (_, at) => backoffAfter(DEFAULT_WORK_SETTINGS, at + 1, OFFSET),
  );
  const page = readPage("docs/jobs/retries.md");
  const defaults = page.match(/^\| `.*/gm)!.map((row) => row.split(/ *\| */).at(-2));
  assertEquals(defaults, [
    String(retries),
    `${backoffs[0] / 1_000} s`,
    `${backoffs.at(-1)! / 60_000} min`,
  ]);
  const minutes = backoffs.reduce((sum, ms) => sum + ms) / 60_000;
  const rounded = Math.round(minutes / 10) * 10;
  assertStringIncludes(page, `has ${retries + 1} attempts in about ${rounded} minutes`);
});
