/** These tests check the parsing of timestamps. */

import { assertEquals, assertMatch } from "@std/assert";
import { readTime } from "../../lib/base/time/times.ts";
import { stubEnv } from "../support/surroundings.ts";
import { skipOnWindows } from "../../tools/harness/skipping.ts";

function msOf(given: unknown): number {
  const read = readTime(given);
  if ("fault" in read) throw new Error(read.fault);
  return read.timeMs;
}

function faultOf(given: unknown): string {
  const read = readTime(given);
  return "fault" in read ? read.fault : `no fault: ${new Date(read.timeMs).toISOString()}`;
}

Deno.test("common export formats are parsed", () => {
  const wanted = Date.UTC(2026, 10, 21, 8, 0, 0, 250);
  const texts = [
    "2026-11-21T08:00:00.250Z",
    "2026-11-21t08:00:00.250999z",
    "2026-11-21 08:00:00,250 UTC",
    "2026-11-21 08:00:00.25+00",
    "2026-11-21T09:30:00.250+01:30",
    "2026-11-21T03:00:00.250-0500",
    " 2026-11-21T08:00:00.250Z ",
    `${wanted}`,
  ];
  for (const text of texts) assertEquals(msOf(text), wanted, text);
  assertEquals(msOf(wanted), wanted);
  assertEquals(msOf(new Date(8.64e15).toISOString()), 8.64e15);
  assertEquals(msOf("1970-01-01T00:00:00.005Z"), 5);
});

Deno.test("unambiguous notations are read as earlier releases read them, by Date.parse", () => {
  using _ = stubEnv("TZ", "Pacific/Auckland");
  const texts = [
    "Wed, 04 Mar 2026 08:00:00 GMT",
    "Wed, 4 Mar 2026 08:00 -0330",
    "Wednesday, 04-Mar-26 08:00:00 GMT",
    "Wed Mar 04 2026 08:00:00 GMT+0100 (Central European Standard Time)",
    "Wed Mar  4 08:00:00 2026",
    "Wed Mar  4 08:00:00 UTC 2026",
    "Wed Mar  4 12:30:00 AM PST 2026",
    "Wed Mar 04 08:00:00 +0100 2026",
    "March 4, 2026, 8:00 PM",
    "Sept. 4, 2026 12:00 pm EDT",
    "4 March 2026",
    "04-MAR-2026",
    "Mar 2026",
    "2026/03/04 08:00:00",
    "2026-3-4",
    "2026-03-04 8:00",
    "2026-03-04Z",
    "2026-03-04T24:00:00Z",
    "2026-03-04T08:00:00.001Z",
    "2026-03-04 08:00:00 GMT+1",
    "2026-03-04 08:00:00.57 +0000 UTC",
  ];
  for (const text of texts) assertEquals(msOf(text), Date.parse(text), text);
  assertEquals(msOf(0), 0);
});

Deno.test("a date without a zone starts at local midnight", {
  ignore: skipOnWindows("the variable TZ"),
}, () => {
  {
    using _ = stubEnv("TZ", "Pacific/Auckland");
    const midnight = Date.UTC(2026, 10, 20, 11);
    assertEquals(msOf("2026-11-21"), midnight);
    assertEquals(msOf("2026-11-21T00:00"), midnight);
    assertEquals(msOf("2026-11-21T00:00Z"), Date.UTC(2026, 10, 21));
  }
  using _ = stubEnv("TZ", "UTC");
  assertEquals(msOf("2026-11-21"), Date.UTC(2026, 10, 21));
});

Deno.test("impossible dates and unsupported formats are refused", () => {
  const unreal = [
    "2026-02-31",
    "2026-02-29",
    "2026-13-01",
    "2026-11-21T24:01Z",
    "2026-11-21T08:60Z",
    "Tue, 31 Feb 2026 08:00:00 GMT",
    "Nov 21, 2026 13:00 PM",
  ];
  for (const text of unreal) {
    assertEquals(faultOf(text), `"${text}" is not a valid date or time of day`);
  }
  assertEquals(msOf("2028-02-29T00:00Z"), Date.UTC(2028, 1, 29));
  for (
    const text of [
      "12/11/2026",
      "21.11.2026",
      "job 1",
      "Nov 21",
      "2026-11-21T08:00+25:00",
      "2026-11-21T08:00 CET",
      "",
      "soon",
    ]
  ) {
    assertMatch(faultOf(text), /is not a time such as 2026-11-21T08:00:00Z$/, text);
  }
  assertMatch(faultOf("1969-12-31T00:00Z"), /before 1970/);
  assertMatch(faultOf(true), /^true is not a time/);
});

Deno.test("numbers that are not milliseconds are refused, and the error names the likely unit", () => {
  const nowMs = Date.UTC(2026, 10, 21);
  assertMatch(faultOf(nowMs / 1_000), /look like seconds/);
  assertMatch(faultOf(String(nowMs / 1_000)), /look like seconds/);
  assertMatch(faultOf(nowMs * 1_000), /look like microseconds/);
  assertMatch(faultOf(BigInt(nowMs) * 1_000_000n), /look like nanoseconds/);
  assertMatch(faultOf(-1), /^-1 is not a time in milliseconds since 1970$/);
});
