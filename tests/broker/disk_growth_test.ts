/** These tests check which growth counts as filling a disk. */

import { assertEquals } from "@std/assert";
import { DiskGrowth } from "../../lib/broker/space/disk_growth.ts";

const MINUTE_MS = 60_000;

/** Returns the forecast of each minute, for a room of 600 bytes. */
function forecasts(minutes: number, sizesAt: (minute: number) => Record<string, number>) {
  const growth = new DiskGrowth();
  return Array.from({ length: minutes }, (_, minute) => {
    const { other = 0, ...topics } = sizesAt(minute);
    const freeBytes = Object.values(topics).reduce((rest, bytes) => rest - bytes, 1e9 - other);
    if (growth.isDue(minute * MINUTE_MS)) {
      growth.record(minute * MINUTE_MS, freeBytes, new Map(Object.entries(topics)));
    }
    const forecast = growth.forecast(600);
    return forecast && [Math.round(forecast.fullInMs / MINUTE_MS), forecast.topic];
  });
}

Deno.test("steady growth names its topic, and neither the largest one nor one with a burst", () => {
  const sizesAt = (minute) => ({ large: 1e6, burst: minute > 12 ? 1e5 : 0, logs: 10 * minute });
  assertEquals(forecasts(16, sizesAt).slice(-2), [null, [60, "logs"]]);
  assertEquals(forecasts(16, (minute) => ({ logs: minute, other: 9 * minute })).at(-1), [60, ""]);
});

Deno.test("a burst of five minutes is no growth, whenever it begins", () => {
  for (let first = 0; first < 20; first += 1) {
    const sizesAt = (minute) => ({ logs: 1e6 * Math.min(5, Math.max(0, minute - first)) });
    assertEquals(forecasts(40, sizesAt).filter(Boolean), []);
  }
});

Deno.test("a topic that retention keeps trimming does not grow", () => {
  const all = forecasts(5_000, (minute) => ({ logs: 1_000 * (minute % 187) }));
  assertEquals(all.slice(200).filter(Boolean), []);
});
