/** These tests check after how many short timers a guest is reported, and when its run fails. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { GuestError } from "../../../lib/course/languages/guest.ts";
import { ShortTimers } from "../../../lib/course/languages/short_timers.ts";

function watchedGuest() {
  const reports: string[] = [];
  const waits = () => [{ kind: "sleep", frames: [{ file: "raft.go", line: 7 }] }];
  const guest = { hints: { timeUnit: "use a unit" }, waits };
  const timers = new ShortTimers(guest, "/submission", (text) => reports.push(text));
  const tick = (count: number, sleepMs: number, effects: object[] = []) => {
    for (let at = 0; at < count; at += 1) timers.observe({ effects, sleepMs });
  };
  return { reports, tick };
}

Deno.test("a loop that polls is reported once, within its first few timers", () => {
  const { reports, tick } = watchedGuest();
  for (const sleepMs of [0.001, 10, 0.001, 10]) tick(15, sleepMs);
  assertEquals(reports, []);
  tick(20, 0.001);
  assertMatch(reports[0], /^a timer fires at intervals .* raft.go:7; use a unit$/);
  tick(5_000, 0.001);
  assertEquals(reports.length, 1);
});

Deno.test("only a long flood of requests fails the run", () => {
  const { tick } = watchedGuest();
  const requests = [{ kind: "request" }];
  tick(999, 0.001, requests);
  assertThrows(() => tick(1, 0.001, requests), GuestError, "requests are sent");
});
