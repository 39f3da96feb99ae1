import { assertEquals } from "@std/assert";
import { Changes } from "../../lib/base/changes.ts";
import { every, whileNeeded } from "../../lib/base/periodic.ts";
import { VirtualClock } from "../virtual_time.ts";

Deno.test("repeated work runs after each interval until it is cancelled, also from inside", async () => {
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

Deno.test("work rests while nothing needs it, goes on at once when it is hastened, and ends", async () => {
  const clock = new VirtualClock();
  let isNeeded = true;
  const looks: number[] = [];
  const timer = every(clock, whileNeeded(100, () => isNeeded), () => {
    looks.push(Math.floor(clock.nowMs));
    // It is due already: this changes nothing.
    timer.hasten();
    isNeeded = looks.length < 2;
  });
  await clock.runTo(1_050);
  assertEquals(looks, [100, 200]);
  isNeeded = true;
  timer.hasten();
  timer.hasten();
  await clock.runTo(1_200);
  assertEquals(looks, [100, 200, 1_150]);
  timer.cancel();
  timer.hasten();
  await clock.runTo(200_000);
  assertEquals(looks.length, 3);
});

Deno.test("a caller waits for a change that meets its condition, its time or its signal", async () => {
  const clock = new VirtualClock();
  const changes = new Changes(clock);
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
