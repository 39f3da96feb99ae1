/** These tests check periodic tasks and waiting for changes. */

import { assertEquals } from "@std/assert";
import { ChangeNotifier } from "../../lib/base/async/change_notifier.ts";
import { every, whileNeeded } from "../../lib/base/async/periodic.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("a periodic task runs after each interval until it is cancelled, also from within itself", async () => {
  const clock = new VirtualClock();
  const runs: number[] = [];
  let intervalMs = 10;
  const timer = every(clock, () => intervalMs, () => {
    runs.push(Math.round(clock.nowMs));
    intervalMs = 20;
    if (runs.length === 3) timer.cancel();
  });
  await clock.runTo(200);
  assertEquals(runs, [10, 30, 50]);
});

Deno.test("an idle periodic task runs rarely, resumes when rescheduled, and can be cancelled", async () => {
  const clock = new VirtualClock();
  let isNeeded = true;
  const checks: number[] = [];
  const timer = every(clock, whileNeeded(100, () => isNeeded), () => {
    checks.push(Math.floor(clock.nowMs));
    // The task is already scheduled, so this changes nothing.
    timer.reschedule();
    isNeeded = checks.length < 2;
  });
  await clock.runTo(1_050);
  assertEquals(checks, [100, 200]);
  isNeeded = true;
  timer.reschedule();
  timer.reschedule();
  await clock.runTo(1_200);
  assertEquals(checks, [100, 200, 1_150]);
  timer.cancel();
  timer.reschedule();
  await clock.runTo(200_000);
  assertEquals(checks.length, 3);
});

Deno.test("a wait ends when its condition is met, it times out, or its signal aborts", async () => {
  const clock = new VirtualClock();
  const changes = new ChangeNotifier(clock);
  const ended: string[] = [];
  let value = 0;
  const abort = new AbortController();
  const wait = async (name: string, least: number, longestMs: number, signal?: AbortSignal) => {
    await changes.wait(() => value >= least, longestMs, signal);
    ended.push(name);
  };
  const all = [
    wait("first", 1, 100),
    wait("second", 2, 100),
    wait("impatient", 9, 5),
    wait("aborted", 9, 100, abort.signal),
    wait("released", 9, 100),
  ];
  for (const expected of [[], ["first"], ["first", "second"]]) {
    changes.notify();
    await clock.run(0);
    assertEquals(ended, expected);
    value += 1;
  }
  await clock.runTo(6);
  abort.abort();
  await clock.run(0);
  assertEquals(ended.slice(2), ["impatient", "aborted"]);
  await wait("aborted before", 9, 100, abort.signal);
  assertEquals(ended.at(-1), "aborted before");
  changes.release();
  await Promise.all(all);
  assertEquals(ended.at(-1), "released");
});
