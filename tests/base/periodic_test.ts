import { assertEquals } from "@std/assert";
import { every, whileNeeded } from "../../lib/base/periodic.ts";
import { VirtualClock } from "../virtual_time.ts";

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
