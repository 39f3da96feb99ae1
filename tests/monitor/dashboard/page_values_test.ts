/** These tests check how the pages write times, numbers and past states, which needs no browser. */

import { assertEquals } from "@std/assert";
import { walkSync } from "@std/fs";
import { expandRecords, statesAfter } from "../../../lib/monitor/dashboard/page/history/past.js";
import { failuresText, renumbered } from "../../../lib/monitor/dashboard/page/jobs/attempts.js";
import { excerptOf } from "../../../lib/monitor/dashboard/page/search/search_pages.js";
import {
  counted,
  exactDuration,
  formatInteger,
  parseInteger,
} from "../../../lib/monitor/dashboard/page/shared/formatters.js";
import {
  formatTimestamp,
  parseTime,
  timeInZone,
} from "../../../lib/monitor/dashboard/page/shared/times.js";

Deno.test("times and numbers are read as they are shown", () => {
  const atMs = Date.UTC(2030, 0, 31, 12, 0, 0, 250);
  assertEquals(parseTime(formatTimestamp(atMs)), atMs);
  for (const text of ["17:30:00.250 UTC+5:30", "04:00:00.250 UTC-8", "12:00:00.250Z"]) {
    assertEquals(parseTime(`2030-01-31 ${text}`), atMs, text);
  }
  assertEquals(parseTime("2030-01-31"), new Date(2030, 0, 31).getTime());
  assertEquals(["", "1,000", "31.1.2030"].map(parseTime), [NaN, NaN, NaN]);
  assertEquals(timeInZone(atMs, "Asia/Tokyo"), "2030-01-31 21:00:00 Asia/Tokyo");
  assertEquals(parseInteger(formatInteger(1_234_567)), 1_234_567);
  assertEquals(["1,5", "-1", "1e3", ""].map(parseInteger), [NaN, NaN, NaN, NaN]);
  assertEquals([6_000_000, 86_400_000].map(exactDuration), ["1 hour 40 minutes", "1 day"]);
  assertEquals([1, 1_000].map((count) => counted(count, "job")), ["1 job", "1,000 jobs"]);
});

Deno.test("a job has one count of failed attempts, although the servers' count starts again", () => {
  const errorsOf = (...attempts: number[]) => attempts.map((attempt) => ({ attempt }));
  assertEquals(renumbered(errorsOf(1, 2, 1, 1)), errorsOf(1, 2, 3, 4));
  const jobs = [
    { state: "done", attempts: 1, errors: [] },
    { state: "done", attempts: 1, errors: errorsOf(1) },
    { state: "running", attempts: 2, errors: errorsOf(1, 1) },
    { state: "dead", attempts: 25, errors: errorsOf(1, 17, 18, 19, 20, 21, 22, 23, 24, 25) },
    { state: "dead", attempts: 4, errors: errorsOf(1, 5, 6, 7, 8, 9, 1, 2, 3, 4) },
    { state: "done", attempts: 3 },
  ];
  assertEquals(jobs.map(failuresText), [
    false,
    "1 failed attempt",
    "2 failed attempts",
    "25 failed attempts",
    "at least 13 failed attempts",
    "at least 2 failed attempts",
  ]);
});

Deno.test("an excerpt finds a search's text as the servers do", () => {
  const text = `${"x".repeat(400)}{"Total": (4.2)}`;
  assertEquals(excerptOf(text, '"total":(4.2)'), {
    before: `… ${"x".repeat(29)}{`,
    match: '"Total": (4.2)',
    after: "}",
  });
  assertEquals(excerptOf(text, "4x2"), null);
});

const FULL = { said: ["fine", "All is well"], servers: {}, topics: {} };
const outline = (states: { timeMs: number; gap?: string }[]) =>
  states.map(({ timeMs, gap = "record" }) => `${Math.floor(timeMs / 1_000)} ${gap}`);

Deno.test("no record is extended over an outage or a long gap", () => {
  const states = expandRecords([
    { timeMs: 0, servers: {} },
    { timeMs: 10_000, ...FULL },
    { timeMs: 70_000, outageMs: 12_000 },
    { timeMs: 90_000, outageMs: 19_000 },
    { timeMs: 92_000, ...FULL },
    { timeMs: 400_000 },
  ]);
  assertEquals(outline(states), [
    ...["10 record", "58 outage", "70 unknown", "71 outage", "90 unknown"],
    ...["92 record", "92 unknown", "400 record"],
  ]);
});

Deno.test("the last record does not stand for the present during an outage, or without news", () => {
  const after = (outage: object | null, knownUntilMs: number, nowMs = knownUntilMs) =>
    outline(statesAfter({ timeMs: 10_000 }, outage, knownUntilMs, nowMs, 18_000));
  const outage = { fromMs: 20_000, noticedMs: 24_000, untilMs: null };
  assertEquals(after(null, 60_000), []);
  assertEquals(after(null, 200_000), ["10 unknown"]);
  assertEquals(after(null, 30_000, 60_000), ["30 unknown"]);
  assertEquals(after(outage, 60_000), ["20 outage"]);
  assertEquals(after({ ...outage, fromMs: null }, 60_000), ["18 before_outage", "24 outage"]);
  assertEquals(after({ ...outage, untilMs: 50_000 }, 60_000), ["20 outage", "50 unknown"]);
  assertEquals(after({ fromMs: 1_000, noticedMs: 5_000, untilMs: 11_000 }, 60_000), []);
});

/** What only the named files may do, so that a new view cannot bypass their rules. */
const RESERVED: readonly (readonly [RegExp, ...string[]])[] = [
  [/\bfetch\(/, "session.js", "store.js"],
  [/sessionStorage|history\.(state|pushState)|indexedDB/],
  [/localStorage/, "frame.js", "job_chart.js"],
  [/document\.hidden/, "session.js", "store.js", "requests.js"],
  [/toLocale(Time|Date)String|getTimezoneOffset\(\) \*/, "times.js", "timeline.js"],
  [/\/jobs\/(retry|cancel|\$\{verb\})/, "job_changes.js", "bulk_changes.js"],
  [/=== 1 \? "" : "s"/],
];

Deno.test("views load, store, change and format only through the shared modules", () => {
  const folder = new URL("../../../lib/monitor/dashboard/page", import.meta.url);
  const offences = [...walkSync(folder, { exts: [".js"] })].flatMap(({ name, path }) =>
    RESERVED.filter(([pattern, ...owners]) =>
      !owners.includes(name) && pattern.test(Deno.readTextFileSync(path))
    ).map(([pattern]) => `${name}: ${pattern}`)
  );
  assertEquals(offences, []);
});
