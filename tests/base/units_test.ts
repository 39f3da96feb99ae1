/** These tests check the parsing and formatting of durations and sizes. */

import { assertEquals } from "@std/assert";
import {
  formatDuration,
  formatSize,
  groupedNumber,
  parseDuration,
  parseSize,
  roundedDuration,
  roundedSize,
} from "../../lib/base/text/units.ts";

Deno.test("durations read with their unit, and a bare 0", () => {
  const readings: [string, number | null][] = [
    ["500ms", 500],
    ["15s", 15_000],
    ["2m", 120_000],
    ["1h", 3_600_000],
    ["7d", 604_800_000],
    ["1.5s", 1_500],
    ["1.1s", 1_100],
    ["0", 0],
    ["0s", 0],
    ["5min", 300_000],
    ["5 minutes", 300_000],
    ["1 hour", 3_600_000],
    ["1w", 604_800_000],
    ["1h30m", 5_400_000],
    ["3m 12s", 192_000],
    ["1,500ms", 1_500],
  ];
  for (const [text, durationMs] of readings) assertEquals(parseDuration(text), durationMs, text);
});

Deno.test("durations without a unit, with a sign or below a millisecond are refused", () => {
  const texts = [
    "",
    "5",
    "-5s",
    "+5s",
    "s",
    "1e3s",
    "0.5ms",
    "1s2m",
    "1m1m",
    "5M",
    "1,5s",
    "1h 30",
    "∞s",
  ];
  for (const text of texts) assertEquals(parseDuration(text), null, text);
});

Deno.test("sizes read in binary and decimal units, and plain numbers are bytes", () => {
  const readings: [string, number | null][] = [
    ["4096", 4_096],
    ["64KiB", 65_536],
    ["1GiB", 2 ** 30],
    ["1.5MiB", 1_572_864],
    ["2TiB", 2 ** 41],
    ["10MB", 10_000_000],
    ["10kB", 10_000],
    ["7B", 7],
    ["10KB", 10_000],
    ["64kib", 65_536],
    ["10G", 10 * 2 ** 30],
    ["10 GiB", 10 * 2 ** 30],
    ["1.46GiB", 1_567_663_063],
    ["10,001", 10_001],
    ["12 bytes", 12],
    ["0", 0],
  ];
  for (const [text, sizeBytes] of readings) assertEquals(parseSize(text), sizeBytes, text);
});

Deno.test("sizes that are fractional, negative or beyond 2^53 are refused", () => {
  for (const text of ["", "-1", "1.5", "1,5", "64Kb/s", "KiB", "9007199254740993", "9999999TiB"]) {
    assertEquals(parseSize(text), null, text);
  }
});

Deno.test("a formatted duration or size reads back as the same", () => {
  for (const durationMs of [0, 1, 999, 1_000, 1_500, 60_000, 90_000, 3_600_000, 86_400_000]) {
    assertEquals(parseDuration(formatDuration(durationMs)), durationMs);
  }
  for (const sizeBytes of [0, 1, 1_023, 1_024, 65_536, 2 ** 20 + 1, 3 * 2 ** 30, 2 ** 40]) {
    assertEquals(parseSize(formatSize(sizeBytes)), sizeBytes);
  }
  assertEquals(formatDuration(90_000), "90s");
  assertEquals(formatSize(64 * 1024), "64KiB");
});

Deno.test("rounded forms keep three digits", () => {
  const durations = [0.42, 12.345, 999, 1_240, 192_000, 18_420_000].map(roundedDuration);
  assertEquals(durations, ["0.42ms", "12.3ms", "999ms", "1.24s", "3m 12s", "5h 7m"]);
  const long = [47.5, 48, 71.75, 90 * 24 + 5].map((hours) => roundedDuration(hours * 3_600_000));
  assertEquals(long, ["47h 30m", "2d 0h", "3d 0h", "90d 5h"]);
  const sizes = [0, 1_023, 1_536, 2 ** 20 * 123.4, 2 ** 30 * 1.456].map(roundedSize);
  assertEquals(sizes, ["0B", "1023B", "1.5KiB", "123MiB", "1.46GiB"]);
  assertEquals([0, 999, 1_000, 1_234_567].map(groupedNumber), ["0", "999", "1,000", "1,234,567"]);
});
