/** These tests check the timers that the system clock aligns to shared ticks. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { systemClock as clock } from "../../lib/base/time/system_clock.ts";
import process from "node:process";

const shared = (run: () => void) => clock.after(clock.sharedDelay!(100), run);

Deno.test("all timers of a shared tick run unless they are cancelled, including by each other", async () => {
  const ran: string[] = [];
  const twice = () => ran.push("twice");
  shared(() => ran.push("alone")).cancel();
  const rivals = [1, 0].map((other) =>
    shared(() => {
      rivals[other].cancel();
      ran.push("rival");
    })
  );
  shared(twice);
  shared(twice).cancel();
  await sleep(clock, 200);
  assertEquals(ran.sort(), ["rival", "twice"]);
});

Deno.test("a timer that is due at a shared tick years from now does not run at once", async () => {
  let hasRun = false;
  const timer = clock.after(clock.sharedDelay!(1e11), () => hasRun = true);
  await sleep(clock, 20);
  timer.cancel();
  assert(!hasRun);
});

Deno.test("a timer whose time has passed runs without a warning of the runtime", async () => {
  const warnings: string[] = [];
  const collect = ({ name }: Error) => warnings.push(name);
  process.on("warning", collect);
  await new Promise<void>((resolve) => clock.after(-5, resolve));
  await sleep(clock, 1);
  process.off("warning", collect);
  assertEquals(warnings, []);
});

Deno.test("slow periodic tasks reach a common phase without ever running late", () => {
  const { now } = performance;
  using restorations = new DisposableStack();
  restorations.defer(() => performance.now = now);
  for (const startMs of [1_000, 1_100, 1_200, 1_300, 1_400]) {
    let nowMs = startMs;
    performance.now = () => nowMs;
    assertEquals(Math.round(clock.sharedDelay!(2_000)), 2_000, "a timeout keeps its length");
    for (let count = 0; count < 4; count += 1) {
      const delayMs = Math.round(clock.sharedDelay!(2_000, true));
      assertEquals([1_900, 2_000].includes(delayMs), true, `${delayMs}`);
      nowMs += delayMs;
    }
    assertEquals(nowMs % 500, 0);
  }
});
