/** This test checks that running time excludes process pauses. */

import { assertEquals } from "@std/assert";
import { RunningTime } from "../../lib/base/time/running_time.ts";

Deno.test("running time follows the clock between regular readings, and skips a pause", () => {
  let nowMs = 500;
  const running = new RunningTime({ monotonicMs: () => nowMs });
  const startMs = running.nowMs();
  const elapsedAfter = (stepMs: number) => {
    nowMs += stepMs;
    return running.nowMs() - startMs;
  };
  assertEquals([elapsedAfter(1_000), elapsedAfter(1_500)], [1_000, 2_500]);
  assertEquals(running.resumedAtMs(), -Infinity);
  assertEquals([elapsedAfter(3_600_000), elapsedAfter(100)], [2_500, 2_600]);
  assertEquals(running.resumedAtMs(), nowMs - 100);
});
