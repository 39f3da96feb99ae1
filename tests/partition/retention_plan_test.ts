/** These tests check which segments retention plans to delete, and how it detects a wrong clock. */

import { assertEquals } from "@std/assert";
import {
  checkClock,
  type ClockCheck,
  isRollEntryDue,
  isWorthATrim,
  retentionPlan,
  rollAfterMs,
  timeBeforeJump,
  trustedNowMs,
} from "../../lib/partition/retention_plan.ts";

/** Five segments of 100 bytes each. The entry before segment n has the timestamp n * 1,000. */
const segments = [0, 1, 2, 3, 4].map((at) => ({
  first: 1 + at * 10,
  bytes: 100,
  previousAppendMs: at * 1_000,
}));
const unlimited = { retentionBytes: 0, retentionMs: 0 };

Deno.test("without limits nothing is deleted", () => {
  assertEquals(retentionPlan(segments, unlimited, 10 ** 9), { trimTo: null, reason: null });
});

Deno.test("retention by size deletes whole segments while at least the limit remains", () => {
  const trimTo = (retentionBytes: number) =>
    retentionPlan(segments, { retentionBytes, retentionMs: 0 }, 0).trimTo;
  assertEquals([500, 401, 400, 399, 250, 100, 1].map(trimTo), [null, null, 11, 11, 21, 41, 41]);
});

Deno.test("retention by age deletes a segment whose last entry has expired, but never the active segment", () => {
  const trimTo = (nowMs: number) =>
    retentionPlan(segments, { retentionBytes: 0, retentionMs: 500 }, nowMs).trimTo;
  assertEquals([0, 1_500, 1_501, 3_400, 3_501, 10 ** 9].map(trimTo), [null, null, 11, 21, 31, 41]);
});

Deno.test("the log never starts at a segment without a checkpoint", () => {
  const some = segments.map((segment, at) =>
    at === 2 ? { ...segment, previousAppendMs: null } : segment
  );
  const trimTo = (retentionBytes: number) =>
    retentionPlan(some, { retentionBytes, retentionMs: 0 }, 0).trimTo;
  assertEquals([400, 300, 200, 100].map(trimTo), [11, 11, 31, 41]);
  const none = segments.map((segment) => ({ ...segment, previousAppendMs: null }));
  assertEquals(retentionPlan(none, { retentionBytes: 1, retentionMs: 1 }, 10 ** 9).trimTo, null);
});

Deno.test("a clock that is not trusted stops retention by age, not by size", () => {
  assertEquals(
    retentionPlan(segments, { retentionBytes: 300, retentionMs: 1 }, null),
    { trimTo: 21, reason: "size" },
  );
  assertEquals(retentionPlan([], unlimited, 5).trimTo, null);
});

Deno.test("an empty entry is due when all messages of the active segment have expired", () => {
  const byAge = { retentionBytes: 0, retentionMs: 500 };
  const due = (nowMs: number | null, holdsMessages = true, limits = byAge) =>
    isRollEntryDue(holdsMessages, 1_000, limits, nowMs);
  assertEquals([1_500, 1_501, null].map((nowMs) => due(nowMs)), [false, true, false]);
  assertEquals(due(10 ** 9, false), false);
  assertEquals(due(10 ** 9, true, unlimited), false);
});

Deno.test("segments that hold nothing but a few small entries are not worth a trim", () => {
  const worth = [[0, 200], [1, 200], [0, 65_536]].map(([messages, bytes]) =>
    isWorthATrim(messages, bytes)
  );
  assertEquals(worth, [false, true, true]);
});

Deno.test("segments roll after an eighth of the retention time, but not within a second", () => {
  const after = (retentionMs: number) => rollAfterMs({ retentionBytes: 0, retentionMs });
  assertEquals([0, 80_000, 100].map(after), [0, 10_000, 1_000]);
});

const settings = { largestJumpMs: 1_000, distrustMs: 5_000 };
const check = (previous: ClockCheck | null, wallMs: number, monotonicMs: number, timestampMs = 0) =>
  checkClock(previous, { wallMs, monotonicMs }, timestampMs, settings);

Deno.test("a clock that keeps pace with the monotonic one is trusted", () => {
  let watch = check(null, 100_000, 0, 99_500);
  for (let step = 1; step < 50; step += 1) {
    watch = check(watch, 100_000 + step * 700, step * 700);
    assertEquals(trustedNowMs(watch), 100_000 + step * 700);
  }
});

Deno.test("a clock that jumps forward is trusted only after a delay", () => {
  let watch = check(null, 100_000, 0, 100_000);
  watch = check(watch, 900_000, 100);
  assertEquals(trustedNowMs(watch), null);
  watch = check(watch, 904_900, 5_000);
  assertEquals(trustedNowMs(watch), null);
  watch = check(watch, 905_000, 5_100);
  assertEquals(trustedNowMs(watch), 905_000);
});

Deno.test("a clock that is set back to the correct time is trusted immediately", () => {
  let watch = check(null, 100_000, 0, 100_000);
  watch = check(watch, 900_000, 100);
  watch = check(watch, 100_200, 200);
  assertEquals(trustedNowMs(watch), 100_200);
});

Deno.test("a new leader compares its clock with the log's last timestamp", () => {
  assertEquals(trustedNowMs(check(null, 102_000, 0, 100_000)), null);
  assertEquals(trustedNowMs(check(null, 100_900, 0, 100_000)), 100_900);
  assertEquals(trustedNowMs(check(null, 90_000, 0, 100_000)), 90_000);
});

Deno.test("a clock jump also affects later leaders, until it is old or their clocks are correct", () => {
  const from = (...marks: [term: number, timeMs: number][]) =>
    timeBeforeJump(marks.map(([term, timeMs]) => ({ term, timeMs })), marks.at(-1)![1], settings);
  assertEquals(from([1, 500], [2, 90_000], [3, 90_100]), 500);
  assertEquals(from([1, 500], [2, 90_000], [3, 90_800], [3, 91_700], [3, 95_000]), null);
  assertEquals(from([1, 500], [1, 90_000], [2, 90_100]), null);
  assertEquals(from([1, 500]), null);
  const marks = [{ term: 1, timeMs: 500 }, { term: 2, timeMs: 90_000 }];
  assertEquals([600, 89_500].map((wallMs) => timeBeforeJump(marks, wallMs, settings)), [null, 500]);
});
